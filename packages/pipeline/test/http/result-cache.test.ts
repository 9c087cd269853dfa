import { expect, test } from "@jest/globals";
import { encodeCommand, StateStore } from "@steppe/state";

import { ResultCache } from "../../src/lists/result-cache.js";

function makeCache(bytesMax?: number) {
  const state = new StateStore();
  const cache = new ResultCache<string | undefined>(state, bytesMax);
  const set = (key: string, value: string) => {
    const data = encodeCommand("keyValueSet", { key, value, flags: "0", nowMs: 0, mode: "set" });
    state.apply([{ index: state.index + 1, term: 1, data }]);
  };
  const add = (key: string, sizeBytes = 0) =>
    cache.add(key, (view) => ({ result: view.get("keyValues", key)?.Value ?? "none", sizeBytes }));
  return { state, cache, set, add };
}

test("a result stays until a row that it has read changes, or the state is replaced", async () => {
  const { state, cache, set, add } = makeCache();
  set("a", "1");
  expect([add("a"), add("b")]).toEqual(["1", "none"]);
  set("b", "2");
  expect([cache.get("a"), cache.get("b")]).toEqual(["1", undefined]);
  await state.restore(new StateStore().snapshotChunks());
  expect([cache.get("a"), state.watcherCount]).toEqual([undefined, 0]);
});

test("the least recently used results make room, and stop watching", () => {
  const { state, cache, add } = makeCache(250_000);
  add("a", 100_000);
  add("b", 100_000);
  cache.get("a");
  add("c", 100_000);
  expect(add("too large", 300_000)).toBe("none");
  expect(["a", "b", "c", "too large"].filter((key) => cache.get(key) !== undefined)).toEqual(["a", "c"]);
  expect(state.watcherCount).toBe(2);
});
