#!/usr/bin/env node
// What the reports of 5,000 hosts cost a server: `node packages/controller/bench/heartbeats.mjs [hosts] [seconds] [base port]`.
// Counts the server's CPU time, not the wall's, so that other work on the machine changes little; and the entries of its log. Every other
// round goes to a bare HTTP server of Node's, which does nothing but parse and answer, over as many connections: the measure.
import { fork, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const HEARTBEAT_MS = 5000;
const CONTAINERS_PER_HOST = 2;
const TICKS_PER_SECOND = 100;
const [hosts, seconds, basePort] = [
  Number(process.argv[2] ?? 5000),
  Number(process.argv[3] ?? 30),
  Number(process.argv[4] ?? 31_400),
];
const steppe = fileURLToPath(new URL("../../cli/bin/steppe.js", import.meta.url));
const directory = mkdtempSync(join(tmpdir(), "steppe-heartbeats-"));
const config = {
  ports: { http: basePort, rpc: basePort + 1, serf: basePort + 2 },
  data_dir: join(directory, "data"),
  consul_api: { enabled: false },
  // Nobody is declared failed while the others are still being registered.
  controller_api: { port: basePort + 3, missed_heartbeats: 100, silence_timeout: "1h" },
  client: { enabled: false },
};
writeFileSync(join(directory, "config.json"), JSON.stringify(config));
const agent = new http.Agent({ keepAlive: true, maxSockets: 256, maxFreeSockets: 256 });
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

function send(port, method, path, body, token) {
  return new Promise((resolve, reject) => {
    const text = body === undefined ? undefined : JSON.stringify(body);
    const headers = {
      ...(text === undefined ? {} : { "content-type": "application/json", "content-length": Buffer.byteLength(text) }),
      ...(token === undefined ? {} : { authorization: `Bearer ${token}` }),
    };
    const request = http.request({ host: "127.0.0.1", port, method, path, headers, agent }, (response) => {
      const chunks = [];
      response.on("data", (chunk) => chunks.push(chunk));
      response.on("end", () =>
        resolve({ status: response.statusCode, json: JSON.parse(Buffer.concat(chunks) || "null") }),
      );
    });
    request.on("error", reject);
    request.end(text);
  });
}

/** CPU time of a process in milliseconds, in user and kernel mode. */
function cpuMs(pid) {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8")
    .replace(/^.*\) /, "")
    .split(" ");
  return ((Number(fields[11]) + Number(fields[12])) * 1000) / TICKS_PER_SECOND;
}

const appliedIndex = async () => Number((await send(basePort, "GET", "/v1/agent/self")).json.stats.raft.applied_index);

async function measure(pid, count, work) {
  const [fromCpu, fromMs, fromIndex] = [cpuMs(pid), performance.now(), await appliedIndex()];
  await work();
  const spentMs = performance.now() - fromMs;
  const index = await appliedIndex();
  const spentCpuMs = cpuMs(pid) - fromCpu;
  return { microseconds: (spentCpuMs * 1000) / count, coreShare: spentCpuMs / spentMs, entries: index - fromIndex };
}

const server = spawn(process.execPath, [steppe, "agent", "-dev", `-config=${join(directory, "config.json")}`], {
  stdio: "ignore",
});
const reporters = fork(new URL("reporters.mjs", import.meta.url));
const children = [reporters];

/** Has the hosts' process do something. */
async function ask(message) {
  reporters.send(message);
  const [{ answer }] = await once(reporters, "message");
  return answer;
}

