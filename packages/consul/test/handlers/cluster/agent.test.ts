import http from "node:http";
import type { AddressInfo } from "node:net";

import { afterEach, expect, jest, test } from "@jest/globals";

import { until } from "../../../../../test/support/until.js";
import { TestConsul } from "../../fixture.js";

let consul: TestConsul;
afterEach(() => consul.stop());

test.each([
  { Args: ["/bin/true"], Interval: "10s" },
  { DockerContainerID: "x", Args: ["/bin/true"], Interval: "10s" },
])("a check that runs a program is refused unless the configuration allows it: %j", async (check) => {
  consul = new TestConsul();
  const service = { Name: "web", Check: check };
  const refused = await consul.ask("PUT", "/v1/agent/service/register", service);
  expect([refused.status, refused.text.startsWith("Scripts are disabled")]).toEqual([403, true]);
  expect((await consul.ask("PUT", "/v1/agent/check/register", { Name: "c", ...check })).status).toBe(403);
  expect(consul.api.agent.checks.size).toBe(0);
  await consul.stop();
  consul = new TestConsul({ scriptChecks: true });
  expect((await consul.ask("PUT", "/v1/agent/service/register", service)).status).toBe(200);
});

test("a check keeps its status when its service is registered again, whatever it would start as", async () => {
  consul = new TestConsul();
  const status = async () =>
    Object.values(await consul.json<Record<string, { Status: string }>>("GET", "/v1/agent/checks"))[0]?.Status;
  const register = (Check: object) => consul.ask("PUT", "/v1/agent/service/register", { Name: "web", Check });
  await register({ TTL: "60s" });
  expect(await status()).toBe("critical");
  await consul.ask("PUT", "/v1/agent/check/pass/service:web");
  await register({ TTL: "60s" });
  expect(await status()).toBe("passing");
  await register({ TTL: "60s", Status: "warning" });
  expect(await status()).toBe("passing");
});

test("HTTP checks follow redirects unless they say otherwise", async () => {
  consul = new TestConsul();
  const web = http.createServer(({ url }, response) => {
    if (url === "/") response.writeHead(301, { location: "/healthy" });
    response.end();
  });
  await new Promise<void>((resolve) => web.listen(0, "127.0.0.1", resolve));
  const check = { HTTP: `http://127.0.0.1:${(web.address() as AddressInfo).port}/`, Interval: "1s" };
  const outcome = (ID: string) => until(() => consul.api.agent.check(ID).row.Output && consul.api.agent.check(ID).row);
  for (const [ID, DisableRedirects] of [
    ["follows", false],
    ["stays", true],
  ])
    await consul.ask("PUT", "/v1/agent/check/register", { ID, Name: ID, DisableRedirects, ...check });
  expect(await outcome("follows")).toMatchObject({ Status: "passing" });
  expect(await outcome("stays")).toMatchObject({ Status: "critical" });
  web.close();
});

test.each([
  [{ TCP: "127.0.0.1:1", Interval: "500ms" }, 200, ""],
  [{ UDP: "127.0.0.1:1", Interval: "10s" }, 200, ""],
  [{ TCP: "127.0.0.1:1" }, 400, "needs an Interval"],
  [{ H2PING: "127.0.0.1:1", Interval: "10s" }, 200, ""],
  [{ OSService: "web", Interval: "10s" }, 200, ""],
  [{ Interval: "10s" }, 400, "Invalid check: it needs one of HTTP"],
])("a check as clients write it: %j", async (check, status, text) => {
  consul = new TestConsul();
  const answer = await consul.ask("PUT", "/v1/agent/check/register", { Name: "c", ...check });
  expect([answer.status, answer.text]).toEqual([status, expect.stringContaining(text)]);
  const intervalMs = [...consul.api.agent.checks.values()].map(({ definition }) => definition.intervalMs);
  expect(intervalMs.every((given) => (given ?? 0) >= 1000)).toBe(true);
  consul.api.agent.stop();
});

test("a service may be critical for a minute at least before it goes for good", async () => {
  consul = new TestConsul();
  const limitOf = async (DeregisterCriticalServiceAfter: string) => {
    await consul.ask("PUT", "/v1/agent/check/register", { Name: "c", TTL: "10s", DeregisterCriticalServiceAfter });
    return consul.api.agent.check("c").definition.deregisterCriticalAfterMs;
  };
  expect([await limitOf("5s"), await limitOf("90m"), await limitOf("0s")]).toEqual([60_000, 5_400_000, undefined]);
  consul.api.agent.stop();
});

test("many changes while a client waits for one service leave no listener behind", async () => {
  consul = new TestConsul();
  const { agent } = consul.api;
  const client = new AbortController();
  const add = jest.spyOn(client.signal, "addEventListener");
  const remove = jest.spyOn(client.signal, "removeEventListener");
  for (let i = 0; i < 20; i++) {
    const change = agent.nextChange(60_000, client.signal);
    await consul.ask("PUT", "/v1/agent/service/register", { Name: `s${i}` });
    await change;
  }
  expect([add.mock.calls.length, remove.mock.calls.length]).toEqual([20, 20]);
});

test.each([
  [{ Passing: 10, Warning: 0 }, 200],
  [{ Passing: 65_536 }, 400],
  [{ Warning: -1 }, 400],
])("weights are what an SRV record can say: %j", async (Weights, status) => {
  consul = new TestConsul();
  expect((await consul.ask("PUT", "/v1/agent/service/register", { Name: "web", Weights })).status).toBe(status);
  if (status === 200) expect(consul.api.agent.services.get("web")?.ServiceWeights).toEqual(Weights);
});

test("the agent's log is followed by whoever may read agents, with a token in Consul's language too", async () => {
  consul = new TestConsul({ acl: true });
  const { SecretID: root } = await consul.json<{ SecretID: string }>("PUT", "/v1/acl/bootstrap");
  const tokenWith = async (Name: string, Rules: string) => {
    const { ID } = await consul.json<{ ID: string }>("PUT", "/v1/acl/policy", { Name, Rules }, root);
    return (await consul.json<{ SecretID: string }>("PUT", "/v1/acl/token", { Policies: [{ ID }] }, root)).SecretID;
  };
  const follow = async (token: string) =>
    (await consul.ask("GET", "/v1/agent/monitor?loglevel=debug", undefined, token)).status;
  expect(await follow(await tokenWith("may", 'agent_prefix "" { policy = "read" }'))).toBe(200);
  expect(await follow(await tokenWith("may-not", 'key_prefix "" { policy = "read" }'))).toBe(403);
});
