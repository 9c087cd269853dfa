// A pair of Steppe's sidecars beside a pair of `consul connect proxy`, alternately: the processor time of both proxies
// together for a request, a new connection and a gigabyte. Both pairs get their certificates from one Steppe server.
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";
import { join } from "node:path";

import { pause } from "../api.mjs";
import { requestOnce } from "../connection.mjs";
import { Skipped } from "../context.mjs";
import { closedLoop } from "../load.mjs";
import { cpuMs, endProcess, startProcess } from "../processes.mjs";

export const name = "mesh";
const CONNECTIONS = 32;
const START_TIMEOUT_MS = 60_000;
const CHUNK = Buffer.alloc(1 << 20);
const at = (port) => ({ host: "127.0.0.1", port });

export async function run(context) {
  if (spawnSync("consul", ["version"], { env: { ...process.env, CHECKPOINT_DISABLE: "1" } }).error)
    throw new Skipped("there is no consul on the PATH");
  const application = createHttpServer({ requestTimeout: 0 }, (request, response) =>
    request.resume().on("end", () => response.end("hello")),
  );
  await once(application.listen(0, "127.0.0.1"), "listening");
  const stops = [() => application.close().closeAllConnections()];
  const measure = async (cluster) => {
    const setup = { consul: cluster.servers[0].consul, directory: context.directory, stops };
    const target = application.address().port;
    const pairs = [
      await startSidecars(setup, target, context.basePort + 200),
      await startConsulProxies(setup, target, context.basePort + 202),
    ];
    for (const pair of pairs) await untilReachable(pair.port);
    await compare(context, pairs);
  };
  try {
    await context.withOwnCluster(1, measure, { consul: true });
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
}

async function compare(context, pairs) {
  const { requests, connections, megabytes } = context.sizes.mesh;
  // Each load returns what its processor time in milliseconds is divided by.
  const loads = {
    request: async (port) => (await sendRequests(port, requests)) / 1000,
    connection: (port) => openConnections(port, connections),
    gigabyte: async (port) => (await upload(port, megabytes)) / 1e9,
  };
  for (const [id, load] of Object.entries(loads)) {
    const costOf = async ({ port, pids }) => {
      const usedMs = () => pids.reduce((sum, pid) => sum + cpuMs(pid), 0);
      const beforeMs = usedMs();
      const units = await load(port);
      return (usedMs() - beforeMs) / units;
    };
    // A sidecar runs for days, so the round in which Node compiles its code does not count.
    await costOf(pairs[0]);
    const rounds = await context.repeat(`mesh.${id}`, async () => [await costOf(pairs[0]), await costOf(pairs[1])]);
    context.record(`mesh.${id}`, { values: rounds.map(([own]) => own) });
    context.record(`mesh.${id}.ratio`, { values: rounds.map(([own, other]) => own / other) });
  }
  const peakMiB = (pid) => Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) / 1024;
  context.record("mesh.memory", { values: [Math.max(...pairs[0].pids.map(peakMiB))] });
}

async function sendRequests(port, total) {
  const make = () => ({ method: "GET", path: "/" });
  const load = { connections: CONNECTIONS, total, maxMs: Infinity, make };
  const { failed, failures } = await closedLoop(`http://127.0.0.1:${port}`, load);
  if (failed > 0) throw new Error(`${failed} requests failed: ${failures[0].problem}`);
  return total;
}

async function openConnections(port, total) {
  for (let i = 0; i < total; i++) await upload(port, 0);
  return total;
}

/** Sends one request with a body of this size on a new connection, and returns the bytes of the body. */
async function upload(port, megabytes) {
  const socket = connect(at(port));
  const answer = socket.toArray();
  socket.write(`PUT / HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: ${megabytes * CHUNK.length}\r\n\r\n`);
  for (let i = 0; i < megabytes; i++) if (!socket.write(CHUNK)) await Promise.race([once(socket, "drain"), answer]);
  if (!(await answer).join("").endsWith("hello")) throw new Error(`no answer through port ${port}`);
  return megabytes * CHUNK.length;
}

async function untilReachable(port) {
  const deadline = performance.now() + START_TIMEOUT_MS;
  for (;;) {
    try {
      return await upload(port, 0);
    } catch (error) {
      if (performance.now() > deadline) throw error;
      await pause(100);
    }
  }
}

/** The benchmark takes the node agent's part, so that it needs neither root nor a bridge. */
async function startSidecars({ consul, directory, stops }, target, port) {
  const [{ sidecarCommand }, { AGENT_SOCKET, sendMessage }] = await Promise.all([
    import("@steppe/drivers"),
    import("@steppe/sidecar"),
  ]);
  const read = async (path) => (await requestOnce(consul, "GET", `/v1/agent/connect/ca/${path}`)).json;
  const { TrustDomain: trustDomain, Roots } = await read("roots");
  const listeners = {
    caller: { upstreams: [{ listen: at(port), service: "callee", connectTimeoutMs: 5000 }] },
    callee: { upstreams: [], inbound: { listen: at(port + 1), target: at(target) } },
  };
  const pids = [];
  for (const [service, own] of Object.entries(listeners)) {
    const { CertPEM: certificate, PrivateKeyPEM: key } = await read(`leaf/${service}`);
    const update = {
      settings: { service, exposed: [], ...own },
      identity: { trustDomain, roots: Roots.map(({ RootCert }) => RootCert), certificate, key },
      intentions: [{ source: "*", allow: true }],
      instances: [["callee", [at(port + 1)]]],
    };
    const cwd = join(directory, service);
    mkdirSync(cwd);
    const agent = createServer((socket) => sendMessage(socket.on("error", () => {}).resume(), update));
    await once(agent.listen(join(cwd, AGENT_SOCKET)), "listening");
    const child = startProcess("/usr/bin/env", [`--chdir=${cwd}`, ...sidecarCommand()], join(cwd, "log"));
    stops.push(() => endProcess(child).then(() => agent.close()));
    pids.push(child.pid);
  }
  return { port, pids };
}

async function startConsulProxies({ consul, directory, stops }, target, port) {
  const proxy = { DestinationServiceName: "api", LocalServicePort: target };
  const body = JSON.stringify({
    Kind: "connect-proxy",
    Name: "api-proxy",
    Address: "127.0.0.1",
    Port: port + 1,
    Proxy: proxy,
  });
  await requestOnce(consul, "PUT", "/v1/agent/service/register", { body });
  const children = [
    ["-service=web", `-upstream=api:${port}`],
    ["-service=api", `-service-addr=127.0.0.1:${target}`, `-listen=127.0.0.1:${port + 1}`],
  ].map((flags) =>
    startProcess("consul", ["connect", "proxy", `-http-addr=${consul}`, ...flags], join(directory, "consul.log")),
  );
  stops.push(...children.map((child) => () => endProcess(child, "SIGKILL")));
  return { port, pids: children.map(({ pid }) => pid) };
}
