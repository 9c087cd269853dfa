import { expect, test } from "@jest/globals";

import { TestStore } from "../../../state/test/fixtures.js";
import { EventBroker } from "../../src/events/event-broker.js";

function oldestBuffered(valueBytes) {
  const state = new TestStore();
  const broker = new EventBroker({ state });
  for (let n = 0; n < 80; n++) state.run("metaSet", { key: "k", value: String(n).padEnd(valueBytes) });
  return broker.cursor(0).peek().index;
}

test("the buffer holds at most 32 MiB of old rows, however few entries that is", () => {
  expect(oldestBuffered(1024)).toBe(1);
  expect(oldestBuffered(1024 * 1024)).toBe(80 - 30);
});
