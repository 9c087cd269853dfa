// The real process, with a proxy's files in a temporary directory and a stand-in for the servers.
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";
import { INGRESS_CONFIGURATION_FILE } from "@steppe/structs";

import { killProcessesOf, listProcessesOf } from "../../../test/support/leaks.mjs";
import { until } from "../../../test/support/until.js";
import { lockFileOf, openDataDirectory } from "../../storage/src/index.js";
import { withLayout } from "../src/https/proxy-record.js";
import { Standby } from "../src/standby/standby.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

const SECRET = "the node's secret";
const LOOPBACK = { LoopbackCertificate: "loopback certificate", LoopbackKey: "loopback key" };
/** It has no addresses of its own, so the standby does not touch the firewall. */
const GIVEN = { ...LOOPBACK, password: "password", routes: ["shop.test"], addresses: [] };
const listen = async (server: Server, port = 0) => (await once(server.listen(port, "127.0.0.1"), "listening"), server);

let root: string;
let servers: Server;
let routes: { index: number; body: object; isRemoved?: boolean };
let certificates: object[];
let queries: number;
let agents: Standby[];
let reports: (string | undefined)[];

function list(addresses: string[], { IsDrained = false, domains = ["shop.test"] } = {}): void {
  const Instances = addresses.map((Address) => ({ Address, Port: 80 }));
  routes = { index: routes.index + 1, body: { Routes: domains.map((Domain) => ({ Domain, Instances })), IsDrained } };
}

beforeEach(async () => {
  [root, routes, queries, agents, reports] = [await temporaryDirectory(), { index: 0, body: {} }, 0, [], []];
  certificates = [];
  mkdirSync(join(root, "ingress"));
  mkdirSync(join(root, "lock"));
  writeFileSync(lockFileOf(root), "");
  writeFileSync(join(root, "ingress", INGRESS_CONFIGURATION_FILE), "");
  list(["233.252.0.1"]);
  servers = await listen(
    createServer((request, response) => {
      const url = new URL(request.url, "http://servers");
      if (request.headers["x-steppe-node-secret"] !== SECRET) return void response.writeHead(403).end();
      if (routes.isRemoved) return void response.writeHead(404).end("node not found");
      if (url.pathname === "/v1/node/own/ingress/certificates") {
        const body = { ...LOOPBACK, Thumbprint: "", Certificates: certificates };
        return void response.setHeader("X-Nomad-Index", 1 + certificates.length).end(JSON.stringify(body));
      }
      if (url.pathname !== "/v1/node/own/ingress/routes") return void response.end('"leader"');
      queries++;
      response.setHeader("X-Nomad-Index", routes.index).end(JSON.stringify(routes.body));
    }),
  );
});

afterEach(async () => {
  for (const agent of agents) await agent.close();
  killProcessesOf(root);
  servers.close().closeAllConnections();
  await removeTemporaryDirectories();
});

function newAgent({ clock = systemClock, socketFile = join(root, "socket"), hasProxy = true, ...access } = {}) {
  const address = `127.0.0.1:${servers.address().port}`;
  const known = [{ address, isEncrypted: false, isOnThisMachine: false }];
  const agent = new Standby({
    socketFile,
    workingDirectory: root,
    access: () => ({
      nodeId: "own",
      secretId: SECRET,
      headers: {},
      servers: known,
      lockFile: lockFileOf(root),
      ...access,
    }),
    report: (failure) => reports.push(failure),
    clock,
    logger: { info: () => undefined, warn: () => undefined },
  });
  const handovers = [];
  agent.onHandover((handover) => handovers.push(handover));
  const files = { root, directory: join(root, "ingress"), mode: 0o600 };
  if (hasProxy) agent.order("proxy", { kind: "proxy", ...files, given: GIVEN, layoutFile: join(root, "layout") });
  agents.push(agent);
  return Object.assign(agent, { handovers });
}

async function startAgent(options = {}) {
  const agent = newAgent(options);
  await agent.recall();
  return agent;
}

