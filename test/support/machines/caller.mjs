// `node caller.mjs SERVICE LOG`, on the desk: calls every passing instance of a service again and again, as a load
// balancer would. It keeps its last list while no server responds. Each call appends a line of JSON to the log.
import { appendFileSync, readFileSync } from "node:fs";
import { once } from "node:events";
import * as http from "node:http";
import * as https from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

const SERVERS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
const PAUSE_MS = 200;
const CALL_TIMEOUT_MS = 10_000;
const CATALOG_TIMEOUT_MS = 2_000;

const [service, log] = process.argv.slice(2);
const credentials = {
  ca: readFileSync(process.env.NOMAD_CACERT),
  headers: { "X-Consul-Token": process.env.NOMAD_TOKEN },
};
let instances = [];
/** Each instance has one call at a time, so its lines are in order. */
const busy = new Set();

async function get(client, url, options, timeoutMs) {
  const request = client.get(url, { ...options, signal: AbortSignal.timeout(timeoutMs) });
  // An error after the response has begun also ends the body, and is thrown from there.
  request.on("error", () => undefined);
  const [response] = await once(request, "response");
  const body = await text(response);
  if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`);
  return body;
}

async function followCatalog() {
  for (let round = 0; ; round++) {
    const url = `https://${SERVERS[round % SERVERS.length]}:8500/v1/health/service/${service}?passing`;
    const body = await get(https, url, credentials, CATALOG_TIMEOUT_MS).catch(() => undefined);
    if (body !== undefined) instances = JSON.parse(body).map(({ Service }) => `${Service.Address}:${Service.Port}`);
    await sleep(PAUSE_MS);
  }
}

async function call(instance) {
  busy.add(instance);
  const startedMs = Date.now();
  // A new connection for each call, because a firewall treats established ones differently.
  const error = await get(http, `http://${instance}/`, { agent: false }, CALL_TIMEOUT_MS).then(() => undefined, String);
  appendFileSync(log, `${JSON.stringify({ instance, startedMs, error })}\n`);
  busy.delete(instance);
}

setInterval(() => {
  for (const instance of instances) if (!busy.has(instance)) void call(instance);
}, PAUSE_MS);
await followCatalog();
