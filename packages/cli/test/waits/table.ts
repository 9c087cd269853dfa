// Every command that waits, against everything that can happen meanwhile. `cases.ts` runs a cell, and compares the exit
// code with the processes that exist. A cell that is a text cannot be run here, and the text says why.
import { until } from "../../../../test/support/until.js";
import type { Site, Spec } from "./site.js";

export const EVENTS = ["success", "failure", "repetition", "cancellation", "timeout", "restart"] as const;
export type Event = (typeof EVENTS)[number];

type Step = (site: Site) => unknown;

export interface Cell {
  readonly code: number;
  readonly says?: RegExp;
  /** Before anything is registered. */
  readonly first?: Step;
  /** Before the command. */
  readonly before?: Step;
  /** When the command waits. */
  readonly during?: Step;
  /** The command's own time limit passes, after a task has crashed. */
  readonly exhaustsPatience?: true;
}

export interface Row {
  /** The command's name, and words that tell it from its other rows. */
  readonly command: string;
  readonly variant?: string;
  readonly prepare?: Step;
  /** The flags and arguments. */
  readonly words: (site: Site) => string | Promise<string>;
  /** What was asked. It must be true at the moment of exit code 0. */
  readonly goal: (site: Site) => boolean;
  /** What follows from it without a further command. */
  readonly soon?: (site: Site) => boolean;
  /** `hold` keeps the command waiting, until `release`. By default the cluster's clock does that. */
  readonly hold?: Step;
  readonly release?: Step;
  /** By default: a new process has started. */
  readonly isWaiting?: (site: Site) => boolean | Promise<boolean>;
  readonly cells: Readonly<Record<Event, Cell | string>>;
}

const OK: Cell = { code: 0 };
const crash: Step = (site) => site.set("crash");
const stopJob: Step = (site) => site.stop();
const hasStarted = (site: Site): boolean => site.started().some(site.isNew);
const noRoom: Step = async (site) => {
  for (const { name } of site.cluster.nodes) await site.setEligible(name, false);
};
const HELD_PROCESSES = { hold: (site: Site) => site.set("hold"), release: (site: Site) => site.clear("hold") };
const isStopping = async (site: Site): Promise<boolean> =>
  (await site.allocations()).some(({ DesiredStatus }) => DesiredStatus === "stop");

