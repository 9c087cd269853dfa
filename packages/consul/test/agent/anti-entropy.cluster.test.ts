import http from "node:http";
import type { AddressInfo } from "node:net";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { until } from "../../../../test/support/until.js";
import { ManualClock } from "../../../shared/test/manual-clock.js";
import { AntiEntropy } from "../../src/agent/anti-entropy.js";
import { TestConsul } from "../fixture.js";

let consul: TestConsul;
beforeEach(() => {
  consul = new TestConsul();
});
afterEach(() => consul.stop());

/** What the agent does once a minute. */
function compare(): void {
  const { logger } = consul.server.context;
  const ask = (method: string, path: string, body?: unknown) => consul.json<unknown>(method, path, body);
  const comparison = new AntiEntropy({ agent: consul.api.agent, callCatalog: ask, clock: systemClock, logger });
  comparison.scheduleFullSync();
}

interface Instance {
  readonly Service: { readonly ID: string; readonly Tags: readonly string[] };
}

test("tags that were changed in the catalog stay where the service allows it", async () => {
  await consul.api.start();
  const put = (path: string, body: unknown = "") => consul.ask("PUT", path, body);
  const tags = async (name: string, query = ""): Promise<readonly string[] | undefined> =>
    (await consul.json<Instance[]>("GET", `/v1/health/service/${name}${query}`))[0]?.Service.Tags;
  for (const [Name, EnableTagOverride] of [
    ["open", true],
    ["closed", false],
  ] as const) {
    await put("/v1/agent/service/register", { Name, EnableTagOverride, Tags: ["agent"], Check: { TTL: "10m" } });
    expect(await until(() => tags(Name))).toEqual(["agent"]);
    const service = { ID: Name, Service: Name, Tags: ["catalog"] };
    await put("/v1/catalog/register", { Node: "n1", Address: "127.0.0.1", SkipNodeUpdate: true, Service: service });
    expect(await tags(Name)).toEqual(["catalog"]);
    // The agent has something to tell of the service.
    await put(`/v1/agent/check/pass/service:${Name}`);
    await until(() => tags(Name, "?passing"));
  }
  expect([await tags("open"), await tags("closed")]).toEqual([["catalog"], ["agent"]]);
});

test("a new registration's tags win over the catalog's; those that somebody changes there later are taken over", async () => {
  await consul.api.start();
  const register = (tag: string) =>
    consul.ask("PUT", "/v1/agent/service/register", { Name: "db", EnableTagOverride: true, Tags: [tag] });
  const inCatalog = async () =>
    (await consul.json<{ ServiceTags: string[] }[]>("GET", "/v1/catalog/service/db"))[0]?.ServiceTags[0];
  const atAgent = async () => (await consul.json<{ Tags: string[] }>("GET", "/v1/agent/service/db")).Tags[0];
  for (const role of ["replica", "primary", "replica"]) {
    await register(role);
    await until(async () => (await inCatalog()) === role, `the tag ${role} in the catalog`);
  }
  const Service = { ID: "db", Service: "db", Tags: ["mine"], EnableTagOverride: true };
  await consul.json("PUT", "/v1/catalog/register", { Node: "n1", Address: "127.0.0.1", SkipNodeUpdate: true, Service });
  compare();
  await until(async () => (await atAgent()) === "mine", "the catalog's tags at the agent");
  expect(await inCatalog()).toBe("mine");
});

test("what the agent does not know of leaves the catalog, but for what the servers say and jobs registered", async () => {
  await consul.api.start();
  const place = { Node: "n1", Address: "127.0.0.1" };
  for (const Service of ["stray", "consul"])
    await consul.json("PUT", "/v1/catalog/register", { ...place, Service: { Service } });
  await consul.json("PUT", "/v1/catalog/register", { ...place, Service: { ID: "_nomad-task-1", Service: "job" } });
  await consul.json("PUT", "/v1/catalog/register", { ...place, Check: { Name: "stray" } });
  compare();
  await until(async () => !("stray" in (await consul.json<object>("GET", "/v1/catalog/services"))));
  await until(async () => (await consul.json<unknown[]>("GET", "/v1/health/node/n1")).length === 0);
  expect(await consul.json("GET", "/v1/catalog/services")).toEqual({ consul: [], job: [] });
});

