import { Readable } from "node:stream";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import {
  type ApiRequest,
  type ApiResponse,
  bodyText,
  makeRequest,
  type Pipeline,
  type ReadMeta,
} from "@steppe/pipeline";
import { must, seededRandom, systemClock } from "@steppe/shared";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { AgentCache } from "../src/cache.js";
import { consulDialect } from "../src/dialect.js";
import { TestConsul } from "./fixture.js";

let consul: TestConsul;
let cache: AgentCache;
let contact: ReadMeta;

beforeEach(() => {
  consul = new TestConsul();
  contact = { mode: "stale", knownLeader: true, lastContactMs: 12 };
  const { pipeline } = consul.api;
  cache = new AgentCache({
    ...{ pipeline, dialect: consulDialect(false), clock: systemClock, random: seededRandom(1), contact: () => contact },
  });
});
afterEach(async () => {
  cache.stop();
  await consul.stop();
});

async function headers(): Promise<ApiResponse["headers"]> {
  const request = makeRequest({ method: "GET", url: "/v1/health/service/web?cached" });
  return (await cache.serve(request, must(cache.match(request.path), "there is such an endpoint"))).headers;
}

test("an answer that is kept up to date says how old it may be while there is no leader", async () => {
  expect(await headers()).toMatchObject({ "X-Cache": "MISS" });
  expect(await headers()).toMatchObject({ "X-Cache": "HIT", Age: "0", "X-Consul-Knownleader": "true" });
  contact = { mode: "stale", knownLeader: false, lastContactMs: 28_400 };
  const leaderless = { Age: "28", "X-Consul-Knownleader": "false", "X-Consul-Lastcontact": "28400" };
  expect(await headers()).toMatchObject({ "X-Cache": "HIT", ...leaderless });
  contact = { mode: "stale", knownLeader: true, lastContactMs: 0 };
  expect(await headers()).toMatchObject({ "X-Cache": "HIT", Age: "0", "X-Consul-Knownleader": "true" });
});

const ask = async (url: string): Promise<ApiResponse> => {
  const request = makeRequest({ method: "GET", url });
  return cache.serve(request, must(cache.match(request.path), "there is such an endpoint"));
};
const indexOf = ({ headers: { "X-Consul-Index": index } }: ApiResponse): string => index ?? "";

test.each(["/v1/catalog/services", "/v1/catalog/nodes", "/v1/health/state/any", "/v1/kv/none"])(
  "what blocks does so with ?cached too, and is woken by a change: %s",
  async (path) => {
    // The first entry of a log has the index that stands for "nothing yet".
    await consul.json("PUT", "/v1/kv/first", "x");
    const before = await ask(`${path}?cached`);
    const waiting = ask(`${path}?cached&wait=10m&index=${indexOf(before)}`);
    const Check = { Name: "alive", Status: "passing" };
    const body = { Node: "n1", Address: "10.0.0.1", Service: { Service: "web" }, Check };
    await consul.json("PUT", "/v1/catalog/register", body);
    await consul.json("PUT", "/v1/kv/none", "x");
    const after = await waiting;
    expect(Number(indexOf(after))).toBeGreaterThan(Number(indexOf(before)));
    expect(after).toMatchObject({ status: 200, headers: { "X-Cache": "HIT", Age: "0" } });
  },
);

test("times and indexes are read as without ?cached", async () => {
  const before = await ask("/v1/catalog/services?cached");
  expect((await ask(`/v1/catalog/services?cached&wait=0h0m0.01s&index=${indexOf(before)}`)).status).toBe(200);
  for (const wrong of ["index=1&wait=xyz", "index=xyz", "consistent"])
    expect((await ask(`/v1/catalog/services?cached&${wrong}`)).status).toBe(400);
});

test("after an interruption the first question does not wait, and the answer is new again", async () => {
  const asked: string[] = [];
  let answers: (() => void)[] = [];
  let status = 200;
  const serve = (request: ApiRequest): Promise<ApiResponse> => {
    asked.push(request.query.text);
    const response = () => ({ status, headers: { "X-Consul-Index": status === 200 ? "7" : "" }, body: "[]" });
    if (!request.query.has("index")) return Promise.resolve(response());
    return new Promise((resolve) => answers.push(() => resolve(response())));
  };
  const { match } = consul.api.pipeline;
  const pipeline = { serve, match: match.bind(consul.api.pipeline) } as unknown as Pipeline;
  const clock = new ManualClock();
  cache = new AgentCache({
    ...{ pipeline, dialect: consulDialect(false), clock, random: seededRandom(1), contact: () => undefined },
    silentMs: () => 5000,
  });
  const age = async () => (await ask("/v1/health/service/far?cached&dc=eu")).headers["Age"];
  expect([await age(), await age()]).toEqual([undefined, "0"]);
  // The age counts from the last contact, not from the last change.
  await clock.pass(40_000);
  status = 500;
  for (const answer of answers.splice(0)) answer();
  await clock.pass(0);
  await clock.pass(55_000);
  expect(await age()).toBe("60");
  status = 200;
  await clock.pass(1000);
  expect(await age()).toBe("0");
  expect(asked.at(-1)).toContain("index=7");
  answers = [];
});

test("an answer that came as a stream is served from the cache more than once", async () => {
  const headers = { "X-Consul-Index": "7" };
  const serve = ({ query }: ApiRequest) =>
    query.has("index")
      ? new Promise(() => undefined)
      : { status: 200, headers, body: Readable.from([Buffer.from("[]")]) };
  const pipeline = { serve, match: (path: string) => consul.api.pipeline.match(path) } as unknown as Pipeline;
  cache.stop();
  cache = new AgentCache({
    pipeline,
    dialect: consulDialect(false),
    clock: systemClock,
    random: seededRandom(1),
    contact: () => contact,
  });
  for (let round = 0; round < 3; round++)
    expect(await bodyText(await ask("/v1/health/service/web?cached"), 100)).toBe("[]");
});
