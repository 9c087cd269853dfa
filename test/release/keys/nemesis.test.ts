import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";

import { Arena, FAULTS, SERVERS } from "../../support/nemesis/faults.js";
import { KeyClients } from "../../support/nemesis/keys.js";
import { checkLocks, LockClients } from "../../support/nemesis/locks.js";
import { checkHistory } from "../../support/nemesis/register.js";
import { until } from "../../support/until.js";
import { SEED } from "../../support/search.js";

/** How long a fault lasts, longer than an election takes. */
const FAULT_MS = 2_500;
/** One of each kind: the process is gone, stands still, or is not reached. */
const STRUCK = [
  "kill -9 of the leader",
  "the leader stands still and wakes up later (SIGSTOP, SIGCONT)",
  "the leader is cut off",
];
const LOCKS = ["lock-a", "lock-b", "lock-c", "lock-d"];

const faultSource = seededRandom(SEED);
/** The clients draw as often as the machine lets them. With a source of their own, the seed alone decides the faults. */
const clientSource = seededRandom(SEED + 1);
const random = (): number => clientSource.next();

let arena: Arena;
let keys: KeyClients;
let locks: LockClients[];

beforeAll(async () => {
  arena = await Arena.open(() => faultSource.next());
  const { cluster } = arena;
  keys = new KeyClients({ cluster, servers: SERVERS, keys: ["r0", "r1"], count: 4, random });
  locks = LOCKS.map((key) => new LockClients({ cluster, servers: SERVERS, key, count: 2, random }));
});

afterAll(async () => {
  await Promise.all([keys, ...locks].map((clients) => clients.stop()));
  await arena.close();
});

const takes = (): number => locks.reduce((sum, { held }) => sum + held.length, 0);

function progress(what: string): Promise<unknown> {
  const before = { writes: keys.writes, takes: takes() };
  return until(
    () => Promise.resolve(keys.writes >= before.writes + 5 && takes() > before.takes),
    `writes, and a lock that is taken, ${what}`,
  );
}

test.each(STRUCK)("keys and locks go on: %s", async (name) => {
  const fault = FAULTS.find((one) => one.name === name);
  if (fault === undefined) throw new Error(`no fault is called ${name}`);
  await arena.leader();
  await progress(`before ${name}`);
  const undo = await fault.strike(arena);
  await new Promise((resolve) => setTimeout(resolve, FAULT_MS));
  await undo();
  await arena.leader();
  await progress(`after ${name}`);
});

test("compare-and-sets are linearizable, and no two clients hold a lock at once", async () => {
  await Promise.all([keys, ...locks].map((clients) => clients.stop()));
  const { linearized, unknown } = checkHistory(keys.history);
  const taken = locks.map(({ held }) => checkLocks(held));
  const abandoned = locks.reduce((sum, clients) => sum + clients.abandoned, 0);
  process.stdout.write(
    `nemesis: ${linearized} reads and compare-and-sets of keys are linearizable (${keys.writes} done, ${unknown} without an answer); locks were taken ${taken.join(", ")} times, ${abandoned} sessions left to end by themselves\n`,
  );
  expect(keys.writes).toBeGreaterThan(20);
  expect(takes()).toBeGreaterThan(STRUCK.length * 2);
});
