import type { Random } from "@steppe/shared";
import { INGRESS_JOB } from "@steppe/structs";

import { COMMENT, CPU_MHZ, MEMORY_MB, QUOTA } from "../model/job-file.js";
import { CONFIG_FILE, MAIN_TASK } from "../nodes/application.js";
import { HOST_VOLUME } from "../nodes/node-row.js";
import { chance, oneOf } from "./choices.js";

const SECOND = 1e9;
export const DISK = "data";
export const MAIN_GROUP = "app";

/** What differs between two versions of a job. */
export interface Release {
  readonly name: string;
  readonly bug?: "crash" | "unhealthy" | undefined;
  /** Another tag of its service is an update in place. */
  readonly tag?: string;
  readonly count?: number;
  /** Each of these replaces the tasks as another name does. The comment is for the template. */
  readonly comment?: string;
  readonly memoryMB?: number;
  readonly argument?: string;
  readonly cpuMHz?: number;
}

/** A job of this run. Its settings stay the same in all versions. */
export interface SimulatedJob {
  readonly id: string;
  readonly namespace: string;
  readonly type: "service" | "system" | "batch" | "sysbatch";
  readonly count: number;
  /** The highest count that its team asks for. */
  readonly countMax: number;
  /** The `min` of its `scaling` block, if it has one. The `max` is `countMax`. */
  readonly countMin?: number;
  /** Whether a release of this batch job can crash. */
  readonly mayCrash?: boolean;
  readonly hasTemplate?: boolean;
  readonly hasStoredImages?: boolean;
  readonly launches?: "dispatch" | "periodic";
  /** The job that must be complete first. */
  readonly needs?: SimulatedJob;
  /** Its settings, as a job file has them. */
  readonly summary: string;
  specification(release: Release): object;
}

interface Parts {
  readonly job?: object;
  readonly group?: object;
  readonly task?: object;
  readonly resources?: object;
  readonly env?: Readonly<Record<string, string>>;
}

const HEALTH = { MinHealthyTime: SECOND, HealthyDeadline: 8 * SECOND };
const RESTART = { Attempts: 1, Delay: SECOND, Interval: 30 * SECOND, Mode: "fail" };
const RESCHEDULE = { Unlimited: true, Delay: 5 * SECOND, DelayFunction: "constant" };
/** No run is as long as the interval. */
const LIMITED_RESCHEDULE = { ...RESCHEDULE, Unlimited: false, Attempts: 1, Interval: 3600 * SECOND };

function specificationOf(job: Omit<SimulatedJob, "specification">, release: Release, parts: Parts): object {
  const { id, type } = job;
  const isBatch = type.endsWith("batch");
  const check = { Name: "ready", Type: "script", Command: "check", Interval: SECOND, Timeout: SECOND };
  const comment = release.comment === undefined ? "" : COMMENT + release.comment;
  const template = {
    EmbeddedTmpl: `{{ with nomadVar "nomad/jobs/${id}" }}{{ (.config.Value | parseJSON).value }}{{ end }}${comment}`,
    DestPath: CONFIG_FILE,
    ChangeMode: "rolling",
  };
  const task = {
    Name: MAIN_TASK,
    Driver: "raw_exec",
    Config: { command: "application", ...(release.argument !== undefined && { args: [release.argument] }) },
    Env: { RELEASE: release.name, BUG: release.bug ?? "", ...(!isBatch && { SERVICE: id }), ...parts.env },
    // A template needs a directory, and then the agent would look for log files in it.
    LogConfig: { Disabled: job.hasTemplate === true },
    Resources: { CPU: release.cpuMHz ?? CPU_MHZ, MemoryMB: release.memoryMB ?? MEMORY_MB, ...parts.resources },
    Services: isBatch ? null : [{ Name: id, Tags: [release.tag ?? "a"], Checks: [check] }],
    Templates: job.hasTemplate ? [template] : null,
    ...parts.task,
  };
  const group = {
    Name: MAIN_GROUP,
    Count: release.count ?? job.count,
    RestartPolicy: RESTART,
    ...(!type.startsWith("sys") && { ReschedulePolicy: RESCHEDULE }),
    Tasks: [task],
    ...parts.group,
  };
  return { ID: id, Namespace: job.namespace, Type: type, Datacenters: ["*"], TaskGroups: [group], ...parts.job };
}

function define(given: Partial<SimulatedJob> & Pick<SimulatedJob, "id" | "summary">, parts: Parts): SimulatedJob {
  const job = { namespace: "default", type: "service" as const, count: 1, countMax: 1, ...given };
  return { ...job, specification: (release) => specificationOf(job, release, parts) };
}

/** The same job, and the one that it needs, with `mode = "cluster"`. */
export function inClusterNetwork(job: SimulatedJob): SimulatedJob {
  const specification = (release: Release): object => {
    const { TaskGroups, ...rest } = job.specification(release) as { TaskGroups: { Networks?: object[] }[] };
    const groups = TaskGroups.map((group) => ({ ...group, Networks: [{ ...group.Networks?.[0], Mode: "cluster" }] }));
    return { ...rest, TaskGroups: groups };
  };
  const needs = job.needs && { needs: inClusterNetwork(job.needs) };
  return { ...job, ...needs, summary: `${job.summary}, mode = "cluster"`, specification };
}

