/** The fields of a job file that the model reads. A submitted job and a stored one both fit. */
export interface JobFile {
  readonly ID: string;
  readonly Type: string;
  readonly Priority?: number;
  readonly Namespace: string;
  readonly Constraints?: Constraints;
  readonly DependsOn?: readonly { readonly Job: string }[] | null | undefined;
  readonly Periodic?: object | null | undefined;
  readonly ParameterizedJob?: object | null | undefined;
  readonly TaskGroups: readonly GroupFile[];
}

type Constraints = readonly { readonly LTarget: string; readonly Operand: string }[] | null | undefined;

interface GroupFile {
  readonly Constraints?: Constraints;
  readonly Name: string;
  readonly Count: number;
  readonly Update?:
    { readonly Canary?: number; readonly AutoPromote?: boolean; readonly AutoRevert?: boolean } | null | undefined;
  readonly Migrate?: { readonly StartFirst?: boolean | undefined } | null | undefined;
  readonly Disconnect?: { readonly StopOnClientAfter?: number | null | undefined } | null | undefined;
  readonly EphemeralDisk?: { readonly Sticky?: boolean; readonly Migrate?: boolean };
  readonly Networks?: readonly { readonly ReservedPorts?: readonly object[] | null | undefined }[] | null | undefined;
  readonly Volumes?: Readonly<Record<string, { readonly Type: string }>> | null | undefined;
  readonly Tasks: readonly TaskFile[];
}

interface TaskFile {
  readonly Driver?: string;
  readonly Env?: Readonly<Record<string, string>> | null | undefined;
  readonly Config?: Readonly<Record<string, unknown>> | null | undefined;
  readonly Resources: { readonly CPU: number; readonly MemoryMB: number };
  readonly Services?: readonly { readonly Tags?: readonly string[] | null | undefined }[] | null | undefined;
  readonly Templates?: readonly { readonly EmbeddedTmpl: string }[] | null | undefined;
}

/** What differs between two versions of a simulated group. */
export interface Version {
  /** Another release replaces the tasks. Another tag or count does not. */
  readonly release: string;
  readonly tag: string;
  readonly isBroken: boolean;
  readonly count: number;
}

/** What all versions of a simulated job, and all of its groups, have in common. */
export interface JobRules {
  readonly id: string;
  readonly type: string;
  readonly groups: readonly string[];
  readonly launches: "periodic" | "dispatch" | undefined;
  readonly priority: number;
  /** Enough for the tasks of any one group. */
  readonly memoryMB: number;
  /** A number of copies, or for a system job a percentage of the nodes. */
  readonly canary: number;
  readonly autoPromote: boolean;
  readonly autoRevert: boolean;
  readonly startFirst: boolean;
  readonly disk: "sticky" | "migrate" | undefined;
  /** A simulated job's host volume is sticky. */
  readonly volume: string | undefined;
  /** For a static port, `distinct_hosts`, or a `distinct_property` that differs on every node. */
  readonly isOnePerNode: boolean;
  /** How many copies the quota of its namespace allows. */
  readonly copiesMax: number;
  readonly needsLicence: boolean;
  readonly hasTemplate: boolean;
  /** Whether a copy must pull an image before it starts. */
  readonly hasImage: boolean;
  readonly dependency: string | undefined;
  /** Infinity if its copies keep running on a node without servers. */
  readonly stopOnClientAfterMs: number;
}

/** The resources of a main task, unless a release changes them. */
export const CPU_MHZ = 100;
export const MEMORY_MB = 100;
/** What follows it in a template, and so in its file, is a part of the release. */
export const COMMENT = "#";
/** The bug of a release whose image is in no registry, and that image's name. */
export const MISTYPED = "mistyped";
export const isMistyped = (image: string): boolean => image.startsWith(`${MISTYPED}:`);
export const QUOTA = { namespace: "finance", copies: 2 };

