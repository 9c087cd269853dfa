import { expect, test } from "@jest/globals";

import { TestServer } from "../../nomad/test/handlers/fixture.js";
import { warmUp } from "../src/server/warm-up.js";

test("the sample jobs are valid, and none reaches the server's state", async () => {
  const { context, state } = new TestServer();
  const before = [state.index, state.hash()];
  expect(await warmUp(context, new AbortController().signal)).toBe(600);
  expect([state.index, state.hash()]).toEqual(before);
});

test("it gives way to a stop, and to real writes", async () => {
  const { context, state } = new TestServer();
  expect(await warmUp(context, AbortSignal.abort())).toBe(0);
  const warming = warmUp(context, new AbortController().signal);
  state.apply([{ index: state.appliedIndex + 1000, term: 1, data: new Uint8Array() }]);
  expect(await warming).toBe(0);
});