const fileOf = (name: string): string => readFileSync(join(root, "ingress", name), "utf8");
const routedTo = (addresses: string) => until(() => fileOf("routes/shop.test") === addresses, addresses);
const standbys = () => listProcessesOf([root]).flatMap(({ pid, command }) => (command === "steppe-standby" ? pid : []));
const oneStandby = (other?: number) =>
  until(() => standbys().length === 1 && standbys()[0] !== other && standbys()[0], "one standby");
const noProcess = () => until(() => listProcessesOf([root]).length === 0, "the standby's exit");

test("follows the routes from the agent's exit until the next agent recalls it", async () => {
  const first = await startAgent();
  await until(() => existsSync(join(root, "socket")), "the standby");
  expect([queries, first.handovers]).toEqual([0, []]);
  await first.close();
  await routedTo("233.252.0.1:80");
  list(["233.252.0.2", "233.252.0.3"], { IsDrained: true });
  await routedTo("233.252.0.2:80 233.252.0.3:80");
  expect(fileOf("health")).toBe("503");

  const second = await startAgent();
  expect(second.handovers).toEqual([{}]);
  second.order("proxy", undefined);
  await noProcess();
});

test("gives the proxy a new domain and its certificate, and leaves the layout for whatever process comes next", async () => {
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  list(["233.252.0.2"], { domains: ["blog.test", "shop.test"] });
  await until(() => fileOf(INGRESS_CONFIGURATION_FILE).includes("blog.test"), "the configuration");
  expect(fileOf("routes/blog.test")).toBe("233.252.0.2:80");
  certificates = [{ Domain: "blog.test", Chain: "chain, ", PrivateKeyPEM: "key" }];
  await until(() => fileOf("certificates/blog.test") === "chain, key", "the certificate");
  const layout = readFileSync(join(root, "layout"), "utf8");
  expect(layout).not.toMatch(/password|loopback/i);
  expect(withLayout(GIVEN, join(root, "layout"))).toMatchObject({ ...GIVEN, routes: ["blog.test", "shop.test"] });

  // The next standby has the agent's orders, which do not name the new domain.
  process.kill(await oneStandby(), "SIGKILL");
  list(["233.252.0.3"]);
  await until(() => fileOf("routes/blog.test") === "127.0.5.3:80", "the removal");
  await until(() => !existsSync(join(root, "ingress", "certificates/blog.test")), "the key's removal");
  expect(readFileSync(join(root, "layout"), "utf8")).toBe(layout);
});

test("goes on for a proxy whose next agents recall it, and exit before they have recovered that proxy", async () => {
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  for (const address of ["233.252.0.2", "233.252.0.3"]) {
    await (await startAgent({ hasProxy: false })).close();
    list([address]);
    await routedTo(`${address}:80`);
  }
});

test("goes on if the next agent dies between the recall and the start of its own standby", async () => {
  await (await openDataDirectory(join(root, "data"))).close();
  await (await startAgent({ lockFile: lockFileOf(join(root, "data")) })).close();
  await routedTo("233.252.0.1:80");
  const recall = async () => (await connect(join(root, "socket")).toArray()).join("");
  for (const address of ["233.252.0.2", "233.252.0.3"]) {
    const data = await openDataDirectory(join(root, "data"));
    expect(await recall()).toContain('"name":"proxy"');
    list([address]);
    expect(await recall()).toContain('"name":"proxy"');
    expect(fileOf("routes/shop.test")).not.toBe(`${address}:80`);
    await data.close();
    await routedTo(`${address}:80`);
  }
  (await startAgent()).order("proxy", undefined);
  await noProcess();
});

test("goes on if the next agent is stopped during its recall", async () => {
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  const [first, next] = [await oneStandby(), newAgent({ hasProxy: false })];
  await Promise.all([next.recall(), next.close()]);
  await oneStandby(first);
  list(["233.252.0.2"]);
  await routedTo("233.252.0.2:80");
});

