// Settings that a seed can add to any service or system job.
import { checksumOf } from "./choices.js";
import type { Release, SimulatedJob } from "./jobs.js";

const SLOW_STOP_MS = 6000;

interface Task {
  readonly Env: object;
  readonly Config: object;
}

interface Group {
  readonly Name: string;
  readonly Tasks: readonly Task[];
  readonly Update: object;
  readonly Migrate?: object;
}

export function withGroups(
  job: SimulatedJob,
  summary: string,
  change: (group: Group, release: Release) => object,
): SimulatedJob {
  if (job.type.endsWith("batch")) return job;
  const specification = (release: Release): object => {
    const own = job.specification(release) as { TaskGroups: Group[] };
    return { ...own, TaskGroups: own.TaskGroups.map((group) => ({ ...group, ...change(group, release) })) };
  };
  return { ...job, summary: `${job.summary}, ${summary}`, specification };
}

/** The same job with tasks that are slow to exit. */
export const withSlowStop = (job: SimulatedJob): SimulatedJob =>
  withGroups(job, `${SLOW_STOP_MS / 1000} s to stop`, ({ Tasks, Update, Migrate }) => ({
    Tasks: Tasks.map((task) => ({ ...task, KillTimeout: 10e9, Env: { ...task.Env, STOP_MS: String(SLOW_STOP_MS) } })),
    ShutdownDelay: 0.5e9,
    Update: { ...Update, HealthyDeadline: 16e9, ProgressDeadline: 22e9 },
    Migrate: Migrate && { ...Migrate, HealthyDeadline: 16e9 },
  }));

/** As on a busy container engine, a crash is reported after `min_healthy_time`, and before the next check. */
export const withLateExits = (job: SimulatedJob): SimulatedJob =>
  withGroups(job, "exits are reported late", ({ Tasks, Update, Migrate }) => ({
    Tasks: Tasks.map((task) => ({ ...task, Env: { ...task.Env, WARM_UP_MS: "0", EXIT_REPORT_MS: "500" } })),
    Update: { ...Update, MinHealthyTime: 0.5e9 },
    Migrate: Migrate && { ...Migrate, MinHealthyTime: 0.5e9 },
  }));

const lifecycleTask = (Name: string, Hook: string, runMs: number): object => ({
  Name,
  Driver: "raw_exec",
  Config: { command: Name },
  Lifecycle: { Hook, Sidecar: runMs === 0 },
  Env: { RUN_MS: String(runMs), STOP_MS: "10" },
  LogConfig: { Disabled: true },
  Resources: { CPU: 10, MemoryMB: 10 },
});

export const withLifecycle = (job: SimulatedJob): SimulatedJob =>
  // The quota of a namespace has room for the main tasks only.
  job.namespace !== "default"
    ? job
    : withGroups(job, "prestart, sidecar and poststop tasks", ({ Tasks }) => ({
        Tasks: [
          ...Tasks.map((main) => ({ ...main, Env: { ...main.Env, HAS_LIFECYCLE: "1" } })),
          lifecycleTask("init", "prestart", 300),
          lifecycleTask("proxy", "prestart", 0),
          lifecycleTask("cleanup", "poststop", 300),
        ],
      }));

export const withPriority = (job: SimulatedJob, Priority: number): SimulatedJob => ({
  ...job,
  summary: job.type.endsWith("batch") ? job.summary : `${job.summary}, priority = ${Priority}`,
  specification: (release) => ({ ...(!job.type.endsWith("batch") && { Priority }), ...job.specification(release) }),
});

export function withScalingLimits(job: SimulatedJob, countMin: number): SimulatedJob {
  if (job.type !== "service") return job;
  const Scaling = { Min: countMin, Max: job.countMax };
  return withGroups({ ...job, countMin }, `scaling from ${countMin} to ${job.countMax}`, () => ({ Scaling }));
}

/** Shorter than the outage at the end of a run. */
export const withShortLostAfter = (job: SimulatedJob): SimulatedJob =>
  withGroups(
    { ...job, summary: job.summary.replace(/, lost_after = 15s(, replace = false)?/, "") },
    "lost_after = 4s",
    () => ({
      Disconnect: { LostAfter: 4e9 },
    }),
  );

/** For a service, or batch work that is not launched. Such a group cannot also have `lost_after`. */
export function withStopOnClient(job: SimulatedJob, seconds: number): SimulatedJob {
  if (job.type.startsWith("sys") || job.launches) return job;
  const Disconnect = { StopOnClientAfter: seconds * 1e9 };
  const specification = (release: Release): object => {
    const own = job.specification(release) as { TaskGroups: Group[] };
    return { ...own, TaskGroups: own.TaskGroups.map((group) => ({ ...group, Disconnect })) };
  };
  const summary = job.summary.replace(/, lost_after = \d+s(, replace = false)?/, "");
  return { ...job, summary: `${summary}, stop_on_client_after = ${seconds}s`, specification };
}

/** Two of three releases rename the groups, also back to a name that they have had. */
export const withRenames = (job: SimulatedJob): SimulatedJob =>
  withGroups(job, "renamed groups", ({ Name }, { name }) => ({
    Name: Name + ["", "_b", "_c"][checksumOf(name) % 3],
  }));
