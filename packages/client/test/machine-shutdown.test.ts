// The runners are stand-ins on a manual clock. `shutdown.cluster.test.ts` has real ones.
import { expect, test } from "@jest/globals";
import type { LastCopy } from "@steppe/structs";

import { ManualClock } from "../../shared/test/manual-clock.js";
import { interruptAllocations } from "../src/node/machine-shutdown.js";
import type { AllocationRunner } from "../src/runners/allocation-runner.js";
import { allocation, mockTask, recordingLogger } from "./fixtures.js";

interface Group {
  /** Each is a group of the same job, or `job/`. */
  readonly needs?: string[];
  readonly job?: string;
  readonly type?: string;
  readonly isElsewhere?: boolean;
  readonly delay?: number;
  readonly killTimeout?: number;
  /** The seconds from its signal to its exit. */
  readonly exitsAfter?: number;
}

/** What the leader responds at this second: whether each last copy awaits a replacement. Undefined for no response. */
type Leader = (second: number) => Record<string, boolean> | undefined;

function groupOf([Name, { needs = [], job = "web", delay = 0, killTimeout = 5 }]: [string, Group]) {
  const DependsOn = needs.map((name) => ({
    Namespace: "default",
    Condition: "started",
    ...(name.endsWith("/") ? { Job: name.slice(0, -1), Group: "" } : { Job: job, Group: name }),
  }));
  return { Name, DependsOn, ShutdownDelay: delay * 1e9, Tasks: [mockTask({}, { KillTimeout: killTimeout * 1e9 })] };
}

/** Returns the second at which each group was withdrawn, and that of its signal. */
async function shutDown(groups: Record<string, Group>, leader: Leader = () => ({})) {
  const [clock, { logger, lines }] = [new ManualClock(), recordingLogger()];
  const startedMs = clock.monotonicMs();
  const elapsedMs = (): number => clock.monotonicMs() - startedMs;
  const times: Record<string, number[]> = {};
  const all = Object.entries(groups);
  const runnerOf = ([id, { job = "web", type = "service", delay = 0, exitsAfter = 2 }]: [string, Group]) => {
    const TaskGroups = all.filter(([, other]) => (other.job ?? "web") === job).map(groupOf);
    const note = (): void => void (times[id] ??= []).push(Math.round(elapsedMs() / 1000));
    const task = { running: true, skipShutdownDelay: () => (delay = 0) };
    const signal = (): void => {
      note();
      clock.after(exitsAfter * 1000, () => (task.running = false));
    };
    return {
      id,
      allocation: allocation([], { JobID: job, TaskGroup: id, type, job: { ID: job, TaskGroups } as never }),
      group: TaskGroups.find(({ Name }) => Name === id),
      tasks: new Map([["t", task]]),
      halt: note,
      stopForShutdown: () => clock.after(delay * 1000, signal),
    } as unknown as AllocationRunner;
  };
  const registration = { lastCopies: undefined as Map<string, LastCopy> | undefined, unansweredMs: 0 };
  const beat = (): void => {
    const copies = leader(elapsedMs() / 1000);
    registration.unansweredMs = copies ? 0 : registration.unansweredMs + 100;
    const rows = Object.entries(copies ?? {}).map(([ID, AwaitsReplacement]) => ({ ID, AwaitsReplacement }));
    if (copies) registration.lastCopies = new Map(rows.map((row) => [row.ID, row]));
  };
  clock.every(100, beat);
  let isDone = false;
  const runners = all.filter(([, { isElsewhere }]) => !isElsewhere).map(runnerOf);
  const options = { registration, reported: () => Promise.resolve(), clock, logger };
  const done = interruptAllocations(runners, options).then(() => (isDone = true));
  while (!isDone) await clock.pass(1000);
  await done;
  return { times, lines };
}

test("dependents exit before what they need is withdrawn, and others stop at once", async () => {
  const { times } = await shutDown({ db: {}, api: { needs: ["db"] }, site: { needs: ["api"] }, other: {} });
  expect(times).toEqual({ site: [0, 1], other: [0, 1], api: [3, 4], db: [6, 7] });
});

test.each<[string, Record<string, Group>]>([
  ["through another node", { db: {}, api: { needs: ["db"], isElsewhere: true }, site: { needs: ["api"] } }],
  ["on another job", { db: { job: "data" }, site: { needs: ["data/"] } }],
  ["of batch work", { db: { job: "data" }, site: { needs: ["data/"], type: "batch" } }],
  ["of a system job", { db: { job: "data" }, site: { needs: ["data/"], type: "system" } }],
])("a dependency %s counts", async (_, groups) => {
  expect((await shutDown(groups)).times).toEqual({ site: [0, 1], db: [3, 4] });
});

test("groups that need each other stop together", async () => {
  expect((await shutDown({ a: { needs: ["b"] }, b: { needs: ["a"] } })).times).toEqual({ a: [0, 1], b: [0, 1] });
});

test.each([
  [5, 180],
  [200, 94],
  [3600, 30],
])("a database with a kill_timeout of %i s waits %i s for a site that hangs", async (killTimeout, second) => {
  const { times } = await shutDown({ db: { killTimeout }, site: { needs: ["db"], exitsAfter: 250 } });
  expect(times["db"]).toEqual([second, second + 1]);
});

test("a last copy that stays gets calls until its signal", async () => {
  const groups = { site: { delay: 5, needs: ["db"] }, db: { delay: 2 } };
  expect((await shutDown(groups, () => ({ site: false, db: false }))).times).toEqual({ site: [5, 5], db: [7, 7] });
});

test("a last copy serves until its replacement does, and so do the other last copies and the ingress", async () => {
  const groups = { site: { delay: 5 }, db: {}, other: {}, ingress: { job: "ingress", type: "system" } };
  const { times } = await shutDown(groups, (second) => ({ db: false, ...(second < 20 && { site: true }) }));
  expect(times).toEqual({ other: [0, 1], db: [20, 20], site: [20, 26], ingress: [28, 29] });
});

test("a last copy waits a minute at most", async () => {
  const { times, lines } = await shutDown({ site: { delay: 5 } }, () => ({ site: true }));
  expect([times, lines]).toEqual([{ site: [60, 60] }, [expect.stringContaining("no replacement serves in time")]]);
});

test.each<[string, Leader, number]>([
  ["an election", (second) => (second > 10 && second < 13 ? undefined : { site: second < 20 }), 20],
  ["the loss of the leader", (second) => (second > 10 ? undefined : { site: true }), 15],
  ["no leader", () => undefined, 5],
])("with %s, the wait ends at the right time", async (_, leader, second) => {
  const { times } = await shutDown({ site: { needs: ["db"] }, db: {} }, leader);
  expect([times["site"], times["db"]?.[0]]).toEqual([[second, second], second + 2]);
});
