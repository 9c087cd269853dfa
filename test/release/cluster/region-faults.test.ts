// Tags: never-repeat
import { writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { NotYet, statusError, until } from "../../support/until.js";
import { Network } from "../../support/nemesis/network.js";
import { Processes } from "../../support/processes/processes.js";
import { SEARCH_SECONDS, SEED } from "../../support/search.js";

/**
 * Two regions of three servers, of which one after the other is frozen, cut off, replaced or renamed while work is dispatched through both.
 */
const random = seededRandom(SEED);
/** The clients draw as often as the machine lets them. With a source of their own, the seed alone decides the faults. */
const clientRandom = seededRandom(SEED + 1);
const pick = <T>(items: readonly T[], from = random): T => items[Math.floor(from.next() * items.length)] as T;

/** Where a server is, in the order of its agents; whoever lives there may have another name by now. */
const REGIONS = { eu: ["eu-1", "eu-2", "eu-3"], us: ["us-1", "us-2", "us-3"] } as const;
type Region = keyof typeof REGIONS;
const PLACES = Object.values(REGIONS).flat();
const CLIENTS = 4;
/** How long a fault lasts: longer than it takes to notice it. */
const FAULT_MS = 5000;
/** What any answer may take on a machine that does other things too. */
const LIMIT_MS = 60_000;

let cluster: Processes;
let network: Network;
const frozen = new Set<string>();
const dataDirs = new Map<string, string>();
const currentNames = new Map<string, string>();
let started = 0;

const wait = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

beforeAll(async () => {
  network = await Network.open(PLACES);
  const autopilot = { last_contact_threshold: "2s", server_stabilization_time: "2s" };
  cluster = await Processes.layOut(
    (Object.keys(REGIONS) as Region[]).flatMap((region) =>
      REGIONS[region].map((name) => ({
        ...{ name, region, role: "server" as const },
        config: { advertise: { rpc: network.addressOf(name) }, autopilot },
      })),
    ),
  );
  for (const { name, dataDir } of cluster.agents) dataDirs.set(name, dataDir);
  connect();
  cluster.startAll();
  for (const region of Object.keys(REGIONS)) await cluster.waitForLeader(region);
  const TaskGroups = [{ Name: "g", Tasks: [{ Name: "t", Driver: "mock_driver" }] }];
  const Job = { ID: "work", Type: "batch", Datacenters: ["*"], ParameterizedJob: {}, TaskGroups };
  for (const [first] of Object.values(REGIONS))
    await until(() => cluster.json(first, "/v1/jobs", { method: "PUT", body: { Job } }), "the job");
  await until(async () => (await cluster.json<string[]>("eu-1", "/v1/regions")).length === 2, "both regions");
});

afterAll(async () => {
  await network.close();
  await cluster.dispose();
});

const connect = (): void =>
  network.connectTo(cluster.agents.map((agent) => ({ ...agent, dataDir: dataDirs.get(agent.name) as string })));

/** Another process at the same place: with `empty` it is another server, else the same one under another name. */
async function restartRenamed(place: string, empty: boolean): Promise<void> {
  await cluster.kill(place, empty ? "SIGKILL" : "SIGTERM");
  const name = `${place}-${++started}`;
  currentNames.set(place, name);
  if (empty) dataDirs.set(place, `${cluster.agent(place).dataDir}-${started}`);
  connect();
  const { config, file } = cluster.agent(place);
  writeFileSync(file, JSON.stringify({ ...config, name, data_dir: dataDirs.get(place) }));
  cluster.start(place);
}

async function freeze(places: readonly string[]): Promise<void> {
  for (const place of places) {
    frozen.add(place);
    cluster.signal(place, "SIGSTOP");
  }
  await wait(FAULT_MS);
  for (const place of places) {
    cluster.signal(place, "SIGCONT");
    frozen.delete(place);
  }
}

const FAULTS: Readonly<Record<string, (region: Region, place: string) => Promise<void>>> = {
  "a frozen server": (_, place) => freeze([place]),
  "a frozen region": (region) => freeze(REGIONS[region]),
  "a server that is cut off": async (region, place) => {
    network.partition(
      [place],
      REGIONS[region].filter((other) => other !== place),
    );
    await wait(FAULT_MS);
    network.heal();
  },
  "a server that is replaced": (_, place) => restartRenamed(place, true),
  "a server that is renamed": (_, place) => restartRenamed(place, false),
};

/**
 * Resolves when the region's three current servers are well and vote, and it has no others. The names matter: a killed server counts
 * as healthy until `last_contact_threshold` has passed, and no region survives the loss of a second disk in that time.
 */
function recovered(region: Region, after: string): Promise<unknown> {
  const names = REGIONS[region].map((place) => `${currentNames.get(place) ?? place}.${region}`);
  return until(async () => {
    for (const place of REGIONS[region]) {
      const answer = await cluster.request(place, "/v1/operator/autopilot/health", { timeoutMs: 5000 });
      if (answer.status !== 200) throw statusError(place, answer.status, answer.text);
      const { Healthy, Servers } = JSON.parse(answer.text) as {
        Healthy: boolean;
        Servers: { Name: string; Voter: boolean }[];
      };
      const listed = Servers.map(({ Name }) => Name).sort();
      if (listed.join() !== names.join()) throw new NotYet(`${place} lists ${listed.join(", ")}`);
      if (!Healthy || !Servers.every(({ Voter }) => Voter)) return false;
    }
    return true;
  }, `three voters that are well in ${region} after ${after} (seed ${SEED})`);
}

interface Sent {
  readonly id: string;
  readonly region: Region;
  readonly done: boolean;
}
const sent: Sent[] = [];
const late: string[] = [];
const rounds = new Map<string, number>();
let slowestMs = 0;
let ended = false;

/** Dispatches work through any server to any region, each piece once, whatever comes of it. */
async function work(client: number): Promise<void> {
  for (let count = 0; !ended; count++) {
    const entry = pick(
      PLACES.filter((place) => !frozen.has(place)),
      clientRandom,
    );
    const region = pick(Object.keys(REGIONS) as Region[], clientRandom);
    const id = `c${client}n${count}x`;
    const beganMs = performance.now();
    const options = { method: "PUT", body: { IdPrefixTemplate: id }, timeoutMs: LIMIT_MS };
    const answer = await cluster
      .request(entry, `/v1/job/work/dispatch?region=${region}`, options)
      .catch(() => undefined);
    const tookMs = performance.now() - beganMs;
    slowestMs = Math.max(slowestMs, tookMs);
    if (tookMs >= LIMIT_MS) late.push(`${id} through ${entry} to ${region}`);
    sent.push({ id, region, done: answer?.status === 200 });
    await wait(50);
  }
}

test(
  `work through two regions whose servers fail is done once, and both end well`,
  async () => {
    const clients = Array.from({ length: CLIENTS }, (_, client) => work(client));
    const names = Object.keys(FAULTS);
    const endMs = performance.now() + SEARCH_SECONDS * 1000;
    // Each kind at least once, in an order of the seed's.
    const first = names.map((name) => ({ name, order: random.next() })).sort((a, b) => a.order - b.order);
    for (let round = 0; round < names.length || performance.now() < endMs; round++) {
      const name = first[round]?.name ?? pick(names);
      const region = pick(Object.keys(REGIONS) as Region[]);
      await FAULTS[name]?.(region, pick(REGIONS[region]));
      await recovered(region, name);
      rounds.set(name, (rounds.get(name) ?? 0) + 1);
    }
    ended = true;
    await Promise.all(clients);
    const done = sent.filter((piece) => piece.done).length;
    process.stdout.write(
      `regions (seed ${SEED}): ${[...rounds].map(([name, times]) => `${times} x ${name}`).join(", ")}; ${sent.length} requests, ${done} done, the slowest answer after ${(slowestMs / 1000).toFixed(1)} s\n`,
    );
    for (const region of Object.keys(REGIONS) as Region[]) {
      await recovered(region, "all faults");
      const jobs = await cluster.json<{ ID: string }[]>(REGIONS[region][0], "/v1/jobs?prefix=work/dispatch");
      const times = (id: string): number => jobs.filter((job) => job.ID.includes(`-${id}`)).length;
      const own = sent.filter((piece) => piece.region === region);
      expect(own.filter(({ id }) => times(id) > 1)).toEqual([]);
      expect(own.filter(({ id, done }) => done && times(id) !== 1)).toEqual([]);
    }
    expect(done).toBeGreaterThan(10);
    expect(late).toEqual([]);
  },
  SEARCH_SECONDS * 1000 + 1_200_000,
);
