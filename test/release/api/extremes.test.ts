import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { makeExtremeQuery, resolve, sendQuery, TYPES } from "../../support/extremes/dns.js";
import { EXAMPLES } from "../../support/extremes/examples.js";
import { Objects, type Send } from "../../support/extremes/objects.js";
import { readBack, type Reader } from "../../support/extremes/read-back.js";
import {
  listInheritedNames,
  listLargest,
  makeExtreme,
  makeRequest,
  pickRequest,
  type Request,
  textOf,
} from "../../support/extremes/requests.js";
import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { IS_SOAK, SEARCH_SECONDS, SEED } from "../../support/search.js";

/** How many extreme requests are sent. The soak tier goes on until its time is over. */
const REQUESTS = 300;
/** How soon a small job must have its place, in the soak tier. */
const PLACED_WITHIN_MS = 5_000;
const DNS_QUERIES = 600;
const ANONYMOUS_TOKEN = "00000000-0000-0000-0000-000000000002";
const SERVERS = ["one", "two", "three"] as const;

/** Half of the stack that Node has, and code that V8 has not optimized, which needs more of it: what is applied must pass everywhere. */
const NARROW = ["--stack-size=492", "--no-opt"];

let cluster: Processes;
beforeAll(async () => {
  const limits = { http_max_conns_per_client: 0 };
  // No other driver: generated jobs must not start anything real, nor pull images.
  const client = { options: { "driver.mock_driver.enable": "true", "driver.allowlist": "mock_driver" } };
  // The examples' nodes and hosts never report, and must not be lost while a request is about them.
  const patience = {
    server: { heartbeat_grace: "24h" },
    controller: { heartbeat_interval: "1h", silence_timeout: "24h" },
  };
  cluster = await Processes.layOut(
    [
      ...SERVERS.map((name) => ({ name, region: "global", role: "server" as const, config: { limits } })),
      { name: "node", region: "global", role: "client" },
      // Small jobs have a node of their own: extreme ones may take all room that there is, as they should.
      { name: "quiet", region: "global", role: "client", config: { datacenter: "quiet" } },
    ],
    { ...patience, config: { acl: { enabled: true } }, client: { ...client, network_interface: "lo" } },
  );
  for (const name of SERVERS) cluster.start(name, { flags: NARROW });
  await cluster.waitForLeader("global");
  cluster.token = (await cluster.json<{ SecretID: string }>("one", "/v1/acl/bootstrap", { method: "PUT" })).SecretID;
  // DNS queries carry no token.
  const Rules = ["node", "service", "query"].map((kind) => `${kind}_prefix "" { policy = "read" }`).join("\n");
  const grants = {
    "/v1/acl/policy": { Name: "dns", Rules },
    [`/v1/acl/token/${ANONYMOUS_TOKEN}`]: { Policies: [{ Name: "dns" }] },
  };
  for (const [path, body] of Object.entries(grants))
    expect(await send({ ...makeRequest("consul createConsulPolicy"), path, body })).toMatchObject({ status: 200 });
  for (const name of ["node", "quiet"]) cluster.start(name);
  await cluster.waitForNodes("one", 2);
});
afterAll(() => cluster.dispose());

let sent = 0;

const send: Send = async ({ api, method, path, body, capability }, secret = cluster.token) => {
  const server = cluster.agent(SERVERS[sent++ % SERVERS.length] as string);
  // The secret of the examples' nodes is their ID.
  const node = capability === "none" ? /^\/v1\/node\/([\w-]{36})\//.exec(path)?.[1] : undefined;
  const response = await fetch(`http://${server[api]}${path}`, {
    method,
    headers: {
      "Content-Type": "application/json",
      ...(node === undefined ? { Authorization: `Bearer ${secret}` } : { "X-Steppe-Node-Secret": node }),
    },
    signal: AbortSignal.timeout(60_000),
    ...(body === undefined ? {} : { body: textOf(body) }),
  });
  return { status: response.status, text: (await response.text()).slice(0, 20_000) };
};

const reader: Reader = {
  dnsAddress: () => cluster.agent(SERVERS[sent % SERVERS.length] as string).dns,
  get: (api, path) =>
    until(async () => {
      const url = `http://${cluster.agent(SERVERS[sent % SERVERS.length] as string)[api]}${path}`;
      const response = await fetch(url, { headers: { Authorization: `Bearer ${cluster.token}` } });
      const text = await response.text();
      return !(response.status >= 500 && /leader/i.test(text)) && { status: response.status, text };
    }, path),
};