test("a new output wakes nobody while the status is the same; a new status does", async () => {
  await consul.api.start();
  let [status, asked] = [200, 0];
  const web = http.createServer((_, response) => response.writeHead(status).end(`${++asked}`));
  await new Promise<void>((resolve) => web.listen(0, "127.0.0.1", resolve));
  const HTTP = `http://127.0.0.1:${(web.address() as AddressInfo).port}/`;
  await consul.ask("PUT", "/v1/agent/service/register", { Name: "web", Check: { HTTP, Interval: "1s" } });
  const look = () => consul.ask("GET", "/v1/health/service/web?passing");
  await until(async () => (await look()).text !== "[]");
  const before = await look();
  const seen = asked;
  await until(() => asked > seen + 1);
  compare();
  await until(() => asked > seen + 2);
  const output = () => consul.api.agent.check("service:web").row.Output;
  await until(() => output().endsWith(String(asked)), "the newest output at the agent");
  expect((await look()).headers["X-Consul-Index"]).toBe(before.headers["X-Consul-Index"]);
  status = 500;
  await until(async () => (await look()).text === "[]");
  web.close();
});

const makeChecks = (count: number, first = 0) =>
  Array.from({ length: count }, (_, at) => ({ CheckID: `c${first + at}`, Name: "c", ServiceID: "big", TTL: "1h" }));

test("a service with more checks than one request can carry reaches the catalog", async () => {
  await consul.api.start();
  // Polling the whole list would leave the agent no time for its writes.
  const expectChecks = async (count: number) => {
    await until(() => consul.server.state.count("catalogChecks") === count, `${count} checks`);
    expect(await consul.json("GET", "/v1/health/checks/big")).toHaveLength(count);
  };
  for (const first of [0, 5100])
    await consul.ask("PUT", "/v1/agent/service/register", { Name: "big", Checks: makeChecks(5100, first) });
  await expectChecks(10_200);
  await consul.ask("PUT", "/v1/agent/service/register?replace-existing-checks", { Name: "big", Checks: makeChecks(1) });
  await expectChecks(1);
});

test("a service that the catalog refuses keeps no other out of it", async () => {
  for (const Name of ["refused", "accepted"]) await consul.ask("PUT", "/v1/agent/service/register", { Name });
  const told: string[] = [];
  const ask = (_: string, path: string, body?: unknown): Promise<unknown> => {
    const id = (body as Partial<Instance> | undefined)?.Service?.ID;
    if (id === "refused") return Promise.reject(new Error("Permission denied"));
    if (id !== undefined) told.push(id);
    return Promise.resolve(path.includes("health") ? [] : null);
  };
  const { logger } = consul.server.context;
  const antiEntropy = new AntiEntropy({ agent: consul.api.agent, callCatalog: ask, clock: systemClock, logger });
  antiEntropy.start();
  await until(() => told.length > 0, "a service in the catalog").finally(() => antiEntropy.stop());
  expect(told).toEqual(["accepted"]);
});

test("a change after a quiet time is synced at once, and the next ones wait for the end of a pause", async () => {
  const synced: string[] = [];
  const callCatalog = (_: string, path: string, body?: unknown): Promise<unknown> => {
    const id = (body as Partial<Instance> | undefined)?.Service?.ID;
    if (id !== undefined) synced.push(id);
    return Promise.resolve(path.includes("health") ? [] : null);
  };
  const [clock, { logger }] = [new ManualClock(), consul.server.context];
  const antiEntropy = new AntiEntropy({ agent: consul.api.agent, callCatalog, clock, logger });
  const register = async (Name: string, thenMs: number): Promise<string[]> => {
    await consul.ask("PUT", "/v1/agent/service/register", { Name });
    antiEntropy.changed();
    await clock.pass(thenMs);
    return synced.splice(0);
  };
  expect(await register("first", 0)).toEqual(["first"]);
  expect(await register("second", 19)).toEqual([]);
  expect(await register("third", 21)).toEqual(["second", "third"]);
  expect(await register("fourth", 0)).toEqual(["fourth"]);
  antiEntropy.stop();
});

test("many checks of a service with many tags are refused by the agent, the catalog and transactions", async () => {
  const Service = { Name: "big", Tags: Array.from({ length: 5000 }, (_, at) => `tag-${at}`) };
  const [place, Checks] = [{ Node: "far", Address: "127.0.0.1" }, makeChecks(100)];
  await consul.json("PUT", "/v1/catalog/register", { ...place, Service, Checks: makeChecks(10) });
  for (const [path, body] of [
    ["/v1/agent/service/register", { ...Service, Checks }],
    ["/v1/catalog/register", { ...place, Node: "new", Service, Checks }],
    ["/v1/catalog/register", { ...place, Checks }],
    ["/v1/txn", Checks.map((check) => ({ Check: { Verb: "set", Check: { ...check, Node: "far" } } }))],
  ] as const)
    expect(await consul.ask("PUT", path, body)).toMatchObject({
      status: 400,
      text: expect.stringContaining("Use fewer checks or tags"),
    });
  expect(consul.api.agent.services.size).toBe(0);
});
