// Tags: guard
// What all reads of the three APIs have in common. A new endpoint is checked without being named here: it gets its
// parameters in `support/reads/table.ts`, its object in `objects.ts`, or a reason in `exceptions.ts`.
import { Resolver } from "node:dns/promises";
import { setTimeout as delay } from "node:timers/promises";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { FAKE_NODE, withFakeNode } from "../../support/csi/fake-node.js";
import { EXCEPTIONS, type Rule } from "../../support/reads/exceptions.js";
import { CHANGES, CREATIONS, ids, take, withIds } from "../../support/reads/objects.js";
import { type Api, type Reply, ROOT, Site } from "../../support/reads/site.js";
import { type Read, READS } from "../../support/reads/table.js";
import { until } from "../../support/until.js";

/** The index, whether a leader is known, and the time since its last contact. */
const HEADERS: Record<Api, readonly [string, string, string]> = {
  http: ["x-nomad-index", "x-nomad-knownleader", "x-nomad-lastcontact"],
  consul: ["x-consul-index", "x-consul-knownleader", "x-consul-lastcontact"],
  controller: ["x-steppe-index", "x-steppe-known-leader", "x-steppe-last-contact"],
};
const GZIP_MIN_BYTES = 1024;
/** Only a watcher that is never woken takes this long. */
const WAKE_TIMEOUT_MS = 20_000;

const excepted = EXCEPTIONS.flatMap((exception) =>
  (["http", "consul", "controller"] as const).flatMap((api) =>
    (exception[api]?.split(/\s+/) ?? []).flatMap((name) => exception.rules.map((rule) => `${rule}: ${api} ${name}`)),
  ),
);
const reads = READS.filter(({ name }) => !excepted.includes(`all: ${name}`));
/** The first evidence for each `RULE: API NAME` that does not hold. */
const broken = new Map<string, string>();
let site: Site;

beforeAll(async () => {
  site = await Site.layOut();
  await site.start();
});
afterAll(() => site.stop());

function check(rule: Rule, read: Read, holds: boolean, evidence: string): void {
  const key = `${rule}: ${read.name}`;
  if (!holds && !broken.has(key)) broken.set(key, evidence);
}

const brief = ({ status, text }: Reply): string => `${status} ${text.slice(0, 80)}`;
const inRegion = ({ api }: Read, region: string): string => `&${api === "consul" ? "dc" : "region"}=${region}`;
const indexOf = ({ api }: Read, { headers }: Reply): number => Number(headers[HEADERS[api][0]] ?? 0);

function get(agent: string, { api, url, endpoint, body }: Read, query = "", given = {}): Promise<Reply> {
  const headers: Record<string, string> = { ...given };
  if (url.startsWith("/v1/node/<node>/")) headers["x-steppe-node-secret"] = site.nodeSecret;
  if (url.startsWith("/v1/node/<storage>/")) headers["x-steppe-node-secret"] = "secret";
  if (url.startsWith("/v1/acl/rights")) headers["authorization"] = `Bearer ${ids["secret"]}`;
  const onlyHead = endpoint.kind === "stream" && /stream|monitor|logs|snapshot/.test(endpoint.path);
  return site.send(agent, api, withIds(url) + query, {
    method: body ? endpoint.method : "GET",
    body,
    headers,
    onlyHead,
  });
}

/** Returns whether the read has succeeded at the leader. */
async function checkEverywhere(read: Read): Promise<boolean> {
  const first = await get(site.leader, read);
  check("succeeds", read, first.status < 300, brief(first));
  if (first.status >= 300) return false;
  for (const agent of [site.leader, site.follower, "eu-1", ...(read.api === "controller" ? [] : ["node"])]) {
    const region = agent === "eu-1" ? inRegion(read, "us") : "";
    const [plain, formatted, nowhere] = await Promise.all([
      get(agent, read, region),
      get(agent, read, `${region}&stale&pretty`, { "accept-encoding": "gzip" }),
      get(agent, read, inRegion(read, "nowhere")),
    ]);
    check(
      agent === "node" ? "region at a node" : "region",
      read,
      /No path to/.test(nowhere.text),
      `${agent}: ${brief(nowhere)}`,
    );
    for (const reply of [plain, formatted]) {
      check("everywhere", read, reply.status === first.status, `${agent}: ${brief(reply)}`);
      const [index, known, contact] = HEADERS[read.api].map((name) => reply.headers[name]);
      check("headers", read, Number(index) > 0 && known === "true" && Number(contact) >= 0, agent);
    }
    const { text, headers } = formatted;
    if (headers["content-type"]?.includes("json") && /^[[{][^\]}]/.test(text))
      check("pretty", read, /^.\n +\S/.test(text) && JSON.parse(text) !== null && plain.text[1] !== "\n", agent);
    check("gzip", read, text.length < GZIP_MIN_BYTES || headers["content-encoding"] === "gzip", agent);
  }
  return true;
}

async function checkWithoutState(read: Read): Promise<void> {
  const reply = await get("new", read, "&stale");
  check("fails without state", read, reply.status >= 500, brief(reply));
}