/** The same job with another group like its first, whose service has a name of its own. */
function withSecondGroup(job: SimulatedJob): SimulatedJob {
  const specification = (release: Release): object => {
    const own = job.specification(release) as { TaskGroups: { Tasks: { Services: object[] }[] }[] };
    const others = own.TaskGroups.map((group) => ({
      ...group,
      Name: "back",
      Tasks: group.Tasks.map((task) => ({ ...task, Services: [{ ...task.Services[0], Name: `${job.id}-back` }] })),
    }));
    return { ...own, TaskGroups: [...own.TaskGroups, ...others] };
  };
  return { ...job, summary: `${job.summary}, two groups`, specification };
}

interface ServiceShape extends Partial<SimulatedJob> {
  readonly id: string;
  readonly startFirst?: boolean;
  /** The share of the seeds in which it has a canary. */
  readonly canaryShare?: number;
}

/** A service with random settings for updates, drains and disconnects. */
function service(random: Random, shape: ServiceShape, parts: Parts = {}): SimulatedJob {
  const [update, migrate] = [oneOf(random, 1, 1, 2), oneOf(random, 1, 1, 2)];
  const canary = chance(random, shape.canaryShare ?? 0) ? (shape.count === 4 ? 2 : 1) : 0;
  const [autoPromote, autoRevert] = [chance(random, 0.3) && canary > 0, chance(random, 0.4)];
  const startFirst = chance(random, 0.4) ? shape.startFirst !== false : shape.startFirst === true;
  const survivesDisconnect = chance(random, 0.25);
  const env = { WARM_UP_MS: oneOf(random, "100", "1500"), STOP_MS: oneOf(random, "10", "10", "2000") };
  const Replace = chance(random, 0.6);
  const settings = [
    `update.max_parallel = ${update}`,
    `migrate.max_parallel = ${migrate}`,
    canary > 0 && `canary = ${canary}`,
    autoPromote && "auto_promote",
    autoRevert && "auto_revert",
    startFirst && "start_first",
    survivesDisconnect && "lost_after = 15s",
    survivesDisconnect && !Replace && "replace = false",
    shape.hasTemplate && 'change_mode = "rolling"',
    shape.summary,
  ];
  const group = {
    Update: {
      ...HEALTH,
      MaxParallel: update,
      ProgressDeadline: 15 * SECOND,
      Canary: canary,
      AutoPromote: autoPromote,
      AutoRevert: autoRevert,
    },
    Migrate: { ...HEALTH, MaxParallel: migrate, ...(startFirst && { StartFirst: true }) },
    ...(survivesDisconnect && { Disconnect: { LostAfter: 15 * SECOND, Replace } }),
    ...parts.group,
  };
  return define({ ...shape, summary: settings.filter(Boolean).join(", ") }, { ...parts, group, env });
}

const batch = (given: Partial<SimulatedJob> & { id: string; summary: string }, runMs: number | string, job = {}) =>
  define({ ...given, type: "batch" }, { job, env: { RUN_MS: String(runMs), STOP_MS: "10" } });

const STATIC_PORT = { Networks: [{ ReservedPorts: [{ Label: "http", Value: 80 }] }] };
const NEEDS_LICENCE = { Constraints: [{ LTarget: "${meta.unique.licence}", Operand: "is_set" }] };
const WITH_SLOT = { Custom: [{ Name: "slot", Count: 1 }] };
const mounting = (request: object): Parts => ({
  group: { Volumes: { data: { Name: "data", ...request } } },
  task: { VolumeMounts: "Sticky" in request ? null : [{ Volume: "data", Destination: "/data" }] },
});
const SINGLE_WRITER = { AccessMode: "single-node-writer", AttachmentMode: "file-system" };

/** As in the real job, so a dead node that ran a proxy stays `disconnected` to the end of the run. */
const PROXY_GROUP = { RestartPolicy: { ...RESTART, Mode: "delay" }, Disconnect: { LostAfter: 7 * 24 * 3600 * SECOND } };

/** As in the real job, so no service preempts a proxy. */
const PROXY_JOB = { Priority: 90 };

/** Stands in for Caddy. The servers know the job by its name, and the authority does not call it. */
export const INGRESS = define(
  { id: INGRESS_JOB.ID, namespace: INGRESS_JOB.Namespace, type: "system", summary: "the proxies" },
  { job: PROXY_JOB, group: { ...PROXY_GROUP, Update: { ...HEALTH, MaxParallel: 1, ProgressDeadline: 15 * SECOND } } },
);

/** It has no deployment, whose evaluations would hide one that is missing. */
export const INGRESS_WITHOUT_UPDATE = define(INGRESS, { job: PROXY_JOB, group: PROXY_GROUP });

