import { setImmediate as nextTurn } from "node:timers/promises";

import { afterEach, beforeEach, expect, test } from "@jest/globals";

import { type Answer, TestConsul } from "../../fixture.js";

const WATCHERS = 5000;
let consul: TestConsul;
/** How often a watch of the state fired, which is what a write costs those who wait. */
let woken: number;
/** How often a prefix was read. */
let looked: number;

beforeEach(() => {
  consul = new TestConsul();
  const { state } = consul.server;
  woken = looked = 0;
  const watch = state.watch.bind(state);
  state.watch = (keys, wake) =>
    watch(keys, (abandoned) => {
      woken++;
      wake(abandoned);
    });
  const withPrefix = state.withPrefix.bind(state);
  state.withPrefix = (table, prefix) => {
    if (table === "keyValues") looked++;
    return withPrefix(table, prefix);
  };
});
afterEach(() => consul.stop());

/** Begins so many blocking queries, at the index that there is now; collects those that were answered. */
function waitFor(pathOf: (i: number) => string): Answer[] {
  const answered: Answer[] = [];
  const { index } = consul.server.state;
  for (let i = 0; i < WATCHERS; i++) {
    const url = pathOf(i);
    const mark = url.includes("?") ? "&" : "?";
    void consul.ask("GET", `${url}${mark}index=${index}&wait=10m`).then((answer) => answered.push(answer));
  }
  return answered;
}

const put = (key: string, value = "x") => consul.json("PUT", `/v1/kv/${key}`, value);
const waiting = (): number => consul.api.pipeline.waiting;
/** More turns than any answer takes. */
async function settle(): Promise<void> {
  for (let turn = 0; turn < 200; turn++) await nextTurn();
}

test("a write wakes none of 5,000 who wait for other keys, and of those who wait for it the one", async () => {
  for (let i = 0; i < WATCHERS; i++) consul.server.apply("keyValueSet", keyValue(`watched/${i}`));
  const answered = waitFor((i) => `/v1/kv/watched/${i}`);
  await settle();
  expect([waiting(), woken]).toEqual([WATCHERS, 0]);
  for (const key of ["elsewhere", "watched", "watched/", "watched/5000", "watched/77/below"]) await put(key);
  await consul.json("DELETE", "/v1/kv/elsewhere");
  await settle();
  expect([waiting(), woken, answered.length]).toEqual([WATCHERS, 0, 0]);
  await put("watched/77", "y");
  await settle();
  expect([waiting(), woken]).toEqual([WATCHERS - 1, 1]);
  expect(answered.map(({ text }) => (JSON.parse(text) as [{ Key: string }])[0].Key)).toEqual(["watched/77"]);
});

test("5,000 who wait for one prefix are all answered, with one wake-up and one look at it", async () => {
  await put("tree/a");
  const answered = waitFor(() => "/v1/kv/tree/?recurse");
  await settle();
  expect([waiting(), woken]).toEqual([WATCHERS, 0]);
  looked = 0;
  await put("other/a");
  await settle();
  expect([waiting(), woken, looked]).toEqual([WATCHERS, 0, 0]);
  await put("tree/b");
  await settle();
  expect([waiting(), woken, looked, answered.length]).toEqual([0, 1, 1, WATCHERS]);
  const texts = new Set(answered.map(({ text }) => text));
  expect([texts.size, (JSON.parse([...texts][0] ?? "[]") as unknown[]).length]).toEqual([1, 2]);
});

test("services that others wait for are nothing to those who wait for theirs", async () => {
  const register = (name: string) =>
    consul.json("PUT", "/v1/catalog/register", {
      ...{ Node: `n-${name}`, Address: "10.0.0.1", Service: { ID: name, Service: name, Port: 1 } },
    });
  await register("web-7");
  const answered = waitFor((i) => `/v1/health/service/web-${i % 500}?passing`);
  await settle();
  await register("elsewhere");
  await settle();
  expect([woken, waiting()]).toEqual([0, WATCHERS]);
  await register("web-8");
  await settle();
  expect([woken, answered.length, waiting()]).toEqual([1, WATCHERS / 500, WATCHERS - WATCHERS / 500]);
});

const keyValue = (key: string) => ({ key, value: "", flags: "0", nowMs: 0, mode: "set" }) as const;