function resolveAt(agent: string, name: string): Promise<unknown> {
  const resolver = new Resolver();
  resolver.setServers([site.cluster.agent(agent).dns]);
  return resolver.resolve4(name).catch((error: NodeJS.ErrnoException) => error.code);
}

async function checkWithoutLeader(working: readonly Read[]): Promise<void> {
  const { cluster, leader, follower } = site;
  cluster.signal(leader, "SIGSTOP");
  await cluster.kill(follower, "SIGTERM");
  cluster.start(follower);
  await until(() => site.send(follower, "controller", "/openapi.json"));
  await until(() => cluster.json("eu-1", "/v1/jobs?region=us&stale"));
  await Promise.all(
    working
      .filter(({ url }) => !url.includes("server_id"))
      .map(async (read) => {
        const [current, ...stale] = await Promise.all([
          get(follower, read),
          get(follower, read, "&stale"),
          get("eu-1", read, `&stale${inRegion(read, "us")}`),
        ]);
        check("needs a leader", read, current.status >= 500, brief(current));
        for (const reply of stale)
          check("stale", read, reply.status < 300 && reply.headers[HEADERS[read.api][1]] !== "true", brief(reply));
      }),
  );
  cluster.signal(leader, "SIGCONT");
  // The resumed server still calls itself the leader, and may be about to step down.
  await until(() => site.write("http", "GET /v1/namespaces?consistent"), "a leader that has a quorum");
  site.leader = await cluster.waitForLeader("us");
}

/** Watches a read. The function that it returns compares the present response with the one before. */
async function watch(read: Read, changed: Set<Read>): Promise<(step: string) => Promise<void>> {
  let before = await get(site.leader, read);
  let isWaiting = false;
  const wait = async (): Promise<boolean> => {
    isWaiting = true;
    const reply = await get(site.leader, read, `&index=${indexOf(read, before)}&wait=10m`).catch(() => undefined);
    isWaiting = false;
    return reply !== undefined;
  };
  let woken = wait();
  return async (step) => {
    // The token or the node that the read needs has been deleted.
    if (indexOf(read, before) === 0) return;
    const now = await get(site.leader, read);
    const [from, to] = [indexOf(read, before), indexOf(read, now)];
    let at = 0;
    while (now.text !== before.text && now.text[at] === before.text[at]) at++;
    const evidence = `${step}: index ${from} to ${to}, ${now.status} ${now.text.slice(Math.max(0, at - 40), at + 40)}`;
    check(to === 0 ? "index when deleted" : "index", read, to >= from || now.status === 403, evidence);
    if (now.text !== before.text && now.status !== 403) {
      changed.add(read);
      const canWake = (to > from || to === 0) && !broken.has(`wakes: ${read.name}`);
      const isWoken = canWake && (await Promise.race([woken, delay(WAKE_TIMEOUT_MS, false, { ref: false })]));
      check("wakes", read, isWoken, evidence);
    }
    before = now;
    if (!isWaiting) woken = wait();
  };
}

async function checkWatchers(blocking: readonly Read[]): Promise<void> {
  const changed = new Set<Read>();
  const comparisons = await Promise.all(blocking.map((read) => watch(read, changed)));
  for (const step of CHANGES) {
    // This round trip lets the new watchers arrive before the change.
    await site.write("http", "GET /v1/namespaces?consistent");
    await take(site, step);
    await Promise.all(comparisons.map((compare) => compare(typeof step === "function" ? "a wait" : step[1])));
  }
  for (const read of blocking) check("changes", read, changed.has(read), "no step has changed it");
}

test("the DNS of a server without state does not deny that a name exists", async () => {
  for (const kind of ["service", "node", "query"]) expect(await resolveAt("new", `x.${kind}.consul`)).toBe("ESERVFAIL");
  expect(await resolveAt(site.leader, "none.service.consul")).toBe("ENOTFOUND");
});

test("`server_id=leader` is the leader of the region, and without an ID the agent means itself", async () => {
  const idOf = async (agent: string, query: string) =>
    (await site.cluster.json<{ AgentID: string }>(agent, `/v1/agent/host?${query}`)).AgentID;
  expect(await idOf("eu-1", "region=us&server_id=leader")).toBe(await idOf(site.leader, "region=eu"));
});

test("every read keeps the common rules, or has a reason not to", async () => {
  ids["storage"] = FAKE_NODE;
  await withFakeNode({ address: `http://${site.cluster.agent(site.leader).http}`, token: ROOT }, async () => {
    for (const step of CREATIONS) await take(site, step);
    const working: Read[] = [];
    for (const read of reads) if (await checkEverywhere(read)) working.push(read);
    await Promise.all(working.map(checkWithoutState));
    await checkWithoutLeader(working);
    await checkWatchers(working.filter(({ endpoint }) => endpoint.blocking));
  });
  const unexplained = [...broken].filter(([key]) => !excepted.includes(key)).map(([key, text]) => `${key} (${text})`);
  const isNeeded = (key: string): boolean => broken.has(key) || READS.some(({ name }) => key === `all: ${name}`);
  expect({ unexplained: unexplained.sort(), needless: excepted.filter((key) => !isNeeded(key)) }).toEqual({
    unexplained: [],
    needless: [],
  });
});