try {
  for (;;) {
    const leader = await send(basePort, "GET", "/v1/status/leader").catch(() => undefined);
    if (leader?.status === 200 && leader.json !== "") break;
    await sleep(100);
  }
  const status = { numCPU: 16, memoryAvailable: 30e9, memoryUsed: 2e9, diskAvailableRoot: 400e9 };
  const fleet = [];
  for (let at = 0; at < hosts; at += 100) {
    const some = Array.from({ length: Math.min(100, hosts - at) }, () =>
      send(basePort + 3, "POST", "/host/register", { info: {}, status }),
    );
    for (const { json } of await Promise.all(some))
      fleet.push({ id: json.hostID, token: json.hostToken, containers: [] });
  }
  const instances = hosts * CONTAINERS_PER_HOST;
  const { json: engine } = await send(basePort + 3, "POST", "/engine/create", { instances });
  const build = { dockerImage: "engine:1", softVCPULimit: 8192 };
  await send(basePort + 3, "POST", `/engine/${engine.engineID}/build/create`, build);
  const report = async (host) => {
    const body = { ...status, CPUUtilized: Math.random() * 100, containerStatus: host.containers };
    const { json } = await send(basePort + 3, "POST", `/host/${host.id}/updatestatus`, body, host.token);
    for (const { launchId, engineId } of json.launchContainer ?? [])
      host.containers.push({
        launchID: launchId,
        engineID: engineId,
        dockerContainerId: launchId,
        memoryUsed: 1e9,
        CPUUtilization: 50,
      });
  };
  let placed = 0;
  while (placed < instances) {
    for (let at = 0; at < hosts; at += 200) await Promise.all(fleet.slice(at, at + 200).map(report));
    placed = fleet.reduce((sum, host) => sum + host.containers.length, 0);
    process.stdout.write(`\r${placed} of ${instances} containers run`);
  }
  process.stdout.write("\n");
  for (let at = 0; at < hosts; at += 200) await Promise.all(fleet.slice(at, at + 200).map(report));
  await sleep(5000);
  const idle = await measure(server.pid, 0, () => sleep(10_000));
  const bare = fork(new URL("bare-server.mjs", import.meta.url));
  children.push(bare);
  const [{ port: barePort }] = await once(bare, "message");
  const bodies = fleet.map(({ id, token, containers }) => ({
    path: `/host/${id}/updatestatus`,
    token,
    body: { ...status, containerStatus: containers },
  }));
  await ask({ action: "connect", server: "steppe", port: basePort + 3, hosts: bodies });
  await ask({ action: "connect", server: "bare", port: barePort, hosts: bodies });
  const measured = { steppe: [], bare: [] };
  for (let round = 0; round < Math.round((seconds * 1000) / HEARTBEAT_MS); round++)
    for (const [name, { pid }] of [
      ["steppe", server],
      ["bare", bare],
    ]) {
      const one = await measure(pid, hosts, async () => {
        const refused = await ask({ action: "round", server: name, spanMs: HEARTBEAT_MS });
        if (refused > 0) throw new Error(`${name} refused ${refused} reports`);
      });
      measured[name].push(one);
    }
  const percent = (share) => `${(share * 100).toFixed(1)}%`;
  const entries = measured.steppe.reduce((sum, each) => sum + each.entries, 0);
  console.log(`idle: ${percent(idle.coreShare)} of a core, ${idle.entries} entries`);
  console.log(`${hosts} hosts with ${CONTAINERS_PER_HOST} containers each, a report every ${HEARTBEAT_MS / 1000} s:`);
  const costs = {};
  for (const [name, rounds] of Object.entries(measured)) {
    // Other work on the machine makes everything dearer: the cheapest round is the nearest to what it costs.
    const [cheapest, median] = [0, 0.5].map(
      (part) =>
        rounds.map(({ microseconds }) => microseconds).sort((one, other) => one - other)[
          Math.floor(part * rounds.length)
        ],
    );
    costs[name] = median;
    const share = (microseconds) => percent((microseconds * hosts) / HEARTBEAT_MS / 1000);
    console.log(
      `  ${name}: ${Math.round(median)} us a report, ${share(median)} of a core (the cheapest round: ${Math.round(cheapest)} us)`,
    );
  }
  console.log(`  ${(costs.steppe / costs.bare).toFixed(2)} times a bare server; ${entries} entries of the log`);
} finally {
  for (const child of children) child.kill();
  server.kill("SIGTERM");
  agent.destroy();
  await new Promise((resolve) => server.once("exit", resolve));
  rmSync(directory, { recursive: true, force: true });
}