/** A fault of the program, and no refusal. */
const FAULT =
  /call stack|Cannot (read|set) prop|is not a function|is not iterable|Invalid array length|Invalid string length|Invalid time value|TimeoutError/;

/** Asks until there is an answer: a server that is short of processor time may lose its leader for a moment. */
const ask = async <T>(path: string, options?: { method: string; body?: unknown }): Promise<T> =>
  (await until(async () => ({ data: await cluster.json<T>("one", path, options) }), path)).data;

/** Registers a small job and waits for its allocation; returns how long that took. */
async function placeSmallJob(): Promise<number> {
  const ID = `small-${sent}`;
  const task = { Name: "t", Driver: "mock_driver", Config: { run_for: "1h" }, Resources: { CPU: 1, MemoryMB: 10 } };
  const group = { Name: "g", EphemeralDisk: { SizeMB: 110 }, Tasks: [task] };
  const Job = { ID, Name: ID, Type: "service", Priority: 100, Datacenters: ["quiet"], TaskGroups: [group] };
  const beganMs = performance.now();
  await ask("/v1/jobs", { method: "PUT", body: { Job } });
  await until(async () => (await ask<[]>(`/v1/job/${ID}/allocations`)).length > 0, `${ID} to be placed`);
  return performance.now() - beganMs;
}

/** Purges all jobs, so that there is room for the next. */
async function clear(): Promise<void> {
  for (const { ID, Namespace } of await ask<{ ID: string; Namespace: string }[]>("/v1/jobs?namespace=*"))
    await cluster.request("one", `/v1/job/${encodeURIComponent(ID)}?purge=true&namespace=${Namespace}`, {
      method: "DELETE",
    });
}

interface Outcome {
  readonly title: string;
  readonly status: number;
  readonly text: string;
  readonly placedMs: number;
  /** What was wrong when the write was read back. */
  readonly misread: readonly string[];
}

const isFailure = ({ text, placedMs, misread }: Outcome): boolean =>
  FAULT.test(text) || misread.length > 0 || (IS_SOAK && placedMs >= PLACED_WITHIN_MS);

/** Sends one request about fresh objects. Afterwards all agents must run, and a small job is placed. */
async function attempt(ordinary: Request, change = (request: Request) => request, readsBack = true): Promise<Outcome> {
  const objects = new Objects(send);
  const request = change(await objects.fill(ordinary));
  const { title } = request;
  // Sent twice, a deep value is compared with the stored one.
  if (title.includes(": depth")) await objects.send(request).catch(() => undefined);
  const { status, text } = await objects.send(request).catch((error: unknown) => ({ status: 0, text: String(error) }));
  const isWritten = status >= 200 && status < 300 && request.method !== "GET";
  const misread = isWritten && readsBack ? await readBack(reader, request, text) : [];
  // The leader also computes this list by itself, but seldom before the purge below.
  if (isWritten) await ask("/v1/problems");
  const placedMs = await placeSmallJob().catch((cause: unknown) => Promise.reject(new Error(title, { cause })));
  const stopped = cluster.agents.filter(({ name }) => !cluster.isRunning(name));
  expect(stopped.map(({ name }) => `${name} stopped after ${title}: ${cluster.log(name).slice(-2000)}`)).toEqual([]);
  await clear();
  const outcome = { title, status, text: text.slice(0, 300), placedMs, misread };
  // A search of an hour says at once what it finds.
  if (isFailure(outcome)) process.stdout.write(`${JSON.stringify(outcome)}\n`);
  return outcome;
}

function report(what: string, outcomes: readonly Outcome[]): void {
  const accepted = outcomes.filter(({ status }) => status >= 200 && status < 300).length;
  const slowestMs = Math.round(outcomes.reduce((most, { placedMs }) => Math.max(most, placedMs), 0));
  process.stdout.write(
    `${what}: ${outcomes.length} requests, ${accepted} accepted; a small job was placed after ${slowestMs} ms at most\n`,
  );
}

const states = () =>
  Promise.all(
    SERVERS.map(async (name) => {
      const { Index, Hash } = await cluster.json<{ Index: number; Hash: string }>(name, "/v1/status/state");
      return `${Index} ${Hash}`;
    }),
  );

