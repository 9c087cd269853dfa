import { expect, test } from "@jest/globals";
import { yieldToEventLoop } from "@steppe/shared";

import { ResponseBatch } from "../../src/server/response-batch.js";

test("every response is written once and in order, and few are ever held back", async () => {
  const batch = new ResponseBatch();
  const written: number[] = [];
  for (let i = 0; i < 150; i++) batch.add(() => written.push(i));
  expect(written).toHaveLength(128);
  await yieldToEventLoop();
  expect(written).toEqual(Array.from({ length: 150 }, (_, i) => i));
});
