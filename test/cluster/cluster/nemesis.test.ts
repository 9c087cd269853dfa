import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { Clients } from "../../support/nemesis/clients.js";
import { Arena, type Fault, FAULTS, SERVERS } from "../../support/nemesis/faults.js";
import { checkHistory } from "../../support/nemesis/register.js";
import { until } from "../../support/until.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { IS_SOAK, SEARCH_SECONDS, SEED } from "../../support/search.js";

/** How long a fault lasts, longer than an election takes. */
const FAULT_MS = 3_000;
/** How many writes must succeed after a fault (and during it, where a majority is left) before the test goes on. */
const PROGRESS_WRITES = 5;
const REGISTERS = ["r0", "r1", "r2", "r3"];

const faultSource = seededRandom(SEED);
const random = (): number => faultSource.next();
/** The clients draw as often as the machine lets them. With a source of their own, the seed alone decides the faults. */
const clientSource = seededRandom(SEED + 1);

let arena: Arena;
let clients: Clients;
/** A fault that the cluster did not survive: the others would only wait in vain, one after the other. */
let fatal: string | undefined;
let beganMs: number;
/** How many faults the cluster has gone on after. */
let rounds = 0;

beforeAll(async () => {
  arena = await Arena.open(random);
  beganMs = performance.now();
  clients = new Clients({
    cluster: arena.cluster,
    servers: SERVERS,
    registers: REGISTERS,
    count: 9,
    incarnation: (server) => arena.cluster.startsOf(server),
    random: () => clientSource.next(),
    pauseMs: 25,
    patienceMs: 4_000,
  });
});

afterAll(async () => {
  await clients.stop();
  await arena.close();
});

function progress(what: string): Promise<unknown> {
  const before = clients.writes;
  return until(() => Promise.resolve(clients.writes >= before + PROGRESS_WRITES), `writes ${what}`);
}

async function suffer(fault: Fault): Promise<void> {
  if (fatal !== undefined) throw new Error(`not tried, after this one failed: ${fatal}`);
  fatal = fault.name;
  try {
    await arena.leader();
    const undo = await fault.strike(arena);
    await new Promise((resolve) => setTimeout(resolve, FAULT_MS));
    if (fault.available) await progress(`while ${fault.name}`);
    await undo();
    await arena.leader();
    await progress(`after ${fault.name}`);
  } catch (error) {
    process.stdout.write(`${await evidence()}\n`);
    throw error;
  }
  fatal = undefined;
  rounds++;
}

/** What is to be known of a cluster that does not go on. */
async function evidence(): Promise<string> {
  const servers = SERVERS.map(async (name) => {
    const asked = ["/v1/status/leader", "/v1/agent/self", "/v1/operator/raft/configuration?stale"].map(async (path) => {
      const text = (await arena.cluster.request(name, path, { timeoutMs: 3_000 })).text;
      return path.endsWith("self") ? JSON.stringify((JSON.parse(text) as { stats: unknown }).stats) : text;
    });
    const said = (await Promise.allSettled(asked)).map((answer) =>
      answer.status === "fulfilled" ? answer.value : String(answer.reason),
    );
    return [`== ${name}`, ...said, ...arena.cluster.log(name).split("\n").slice(-40)].join("\n");
  });
  const refusals = [...clients.refusals].map(([text, count]) => `${count} x ${text}`).join("\n");
  return [`seed ${SEED}`, refusals, ...(await Promise.all(servers))].join("\n");
}

for (const fault of FAULTS) {
  unlessMissing(fault.missing).test(`goes on: ${fault.name}`, () => suffer(fault));
}

if (IS_SOAK)
  test(
    `goes on under random faults until ${SEARCH_SECONDS} s are over (seed ${SEED})`,
    async () => {
      const possible = FAULTS.filter((fault) => fault.missing === undefined);
      while (performance.now() < beganMs + SEARCH_SECONDS * 1000)
        await suffer(possible[Math.floor(random() * possible.length)] as Fault);
    },
    SEARCH_SECONDS * 1000 + 1_200_000,
  );

test("what the clients saw is linearizable, and their stale reads are explained", async () => {
  if (fatal !== undefined) throw new Error(`nothing to look at after this failed: ${fatal}`);
  await clients.stop();
  await until(async () => {
    await clients.readAll();
    return true;
  }, "consistent reads through every server");
  const { linearized, stale, unknown } = checkHistory(clients.history);
  const refusals = [...clients.refusals].map(([text, count]) => `${count} x ${text}`).join("; ");
  process.stdout.write(
    `nemesis (seed ${SEED}): ${rounds} rounds of faults; ${linearized} reads and compare-and-sets of ${REGISTERS.length} registers are linearizable (${clients.writes} done, ${unknown} without an answer), ${stale} stale reads explained; refused: ${refusals}\n`,
  );
  expect(clients.writes).toBeGreaterThan(FAULTS.length * PROGRESS_WRITES);
  expect(stale).toBeGreaterThan(FAULTS.length);
  interface StateHash {
    readonly Index: number;
    readonly Hash: string;
  }
  await until(async () => {
    const states = await Promise.all(SERVERS.map((name) => arena.cluster.json<StateHash>(name, "/v1/status/state")));
    return states.every(({ Index, Hash }) => Index === states[0]?.Index && Hash === states[0].Hash);
  }, "equal states on all servers").catch(async (error: unknown) => {
    process.stdout.write(`${await evidence()}\n`);
    throw error;
  });
});