/** Names the parts of a task that releases change: its `env`, `config`, `resources` and `template`. */
export function releaseName({ Env, Config, Resources: { CPU, MemoryMB }, Templates }: TaskFile): string {
  return [
    Env?.["RELEASE"] ?? "",
    ...((Config?.["args"] ?? []) as string[]),
    ...(CPU === CPU_MHZ ? [] : [`${CPU}MHz`]),
    ...(MemoryMB === MEMORY_MB ? [] : [`${MemoryMB}MB`]),
    ...(Templates?.[0]?.EmbeddedTmpl.split(COMMENT).slice(1) ?? []),
  ].join("+");
}

/** A release can rename the group `app` to `app_b`. Returns the first name of a group, or of one of its copies. */
export const firstName = (name: string): string => name.replace(/_[a-z](?=\[|$)/, "");

export const isSameName = (a: string, b: string): boolean => a === b || firstName(a) === firstName(b);

export function versionOf({ TaskGroups }: JobFile, groupName: string): Version {
  const group = TaskGroups.find(({ Name }) => isSameName(Name, groupName));
  const task = group?.Tasks[0];
  return {
    release: task ? releaseName(task) : "",
    tag: task?.Services?.[0]?.Tags?.[0] ?? "",
    isBroken: ["crash", "unhealthy", MISTYPED].includes(task?.Env?.["BUG"] ?? ""),
    count: group?.Count ?? 0,
  };
}

export const isSameVersion = (a: Version | undefined, b: Version | undefined): boolean =>
  JSON.stringify(a) === JSON.stringify(b);

export function rulesOf(job: JobFile): JobRules {
  const [group] = job.TaskGroups;
  const memoryOf = ({ Tasks }: GroupFile): number => Tasks.reduce((sum, task) => sum + task.Resources.MemoryMB, 0);
  const { Sticky, Migrate } = group?.EphemeralDisk ?? {};
  return {
    id: job.ID,
    type: job.Type,
    groups: job.TaskGroups.map(({ Name }) => Name),
    launches: job.Periodic ? "periodic" : job.ParameterizedJob ? "dispatch" : undefined,
    priority: job.Priority ?? 50,
    memoryMB: Math.max(...job.TaskGroups.map(memoryOf)),
    ...rolloutRulesOf(group),
    disk: Migrate ? "migrate" : Sticky ? "sticky" : undefined,
    ...needsOf(group),
    isOnePerNode: hasDistinctHosts(job, group) || Boolean(group?.Networks?.[0]?.ReservedPorts?.length),
    copiesMax: job.Namespace === QUOTA.namespace ? QUOTA.copies : Infinity,
    needsLicence: job.Constraints?.some(({ LTarget }) => LTarget.includes("licence")) === true,
    dependency: job.DependsOn?.[0]?.Job,
    stopOnClientAfterMs: stopOnClientAfterMs(group),
  };
}

export const hasDistinctHosts = (job: JobFile, group: GroupFile | undefined): boolean =>
  [...(job.Constraints ?? []), ...(group?.Constraints ?? [])].some(({ Operand }) => Operand.startsWith("distinct_"));

function rolloutRulesOf(
  group: GroupFile | undefined,
): Pick<JobRules, "canary" | "autoPromote" | "autoRevert" | "startFirst"> {
  const { Canary = 0, AutoPromote = false, AutoRevert = false } = group?.Update ?? {};
  const startFirst = group?.Migrate?.StartFirst === true;
  return { canary: Canary, autoPromote: AutoPromote, autoRevert: AutoRevert, startFirst };
}

const stopOnClientAfterMs = (group: GroupFile | undefined): number =>
  (group?.Disconnect?.StopOnClientAfter ?? Infinity) / 1e6;

const needsOf = (group: GroupFile | undefined): Pick<JobRules, "volume" | "hasTemplate" | "hasImage"> => ({
  volume: group?.Volumes?.["data"]?.Type,
  hasTemplate: Boolean(group?.Tasks[0]?.Templates?.length),
  hasImage: group?.Tasks[0]?.Driver === "docker",
});
