// Closed-loop load: each connection sends its next request when it has the answer to the last one.
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { openConnections, tokenOf } from "./connection.mjs";
import { quantile } from "./statistics.mjs";

/**
 * Sends `make(i)` = { method, path, body } for i below `total`, until `maxMs` has passed.
 * @returns {Promise<{ perSecond: number, count: number, failed: number,
 *   failures: { i: number, problem: string }[], p50Ms: number, p99Ms: number, endedAt: number }>}
 *   `failures` are answers other than 2xx and broken connections
 */
export async function closedLoop(address, { connections, total, maxMs, make }) {
  const open = await openConnections(address, connections);
  const latencies = [];
  const failures = [];
  let next = 0;
  const startedAt = performance.now();
  const run = async (connection) => {
    while (next < total && performance.now() - startedAt < maxMs) {
      const i = next++;
      const { method, path, ...options } = make(i);
      try {
        const answer = await connection.request(method, path, { ...options, keepBody: method !== "GET" });
        if (answer.status >= 200 && answer.status < 300) latencies.push(answer.ms);
        else failures.push({ i, problem: `${answer.status} ${answer.body.trim().slice(0, 100)}` });
      } catch (error) {
        failures.push({ i, problem: error.message });
        if (
          !connection.connected &&
          !(await connection.connect().then(
            () => true,
            () => false,
          ))
        )
          return;
      }
    }
  };
  await Promise.all(open.map(run));
  const endedAt = performance.now();
  for (const connection of open) connection.close();
  const seconds = (endedAt - startedAt) / 1000;
  return {
    perSecond: latencies.length / seconds,
    count: latencies.length,
    failed: failures.length,
    failures,
    p50Ms: quantile(latencies, 0.5),
    p99Ms: quantile(latencies, 0.99),
    endedAt,
  };
}

/** Whether wrk takes the plain GET loads: it costs a fraction of a Node process, which shares the machine with the servers. */
export const hasWrk = process.env.BENCH_ENGINE !== "node" && spawnSync("wrk", ["-v"]).error === undefined;

/**
 * GETs of the paths in turn for `seconds`. The rate leaves out `warmUpSeconds` before them, in which the connections are
 * opened. Throws where anything but 2xx came back: a fast error is no figure.
 */
export async function getLoad(address, { connections, seconds, warmUpSeconds = 0, paths, headers = {} }) {
  const load = { connections, seconds, warmUpSeconds, paths, headers };
  const result = await (hasWrk ? wrkLoad : builtInLoad)(address, load);
  if (result.failed > 0 || result.count === 0) {
    throw new Error(`GET ${paths[0]}: ${result.failed} of ${result.count + result.failed} requests failed`);
  }
  return result;
}

export function headerLines(headers) {
  return Object.entries(headers)
    .map(([name, value]) => `${name}: ${value}\r\n`)
    .join("");
}

async function builtInLoad(address, { connections, seconds, warmUpSeconds, paths, headers }) {
  let next = 0;
  const make = () => ({ method: "GET", path: paths[next++ % paths.length], headers: headerLines(headers) });
  const run = (maxMs) => closedLoop(address, { connections, total: Infinity, maxMs, make });
  if (warmUpSeconds > 0) await run(warmUpSeconds * 1000);
  return run(seconds * 1000);
}

async function wrkLoad(address, { connections, seconds: measured, warmUpSeconds, paths, headers }) {
  const seconds = warmUpSeconds + measured;
  const directory = mkdtempSync(join(tmpdir(), "steppe-wrk-"));
  const script = join(directory, "load.lua");
  const token = tokenOf(address);
  writeFileSync(script, wrkScript(paths, { ...headers, ...(token && { "X-Nomad-Token": token }) }, warmUpSeconds));
  const args = ["-t1", `-c${connections}`, `-d${seconds}s`, "--timeout", "30s", "-s", script, new URL(address).origin];
  const output = await new Promise((resolve, reject) => {
    const child = spawn("wrk", args);
    const timer = setTimeout(() => child.kill("SIGKILL"), (seconds + 40) * 1000);
    let text = "";
    child.stdout.on("data", (chunk) => (text += chunk));
    child.stderr.on("data", (chunk) => (text += chunk));
    child.on("error", reject);
    child.on("close", () => {
      clearTimeout(timer);
      resolve(text);
    });
  });
  rmSync(directory, { recursive: true, force: true });
  const figures = /FIGURES (\d+) (\d+) (\d+) ([\d.]+) ([\d.]+) ([\d.]+)/.exec(output);
  if (figures === null) throw new Error(`wrk: ${output.trim()}`);
  const [requests, micros, failed, p50Micros, p99Micros, warmRate] = figures.slice(1).map(Number);
  return {
    perSecond: warmUpSeconds > 0 ? warmRate : requests / (micros / 1e6),
    count: requests,
    failed,
    p50Ms: p50Micros / 1000,
    p99Ms: p99Micros / 1000,
  };
}

/** A connection sends its next request when it has a response, so `request` counts the responses after the warm-up. */
function wrkScript(paths, headers, warmUpSeconds) {
  const table = (entries) => `{ ${entries.join(", ")} }`;
  return `
local headers = ${table(Object.entries(headers).map(([name, value]) => `[${JSON.stringify(name)}] = ${JSON.stringify(value)}`))}
local paths = ${table(paths.map((path) => JSON.stringify(path)))}
local requests, next = {}, 0
local ffi = require("ffi")
ffi.cdef("typedef struct { long seconds, nanos; } instant; int clock_gettime(int clock, instant *time);")
local instant = ffi.new("instant")
local function now() ffi.C.clock_gettime(0, instant); return tonumber(instant.seconds) + tonumber(instant.nanos) / 1e9 end
local worker
function setup(thread) worker = thread end
function init(args)
  for i, path in ipairs(paths) do requests[i] = wrk.format("GET", path, headers) end
  warmAt, lastAt, counted = now() + ${warmUpSeconds}, 0, 0
end
function request()
  lastAt = now()
  if lastAt >= warmAt then counted = counted + 1 end
  next = next % #requests + 1
  return requests[next]
end
function done(summary, latency)
  local e = summary.errors
  io.write(string.format("\\nFIGURES %d %d %d %.1f %.1f %.1f\\n", summary.requests, summary.duration,
    e.connect + e.read + e.write + e.timeout + e.status, latency:percentile(50), latency:percentile(99),
    worker:get("counted") / math.max(0.001, worker:get("lastAt") - worker:get("warmAt"))))
end
`;
}