/** The cause, the last output and the next command. */
const EXPLAINED = /t exited with code 3\n[^]*\| boom\n[^]*`steppe job /;
const retries: Step = (site) => (site.retries = true);

/** The cells of a command that starts copies of a service. */
const STARTS: Row["cells"] = {
  success: OK,
  failure: { code: 1, before: crash, says: EXPLAINED },
  repetition: { code: 1, before: crash },
  cancellation: { code: 1, during: stopJob },
  timeout: { code: 1, first: retries, before: crash, says: EXPLAINED },
  restart: OK,
};
const WITHOUT_DEADLINE = { ...STARTS, timeout: { ...(STARTS.timeout as Cell), exhaustsPatience: true } } as const;

const deploy =
  (spec?: Spec): Step =>
  (site) =>
    site.deploy(spec);
const deploymentID = async (site: Site): Promise<string> => (await site.deployment()).ID;
const runsTwo = (site: Site): boolean => site.runs("2", "2");

async function withCanary(site: Site): Promise<void> {
  await site.deploy({ count: 2, update: { MaxParallel: 2 } });
  await site.deploy({ count: 2, release: "2", update: { Canary: 1 } });
}

const RELEASES: Row[] = [
  {
    command: "job run",
    prepare: deploy(),
    words: (site) => site.file({ release: "2" }),
    goal: (site) => site.runs("2"),
    cells: { ...STARTS, repetition: { code: 1, before: crash, says: /has failed[^]*the same file to try again/ } },
  },
  {
    command: "job run",
    variant: "without a deployment",
    words: (site) => site.file({ update: { MaxParallel: 0 } }),
    goal: (site) => site.runs("1"),
    cells: WITHOUT_DEADLINE,
  },
  {
    command: "job run",
    variant: "of a system job",
    words: (site) => site.file({ type: "system" }),
    goal: (site) => site.runs("1", "1"),
    cells: STARTS,
  },
  {
    command: "job start",
    prepare: async (site) => {
      await site.deploy();
      await site.stop();
      await until(() => site.runs(), "the stop");
    },
    words: (site) => site.id,
    goal: (site) => site.runs("1"),
    cells: STARTS,
  },
  {
    command: "job revert",
    prepare: async (site) => {
      await site.deploy();
      await site.deploy({ release: "2" });
    },
    words: (site) => `${site.id} 0`,
    goal: (site) => site.runs("1"),
    cells: STARTS,
  },
  {
    command: "job scale",
    variant: "up",
    prepare: deploy(),
    words: (site) => `${site.id} 2`,
    goal: (site) => site.runs("1", "1"),
    cells: STARTS,
  },
  {
    command: "job eval",
    variant: "-force-reschedule",
    prepare: async (site) => {
      site.set("crash");
      await site.register({ group: { RestartPolicy: { Attempts: 0, Mode: "fail" } } });
      await until(async () => (await site.deployment())?.Status === "failed", "the failure");
      for (const file of ["crash", "crashed"] as const) site.clear(file);
    },
    words: (site) => `-force-reschedule ${site.id}`,
    goal: (site) => site.runs("1"),
    cells: { ...STARTS, timeout: "its tasks fail for good, or there would be nothing to reschedule" },
  },
  { command: "job promote", prepare: withCanary, words: (site) => site.id, goal: runsTwo, cells: STARTS },
  { command: "deployment promote", prepare: withCanary, words: deploymentID, goal: runsTwo, cells: STARTS },
  {
    command: "deployment resume",
    prepare: async (site) => {
      await site.deploy({ count: 2, update: { MaxParallel: 2 } });
      await site.register({ count: 2, release: "2" });
      await until(() => site.runs("1", "2"), "the first step");
      const DeploymentID = await deploymentID(site);
      await site.cluster.api.put(`/v1/deployment/pause/${DeploymentID}`, { DeploymentID, Pause: true });
      await site.advanceUntil(async () => (await site.deployment()).TaskGroups.g.HealthyAllocs === 1);
    },
    words: deploymentID,
    goal: runsTwo,
    cells: STARTS,
  },
  {
    command: "deployment status",
    variant: "-monitor",
    words: async (site) => {
      await site.register();
      return `-monitor ${(await until(site.deployment, "the deployment")).ID}`;
    },
    goal: (site) => site.runs("1"),
    cells: STARTS,
  },
  {
    command: "eval status",
    variant: "-monitor",
    words: async (site) => `-monitor ${await site.register()}`,
    goal: (site) => site.runs("1"),
    cells: STARTS,
  },
];

const RESTARTS = ["", "-all-tasks", "-reschedule"].map((flag): Row => ({
  command: "job restart",
  variant: flag,
  prepare: deploy({ count: 2 }),
  words: (site) => `${flag} ${site.id}`,
  goal: (site) => site.runs("1", "1") && site.processes().every(site.isNew),
  cells: flag === "-all-tasks" ? WITHOUT_DEADLINE : STARTS,
}));

/** Two copies on `node-2`, and an empty `node-1`. */
async function crowded(site: Site): Promise<void> {
  await site.setEligible("node-1", false);
  await site.deploy({ count: 2, update: { MaxParallel: 2 } });
  await site.setEligible("node-1", true);
}

const nodesOf = (site: Site): string =>
  site
    .processes()
    .map(({ node }) => node)
    .sort()
    .join();
const closeOtherNode: Step = (site) => site.setEligible("node-1", false);
const STRANDED = /has found no other node: see `steppe job why/;

