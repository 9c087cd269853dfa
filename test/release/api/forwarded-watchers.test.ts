import { Agent, get } from "node:http";

import { afterAll, expect, test } from "@jest/globals";

import { Processes } from "../../support/processes/processes.js";
import { until } from "../../support/until.js";

const ROOT = "0a0a0a0a-1111-4222-8333-444444444444";
const WATCHERS = 5000;
const BATCH = 500;
const pool = new Agent({ keepAlive: true });
let cluster: Processes;

afterAll(async () => {
  pool.destroy();
  await cluster.dispose();
});

const put = <T>(at: string, path: string, body: object) => cluster.json<T>(at, path, { method: "PUT", body });

const statusInEu = (path: string, token = ROOT): Promise<number | string | undefined> =>
  new Promise((resolve) =>
    get(`http://${cluster.agent("eu").http}${path}`, { agent: pool, headers: { "x-nomad-token": token } }, (response) =>
      resolve(response.resume().statusCode),
    ).on("error", ({ message }) => resolve(message)),
  );

async function waitingInUs(): Promise<number> {
  const { Gauges } = await cluster.json<{ Gauges: { Name: string; Value: number }[] }>("us", "/v1/metrics");
  return Gauges.find(({ Name }) => Name === "steppe.http.blocking_queries")?.Value ?? 0;
}

test("beside 5,000 forwarded watchers, other requests are answered and a revocation arrives within 2 s", async () => {
  cluster = await Processes.layOut(
    [
      { name: "us", region: "us", role: "server", config: { limits: { http_max_conns_per_client: 100 } } },
      { name: "eu", region: "eu", role: "server" },
    ],
    { config: { acl: { enabled: true, replication_token: ROOT } }, server: { authoritative_region: "us" } },
  );
  cluster.startAll();
  await until(() => put("us", "/v1/acl/bootstrap", { BootstrapSecret: ROOT }));
  cluster.token = ROOT;
  const token = await put<{ AccessorID: string; SecretID: string }>("us", "/v1/acl/token", {
    Type: "management",
    Global: true,
  });
  await until(async () => (await statusInEu("/v1/jobs", token.SecretID)) === 200);
  const { ModifyIndex } = await put<{ ModifyIndex: number }>("us", "/v1/var/x", { Items: { value: "1" } });

  const watchers: ReturnType<typeof statusInEu>[] = [];
  while (watchers.length < WATCHERS) {
    for (let count = 0; count < BATCH; count++) watchers.push(statusInEu(`/v1/var/x?region=us&index=${ModifyIndex}`));
    await until(async () => (await waitingInUs()) >= watchers.length, `${watchers.length} watchers`, 60_000);
  }

  expect((await cluster.request("eu", "/v1/jobs?region=us", { timeoutMs: 2000 })).status).toBe(200);
  // This ends the blocking query of the replication that began before the watchers.
  const later = await put<{ SecretID: string }>("eu", "/v1/acl/token", { Type: "management", Global: true });
  await until(async () => (await statusInEu("/v1/jobs", later.SecretID)) === 200);
  await cluster.request("us", `/v1/acl/token/${token.AccessorID}`, { method: "DELETE" });
  const revokedMs = performance.now();
  await until(async () => (await statusInEu("/v1/jobs", token.SecretID)) === 403);
  expect(performance.now() - revokedMs).toBeLessThan(2000);

  await put("eu", "/v1/var/x?region=us", { Items: { value: "2" } });
  expect(new Set(await Promise.all(watchers))).toEqual(new Set([200]));
});
