// The first column of the table: the kinds of jobs.

const SECOND = 1e9;
const HOUR = 3600 * SECOND;

export interface JobKind {
  readonly type: "service" | "batch" | "system" | "sysbatch";
  /** The job only launches children. The table then follows its one child. */
  readonly launch?: "periodic" | "dispatch";
  readonly reschedule?: object;
  readonly update?: object;
  /** Merged into the `disconnect` block, if the event gives the job one. */
  readonly disconnect?: object;
  /** Fields that Nomad does not have. */
  readonly extensions?: { readonly job?: object; readonly group?: object; readonly task?: object };
}

const RESCHEDULE = { Attempts: 5, Interval: HOUR, Unlimited: false, Delay: 5 * SECOND, DelayFunction: "constant" };
const NEVER = { Attempts: 0 };

export const JOB_KINDS: Readonly<Record<string, JobKind>> = {
  service: { type: "service" },
  "service without reschedule": { type: "service", reschedule: NEVER },
  "service with a long delay": { type: "service", reschedule: { Delay: 600 * SECOND } },
  "service without replace": { type: "service", disconnect: { Replace: false } },
  "service keeping the replacement": { type: "service", disconnect: { Reconcile: "keep_replacement" } },
  batch: { type: "batch" },
  "batch without reschedule": { type: "batch", reschedule: NEVER },
  "batch without replace": { type: "batch", disconnect: { Replace: false } },
  system: { type: "system" },
  "system one by one": { type: "system", update: { MaxParallel: 1 } },
  sysbatch: { type: "sysbatch" },
  periodic: { type: "batch", launch: "periodic" },
  "periodic sysbatch": { type: "sysbatch", launch: "periodic" },
  parameterized: { type: "batch", launch: "dispatch" },
  // The replacement stays unproved for longer than a round takes, so that events meet both copies.
  "service with start_first": {
    type: "service",
    extensions: { group: { Migrate: { StartFirst: true, MinHealthyTime: HOUR / 2, HealthyDeadline: HOUR } } },
  },
  "service with rolling restarts": {
    type: "service",
    extensions: { task: { Templates: [{ DestPath: "local/b", EmbeddedTmpl: "b", ChangeMode: "rolling" }] } },
  },
  "service with pre_stop": { type: "service", extensions: { task: { PreStop: { Command: "/bin/true" } } } },
  "service with licence and range": {
    type: "service",
    extensions: {
      group: { Networks: [{ DynamicPorts: [{ Label: "range", Count: 10 }] }] },
      task: { Resources: { CPU: 10, MemoryMB: 10, Custom: [{ Name: "licence" }] } },
    },
  },
  "parameterized with max_running": {
    type: "batch",
    launch: "dispatch",
    extensions: { job: { ParameterizedJob: { MaxRunning: 1 } } },
  },
};

export const runsOnEveryNode = ({ type }: JobKind): boolean => type === "system" || type === "sysbatch";
export const countOf = ({ type }: JobKind): number => (type === "service" ? 2 : 1);

/** What a stage or an event changes in a job. */
export interface JobOptions {
  /** The task waits for a variable, so that its allocation stays pending. */
  readonly waits?: boolean;
  /** The task exits at once. A service's task fails, and is not rescheduled. */
  readonly exits?: boolean;
  readonly canaries?: boolean;
  /** Gives the group a `disconnect` block. */
  readonly lostAfterSeconds?: number;
}

/** A release is a letter. Another release replaces the job's allocations. */
export function buildJob(id: string, kind: JobKind, options: JobOptions, release: string): object {
  const { type, launch } = kind;
  const fails = options.exits === true && type === "service";
  // Health is set by hand, so that no outcome depends on the speed of the machine.
  const update = {
    MaxParallel: type === "system" ? 2 : 1,
    Canary: options.canaries ? (type === "system" ? 100 : 1) : 0,
    HealthCheck: "manual",
    HealthyDeadline: HOUR,
    ProgressDeadline: 2 * HOUR,
    ...kind.update,
  };
  const task = {
    Name: "t",
    Driver: "mock_driver",
    Config: { run_for: options.exits ? "1ms" : "10h", exit_code: fails ? 1 : 0 },
    Env: { RELEASE: release },
    Resources: { CPU: 10, MemoryMB: 10 },
    LogConfig: { Disabled: true, MaxFiles: 1, MaxFileSizeMB: 1 },
    Templates: options.waits ? [{ DestPath: "local/a", EmbeddedTmpl: `{{ with nomadVar "${id}" }}a{{ end }}` }] : [],
    ...kind.extensions?.task,
  };
  const disconnect = { LostAfter: (options.lostAfterSeconds ?? 0) * SECOND, Reconcile: "keep_original" };
  const group = {
    Name: "g",
    Count: countOf(kind),
    EphemeralDisk: { SizeMB: 10 },
    RestartPolicy: { Attempts: 0, Mode: "fail" },
    Tasks: [task],
    ...((type === "service" || type === "system") && !fails && { Update: update }),
    ...(fails && { Update: { MaxParallel: 0 } }),
    ...(!runsOnEveryNode(kind) && { ReschedulePolicy: { ...RESCHEDULE, ...(fails ? NEVER : kind.reschedule) } }),
    ...(disconnect.LostAfter > 0 && { Disconnect: { ...disconnect, ...kind.disconnect } }),
    ...kind.extensions?.group,
  };
  return {
    ID: id,
    Type: type,
    TaskGroups: [group],
    ...(launch === "periodic" && { Periodic: { Enabled: true, SpecType: "cron", Spec: "0 0 29 2 *" } }),
    ...(launch === "dispatch" && { ParameterizedJob: { Payload: "optional" } }),
    ...kind.extensions?.job,
  };
}
