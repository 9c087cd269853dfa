import { beforeEach, expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { LastResponses } from "../../src/dns/last-responses.js";

const WEB = "/v1/health/service/web?stale=";
const found = (...data: unknown[]) => ({ status: 200, data });
let clock: ManualClock;
let responses: LastResponses;
/** What the servers respond. Undefined while they are silent. */
let response: object | undefined;
let requests: number;

beforeEach(() => {
  [clock, requests] = [new ManualClock(), 0];
  responses = new LastResponses((_url, signal) => {
    requests++;
    if (response) return Promise.resolve(response);
    return new Promise((resolve) => signal.addEventListener("abort", () => resolve({ status: 499 })));
  }, clock);
});

async function pass(ms: number): Promise<void> {
  clock.advance(ms);
  await new Promise(setImmediate);
}

/** The result of a query while the servers respond with `current`, after `ms` have passed. */
async function query(current: object | undefined, ms = 0, url = WEB) {
  response = current;
  const result = responses.getJson(url);
  await pass(ms);
  return Promise.race([result, Promise.resolve("waits")]);
}

test("every query gets the servers' present response", async () => {
  expect([await query(found("a")), await query(found("b"))]).toEqual([found("a"), found("b")]);
});

test("a name in use resolves while the servers are silent, and without delay once that is known", async () => {
  await query(found("a"));
  expect(await query(undefined, 1000)).toEqual(found("a"));
  await pass(3000);
  requests = 0;
  expect([await query(undefined), await query(undefined), requests]).toEqual([found("a"), found("a"), 1]);
  await pass(4000);
  await query(found("b"));
  expect(await query(found("c"))).toEqual(found("c"));
});

test("a name in use resolves while the servers are too busy", async () => {
  await query(found("a"));
  expect([await query({ status: 429 }), await query({ status: 429 })]).toEqual([found("a"), found("a")]);
});

test("another name fails before its resolver gives up", async () => {
  expect(await query(undefined, 4000)).toMatchObject({ status: 503 });
});

test.each([
  ["has lost its instances", found(), 0],
  ["is denied", { status: 403 }, 0],
  ["was not used for an hour", found("a"), 3_600_001],
])("a name that %s gets no old addresses", async (_, last, unusedMs) => {
  await query(found("a"));
  await query(last);
  await pass(unusedMs);
  expect(await query({ status: 500 })).toEqual({ status: 500 });
});

test("a name outlasts a long outage while it is used", async () => {
  await query(found("a"));
  for (let hours = 0; hours < 3; hours++) {
    await pass(3_000_000);
    expect(await query({ status: 500 })).toEqual(found("a"));
  }
});

test("the least recently used names make room", async () => {
  const large = found(...new Array(4000).fill("a"));
  for (const url of ["a", "b", "a", "c"]) await query(large, 0, url);
  const statuses = [];
  for (const url of ["a", "b", "c"]) statuses.push((await query({ status: 500 }, 0, url)).status);
  expect(statuses).toEqual([200, 500, 200]);
});

test("a region that is down does not make the own one's responses old", async () => {
  await query(found("a"));
  await query({ status: 500 }, 0, `${WEB}&dc=eu`);
  expect(await query(found("b"))).toEqual(found("b"));
});

test("a failure of long ago does not make a response old", async () => {
  await query(found("a"));
  await query({ status: 500 });
  await pass(60_000);
  expect(await query(found("b"))).toEqual(found("b"));
});