test("the examples are accepted as they are", async () => {
  const outcomes: Outcome[] = [];
  for (const title of Object.keys(EXAMPLES)) outcomes.push(await attempt(makeRequest(title)));
  expect(outcomes.filter(({ status }) => status < 200 || status >= 300)).toEqual([]);
  expect(outcomes.flatMap(({ misread }) => misread)).toEqual([]);
});

test(`extreme DNS queries stop no server (seed ${SEED})`, async () => {
  await attempt(makeRequest("consul registerEntity"));
  const random = seededRandom(SEED);
  for (let n = 0; n < DNS_QUERIES; n++)
    await sendQuery(
      cluster.agent(SERVERS[n % SERVERS.length] as string).dns,
      makeExtremeQuery(() => random.next()),
    );
  for (const name of SERVERS) {
    const isListed = async () =>
      (await resolve(cluster.agent(name).dns, "s.service.consul", TYPES.SRV)).answers.some(
        ({ data }) => data.port === 80,
      );
    await until(isListed, `${name} to resolve the example's service`);
  }
});

test(
  `requests that are legal and extreme end, stall and mislead no server (seed ${SEED})`,
  async () => {
    const random = seededRandom(SEED);
    const next = (): number => random.next();
    const outcomes: Outcome[] = [];
    const endMs = performance.now() + SEARCH_SECONDS * 1000;
    while (outcomes.length < REQUESTS || performance.now() < endMs)
      outcomes.push(await attempt(pickRequest(next), (request) => makeExtreme(request, next)));
    report(`extremes (seed ${SEED})`, outcomes);
    expect(outcomes.filter(isFailure)).toEqual([]);
  },
  SEARCH_SECONDS * 1000 + 4 * PATIENCE_MS,
);

test("names that every JavaScript object has are stored or refused like others", async () => {
  const outcomes: Outcome[] = [];
  for (const [title, body] of Object.entries(EXAMPLES))
    for (const change of listInheritedNames(body)) outcomes.push(await attempt(makeRequest(title), change));
  report("inherited names", outcomes);
  expect(outcomes.filter(({ text, misread }) => FAULT.test(text) || misread.length > 0)).toEqual([]);
  const catalog = {
    ...makeRequest("consul registerEntity"),
    method: "GET",
    path: "/v1/catalog/services",
    body: undefined,
  };
  await until(async () => (await send(catalog)).text.includes('"constructor":["t"]'), "the service called constructor");
});

/** Kills and starts all servers. They must answer as before. */
async function restartAll(): Promise<void> {
  const lists = [
    "/consul/v1/kv/?recurse",
    "/consul/v1/acl/roles",
    "/v1/namespaces",
    "/v1/node/pools",
    "/v1/vars",
    "/v1/acl/roles",
  ];
  const headers = { Authorization: `Bearer ${cluster.token}` };
  const readList = async (path: string) => {
    const answer = await fetch(`http://${cluster.agent("one").http}${path}`, { headers });
    return answer.ok && answer.text();
  };
  const read = () => Promise.all(lists.map((path) => until(() => readList(path), path)));
  const before = await read();
  for (const name of SERVERS) await cluster.kill(name, "SIGKILL");
  for (const name of SERVERS) cluster.start(name, { flags: NARROW });
  await cluster.waitForLeader("global");
  expect(await read()).toEqual(before);
}

test("a restart of all servers changes nothing", async () => {
  await until(async () => new Set(await states()).size === 1, "equal states on all servers");
  await restartAll();
  await until(async () => new Set(await states()).size === 1, "equal states on all servers, again");
});

// This comes last: the hashes above can be compared only while nothing is written, and these requests leave much to do.
test("each list and map of the examples, at its longest and deepest, is applied or refused", async () => {
  const outcomes: Outcome[] = [];
  for (const [title, body] of Object.entries(EXAMPLES))
    for (const changes of listLargest(body))
      for (const change of changes) {
        // Reading lists of this size back would double the time of this file.
        const outcome = await attempt(makeRequest(title), change, IS_SOAK);
        outcomes.push(outcome);
        if (outcome.status === 400 || outcome.status === 413) break;
      }
  report("largest inputs", outcomes);
  expect(outcomes.filter(({ text, misread }) => FAULT.test(text) || misread.length > 0)).toEqual([]);
  await restartAll();
});