/** The kinds of jobs. Each run has a few of them. */
export const JOB_KINDS: Readonly<Record<string, (random: Random) => SimulatedJob>> = {
  web: (random) =>
    service(
      random,
      { id: "web", count: oneOf(random, 3, 4), countMax: 5, hasTemplate: true, canaryShare: 0.4 },
      { resources: WITH_SLOT },
    ),
  edge: (random) =>
    service(random, { id: "edge", countMax: 2, startFirst: true, summary: "a static port" }, { group: STATIC_PORT }),
  db: (random) =>
    service(
      random,
      { id: "db", startFirst: false, summary: "a CSI volume" },
      mounting({ Type: "csi", Source: DISK, ...SINGLE_WRITER }),
    ),
  cache: (random) =>
    service(
      random,
      { id: "cache", startFirst: false, summary: "a sticky host volume" },
      mounting({ Type: "host", Source: HOST_VOLUME, Sticky: true, ...SINGLE_WRITER }),
    ),
  billing: (random) =>
    service(random, {
      id: "billing",
      namespace: QUOTA.namespace,
      count: QUOTA.copies,
      countMax: QUOTA.copies + 1,
      startFirst: true,
      summary: "a quota that is used up",
    }),
  licensed: (random) =>
    service(
      random,
      { id: "licensed", countMax: 2, canaryShare: 0.6, summary: "a constraint on meta.unique.licence" },
      { job: NEEDS_LICENCE },
    ),
  api: (random) => {
    // Its two copies finish a second apart.
    const needs = batch({ id: "api-migration", count: 2, summary: "batch" }, "${NOMAD_ALLOC_INDEX}900");
    return service(
      random,
      { id: "api", count: 2, countMax: 3, needs, canaryShare: 0.3, summary: "depends_on api-migration" },
      { job: { DependsOn: [{ Job: needs.id, Condition: "complete" }] }, resources: WITH_SLOT },
    );
  },
  store: (random) => {
    const [count, Migrate] = [oneOf(random, 1, 1, 2), chance(random, 0.5)];
    const job = chance(random, 0.4) ? NEEDS_LICENCE : undefined;
    const summary = `ephemeral_disk { sticky${Migrate ? ", migrate" : ""} }${job ? ", needs a licence" : ""}`;
    const shape = { id: "store", count, countMax: 2, startFirst: false, canaryShare: 0.3, summary };
    return service(random, shape, { job: { ...job }, group: { EphemeralDisk: { Sticky: true, Migrate } } });
  },
  shop: (random) => withSecondGroup(service(random, { id: "shop", count: 2, countMax: 3, canaryShare: 0.5 })),
  shipper: (random) => {
    const Canary = oneOf(random, 0, 30);
    const summary = `system, max_parallel = 1, canary = ${Canary}, change_mode = "rolling"`;
    const Update = { ...HEALTH, MaxParallel: 1, Canary, ProgressDeadline: 15 * SECOND };
    return define(
      { id: "shipper", type: "system", hasTemplate: true, summary },
      { group: { Update }, env: { WARM_UP_MS: "300" } },
    );
  },
  sweep: () =>
    define({ id: "sweep", type: "sysbatch", summary: "sysbatch" }, { env: { RUN_MS: "1500", STOP_MS: "10" } }),
  rush: () =>
    define(
      { id: "rush", type: "batch", count: 3, summary: "batch, priority = 90, twice the memory" },
      {
        job: { Priority: 90 },
        resources: { MemoryMB: 2 * MEMORY_MB },
        env: { RUN_MS: "2000", STOP_MS: "10" },
      },
    ),
  import: (random) => {
    const [restarts, Attempts] = [oneOf(random, 0, 1, 2), oneOf(random, 0, 1, 2, 3, 4, 4)];
    const DelayFunction = oneOf(random, "constant", "exponential", "fibonacci");
    const summary = `batch, ${restarts} restarts, ${Attempts} reschedules, ${DelayFunction}`;
    const ReschedulePolicy = { ...LIMITED_RESCHEDULE, Attempts, DelayFunction, MaxDelay: 12 * SECOND };
    return define(
      { id: "import", type: "batch", count: 2, mayCrash: true, summary },
      {
        group: { RestartPolicy: { ...RESTART, Attempts: restarts }, ReschedulePolicy },
        env: { RUN_MS: "9000", STOP_MS: "10" },
      },
    );
  },
  worker: () =>
    define(
      { id: "worker", type: "batch", launches: "dispatch", summary: "parameterized, max_running = 2" },
      {
        job: { ParameterizedJob: { MaxRunning: 2, MetaOptional: ["bug"] }, Meta: { limit: "2", bug: "none" } },
        // A run that crashes must end, or it would hold its place in the queue for ever.
        group: { ReschedulePolicy: LIMITED_RESCHEDULE },
        env: { RUN_MS: "2500", STOP_MS: "10", BUG: "${NOMAD_META_bug}" },
      },
    ),
  report: (random) =>
    batch(
      { id: "report", launches: "periodic", summary: "every 10 s, prohibit_overlap" },
      oneOf(random, 1000, 12_000),
      {
        Periodic: { Enabled: true, SpecType: "cron", Spec: "*/10 * * * * * *", ProhibitOverlap: true },
      },
    ),
};
