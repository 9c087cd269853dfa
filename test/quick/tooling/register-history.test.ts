import { describe, expect, test } from "@jest/globals";

import {
  checkHistory,
  type CompareAndSet,
  type Operation,
  type Read,
  type StaleRead,
} from "../../support/nemesis/register.js";

const asked = { register: "r", client: 0, server: "one" };
const times = (calledAt: number) => ({ calledAt, answeredAt: calledAt + 1 });

function cas(calledAt: number, expected: string | null, value: string, index: number): CompareAndSet {
  return { ...asked, ...times(calledAt), kind: "cas", expected, value, outcome: "done", index };
}
const unknown = (write: CompareAndSet): CompareAndSet => ({
  ...write,
  outcome: "unknown",
  index: undefined,
  answeredAt: Infinity,
});
const conflict = (write: CompareAndSet, found?: number): CompareAndSet => ({
  ...write,
  outcome: "conflict",
  index: found,
});
function read(calledAt: number, value: string | null, index: number): Read {
  return { ...asked, ...times(calledAt), kind: "read", mode: "default", value, index };
}
function stale(calledAt: number, value: string | null, index: number, more: Partial<StaleRead> = {}): StaleRead {
  const rest = { server: "two", incarnation: 1, lastContactMs: 10, headerIndex: index, ...more };
  return { ...asked, ...times(calledAt), kind: "stale", value, index, ...rest };
}
const check =
  (...history: Operation[]) =>
  () =>
    checkHistory(history);

const first = cas(0, null, "a", 10);
const second = cas(10, "a", "b", 20);

describe("compare-and-set registers", () => {
  test("a history that fits together", () => {
    const history = [first, second, read(20, "b", 20), conflict(cas(30, "a", "c", 0), 20), stale(40, "a", 10)];
    expect(check(...history, unknown(cas(50, "b", "d", 0)))()).toEqual({ linearized: 5, stale: 1, unknown: 1 });
  });

  test("a write without an answer that was seen took effect", () => {
    const lost = unknown(cas(20, "b", "c", 0));
    expect(check(first, second, lost, read(30, "b", 20), read(40, "c", 30))).not.toThrow();
    expect(check(first, second, lost, read(30, "c", 30), read(40, "b", 20))).toThrow("not linearizable");
  });

  test.each<[string, Operation[]]>([
    ["a stale default read", [first, second, read(20, "a", 10)]],
    ["an acknowledged write that is lost", [first, second, cas(20, "a", "c", 30)]],
    ["two writers who both replaced the same value", [first, second, cas(10, "a", "c", 30)]],
    ["a conflict where there was none", [first, conflict(cas(20, "a", "b", 0))]],
    ["a conflict that names another index", [first, second, conflict(cas(20, "a", "c", 0), 10), read(30, "b", 20)]],
    ["an index that goes back", [first, cas(10, "a", "b", 9), read(20, "b", 9)]],
  ])("%s", (_, history) => {
    expect(check(...history)).toThrow("not linearizable");
  });

  test("a value with two indexes, and an index with two values", () => {
    expect(check(first, read(10, "a", 11))).toThrow("do not belong together");
    expect(check(first, second, read(20, "c", 20))).toThrow("do not belong together");
  });
});

describe("stale reads", () => {
  test("may be old, and may differ between servers and incarnations", () => {
    expect(check(first, second, stale(20, "b", 20), stale(30, "a", 10, { server: "three" }))).not.toThrow();
    expect(check(first, second, stale(20, "b", 20), stale(30, "a", 10, { incarnation: 2 }))).not.toThrow();
    // Both are under way at once.
    expect(check(first, second, stale(20, "b", 20), stale(20, "a", 10))).not.toThrow();
  });

  test("never go back on one server", () => {
    expect(check(first, second, stale(20, "b", 20), stale(30, "a", 10))).toThrow("went back");
    expect(check(first, second, stale(20, "b", 20), stale(30, "b", 20, { headerIndex: 19 }))).toThrow("went back");
  });

  test("give only what was written before", () => {
    expect(check(first, stale(10, "z", 11))).toThrow("nobody had written");
    expect(check(first, stale(10, "b", 20), cas(100, "a", "b", 20))).toThrow("nobody had written");
  });

  test("are no older than they say, and the time to catch up", () => {
    expect(check(first, second, stale(60_000, "a", 10, { lastContactMs: 50_000 }))).not.toThrow();
    expect(check(first, second, stale(60_000, "a", 10))).toThrow("which it does not say");
  });
});