test("goes on if an agent that has hung is stopped during its recall", async () => {
  let skippedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
  const agent = await startAgent({ clock });
  await until(() => existsSync(join(root, "socket")), "the standby");
  skippedMs = 5000;
  await Promise.all([agent.recall(), agent.close()]);
  await routedTo("233.252.0.1:80");
});

test("gives up an earlier agent's orders that the next one does not repeat", async () => {
  let skippedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  const first = await oneStandby();
  const next = await startAgent({ clock, hasProxy: false });
  await oneStandby(first);
  // A longer step would count as a stall.
  for (; skippedMs < 62_000; skippedMs += 1000) next.order("other", undefined);
  await noProcess();
});

test.each(["SIGKILL", "SIGTERM"])("is started again after %s while no agent runs", async (signal) => {
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  for (const address of ["233.252.0.2", "233.252.0.3"]) {
    process.kill(await oneStandby(), signal);
    list([address]);
    await routedTo(`${address}:80`);
  }
  const next = await startAgent();
  expect(next.handovers).toEqual([{}]);
  next.order("proxy", undefined);
  await noProcess();
});

test("stays away if the next agent has come between its kill and its restart", async () => {
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  process.kill(await oneStandby(), "SIGKILL");
  (await startAgent()).order("proxy", undefined);
  await noProcess();
});

test("is replaced by the agent if it, or its keeper, is killed beside that", async () => {
  const agent = await startAgent();
  const first = await oneStandby();
  process.kill(first, "SIGKILL");
  const second = await oneStandby(first);
  process.kill(listProcessesOf([root]).find(({ command }) => command.includes("steppe-keeper")).pid, "SIGKILL");
  await oneStandby(second);
  await agent.close();
  await routedTo("233.252.0.1:80");
});

test("exits when the proxy's files are gone", async () => {
  await (await startAgent()).close();
  await routedTo("233.252.0.1:80");
  await until(() => fileOf(INGRESS_CONFIGURATION_FILE).includes("shop.test"), "the configuration");
  rmSync(join(root, "ingress", INGRESS_CONFIGURATION_FILE));
  await noProcess();
});

test("writes nothing beside an agent that does not recall it, but does beside another program on its port", async () => {
  const [port, data] = [await listen(createServer()), await openDataDirectory(join(root, "data"))];
  let probes = 0;
  port.on("connection", () => probes++);
  const listener = { host: "127.0.0.1", port: port.address().port };
  await (await startAgent({ listener, lockFile: lockFileOf(data.path) })).close();
  await until(() => probes >= 2, "two steps");
  expect(existsSync(join(root, "ingress", "routes"))).toBe(false);
  await data.close();
  await routedTo("233.252.0.1:80");
  port.close();
});

test("reports a proxy as unhealthy once its node is removed, and exits when the data directory is", async () => {
  await (await startAgent()).close();
  await until(() => fileOf("health") === "200", "the health");
  routes.isRemoved = true;
  await until(() => fileOf("health") === "503", "the refusal");
  rmSync(lockFileOf(root));
  await noProcess();
});

test("does the work of an agent that hangs, and is replaced when that continues", async () => {
  let hangs = false;
  const every = (ms, tick, options) => systemClock.every(ms, () => hangs || tick(), options);
  const agent = await startAgent({ clock: { ...systemClock, every } });
  const pid = await oneStandby();
  hangs = true;
  await until(() => agent.handovers.length === 1, "the handover");
  hangs = false;
  await oneStandby(pid);
});

test("is reported while it cannot start", async () => {
  let skippedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
  writeFileSync(join(root, "file"), "");
  const agent = await startAgent({ clock, socketFile: join(root, "file", "socket") });
  await until(() => {
    if (listProcessesOf([root]).length === 0) skippedMs += 2100;
    agent.order("other", undefined);
    return reports.includes("exit code 1");
  }, "the report");
  agent.order("proxy", undefined);
  expect(reports.at(-1)).toBeUndefined();
});