const MOVES: Row[] = [
  {
    command: "node drain",
    prepare: crowded,
    words: () => "-enable -yes -deadline=5m node-2",
    goal: (site) => !nodesOf(site).includes("node-2"),
    soon: (site) => nodesOf(site) === "node-1,node-1",
    cells: {
      success: OK,
      failure: {
        code: 2,
        first: (site) => (site.group = { Count: 1 }),
        before: closeOtherNode,
        says: STRANDED,
      },
      repetition: { code: 2, first: (site) => (site.group = { Count: 1 }), before: closeOtherNode, says: STRANDED },
      cancellation: { code: 1, during: (site) => site.endDrain("node-2"), says: /was cancelled, and 1 allocation/ },
      timeout: { code: 2, before: closeOtherNode, says: STRANDED },
      restart: OK,
    },
  },
  {
    command: "job rebalance",
    prepare: crowded,
    words: (site) => `-yes ${site.id}`,
    goal: (site) => nodesOf(site) === "node-1,node-2",
    cells: { ...STARTS, repetition: OK },
  },
];

const KILLED: Cell = { code: 0, before: HELD_PROCESSES.hold };
const STOPS: Row[] = [
  ...["", "-purge"].map((flag): Row => ({
    command: "job stop",
    variant: flag,
    prepare: deploy(),
    words: (site) => `${flag} ${site.id}`,
    goal: (site) => site.runs(),
    ...HELD_PROCESSES,
    isWaiting: isStopping,
    cells: {
      success: OK,
      failure: "a task that does not exit is killed, as in the time-out",
      repetition: flag === "" ? OK : "a purged job is not found, which is an error before any wait",
      cancellation: { code: 1, during: (site) => site.register(), says: /was started again/ },
      timeout: KILLED,
      restart: OK,
    },
  })),
  {
    command: "job scale",
    variant: "down",
    prepare: deploy(),
    words: (site) => `${site.id} 0`,
    goal: (site) => site.runs(),
    ...HELD_PROCESSES,
    isWaiting: isStopping,
    cells: {
      success: OK,
      failure: "a task that does not exit is killed, as in the time-out",
      repetition: OK,
      cancellation: "an allocation that is stopping cannot be kept",
      timeout: KILLED,
      restart: OK,
    },
  },
  {
    command: "alloc stop",
    prepare: deploy(),
    words: async (site) => (await site.allocations())[0].ID,
    goal: (site) => site.processes().every(site.isNew),
    soon: (site) => site.runs("1"),
    ...HELD_PROCESSES,
    isWaiting: isStopping,
    cells: {
      success: OK,
      failure: { code: 2, before: noRoom, says: /`steppe job why/ },
      repetition: { code: 2, before: noRoom },
      cancellation: "an allocation that is stopping cannot be kept",
      timeout: KILLED,
      restart: OK,
    },
  },
];

const PARAMETERIZED: Spec = { type: "batch", job: { ParameterizedJob: {} } };
const WORK: Pick<Row, "goal" | "hold" | "release" | "cells"> = {
  goal: (site) => site.has("done"),
  ...HELD_PROCESSES,
  cells: {
    success: OK,
    failure: { code: 1, before: crash, says: EXPLAINED },
    repetition: { code: 1, before: crash, says: EXPLAINED },
    cancellation: {
      code: 1,
      during: async (site) =>
        site.cluster.api.delete(`/v1/job/${encodeURIComponent((await site.allocations())[0].JobID)}`),
    },
    timeout: {
      code: 1,
      first: (site) => (site.group = { MaxRunDuration: 60e9 }),
      before: HELD_PROCESSES.hold,
      says: /exceeded max_run_duration/,
    },
    restart: OK,
  },
};

/** These commands only promise that the work has a node. */
const PLACEMENT: Omit<Row, "command" | "words"> = {
  goal: () => true,
  soon: hasStarted,
  hold: (site) => site.pauseScheduler(true),
  release: (site) => site.pauseScheduler(false),
  isWaiting: async (site) =>
    (await site.get("/v1/evaluations?status=pending")).some(({ JobID }) => JobID.startsWith(site.id)),
  cells: {
    success: OK,
    failure: { code: 2, before: noRoom, says: /`steppe job why/ },
    repetition: { code: 2, before: noRoom },
    cancellation: "an evaluation cannot be cancelled",
    timeout: "an evaluation has no deadline",
    restart: OK,
  },
};

const BATCH: Row[] = [
  { command: "job run", variant: "-wait", words: (site) => `-wait ${site.file({ type: "batch" })}`, ...WORK },
  {
    command: "job dispatch",
    variant: "-wait",
    prepare: (site) => site.register(PARAMETERIZED),
    words: (site) => `-wait -idempotency-token=once ${site.id}`,
    ...WORK,
  },
  { command: "job run", variant: "of a batch job", words: (site) => site.file({ type: "batch" }), ...PLACEMENT },
  { command: "job dispatch", prepare: (site) => site.register(PARAMETERIZED), words: (site) => site.id, ...PLACEMENT },
  {
    command: "job periodic force",
    prepare: (site) => site.register({ type: "batch", job: { Periodic: { Spec: "0 0 29 2 *" } } }),
    words: (site) => site.id,
    ...PLACEMENT,
    cells: { ...PLACEMENT.cells, repetition: "each call launches another run" },
  },
];

const ENDED = "it returns as soon as the servers have accepted it";
const DEPLOYMENT_FAIL: Row = {
  command: "deployment fail",
  prepare: withCanary,
  words: deploymentID,
  goal: (site) => site.processes().filter(({ release }) => release === "1").length === 2,
  cells: {
    success: OK,
    failure: "a failed deployment is what it asks for",
    repetition: "a deployment that has ended is refused, which is an error before any wait",
    cancellation: ENDED,
    timeout: ENDED,
    restart: ENDED,
  },
};

export const ROWS: readonly Row[] = [...RELEASES, ...RESTARTS, ...MOVES, ...STOPS, ...BATCH, DEPLOYMENT_FAIL];

/** The commands that wait, but cannot run in the test's process: the reason, and the test that has them. */
export const ELSEWHERE: Readonly<Record<string, readonly [reason: string, test: string]>> = {
  "deployment unblock": ["it needs a deployment in several regions", "packages/cli/test/flags/jobs.ts"],
  "backup now": ["it needs root and restic", "test/release/backup/faults.test.ts"],
  "backup restore": ["it needs root and restic", "test/release/backup/faults.test.ts"],
  "volume move": ["it needs root and restic", "test/release/backup/faults.test.ts"],
  "backup restore-cluster": ["it needs two clusters of machines", "test/release/backup/drill.test.ts"],
  "backup verify": ["it needs root and restic", "packages/cli/test/backup.system.test.ts"],
  "backup check": ["it needs root and restic", "packages/cli/test/backup.system.test.ts"],
  "compose up": ["it needs Docker", "test/release/compose/daily-commands.test.ts"],
  "compose run": ["it needs Docker", "test/release/compose/daily-commands.test.ts"],
  "compose restart": ["it needs Docker", "test/release/compose/daily-commands.test.ts"],
  "compose down": ["it needs Docker", "test/release/compose/daily-commands.test.ts"],
  "compose rollback": ["it needs Docker", "test/release/compose/daily-commands.test.ts"],
  "setup ingress": ["it needs a container engine", "test/system/https/https.test.ts"],
  "job domains": ["it needs a certificate authority", "test/system/https/https.test.ts"],
  "cluster federate": ["it needs two secured clusters", "test/release/regions/federation.test.ts"],
  "cluster init": ["it needs a machine with systemd", "test/release/machines/joining.test.ts"],
  "cluster join": ["it needs a machine with systemd", "test/release/machines/joining.test.ts"],
};
