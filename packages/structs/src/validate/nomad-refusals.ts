// What Nomad refuses, but a release of Steppe has accepted. A job file that worked must keep working, so these are
// warnings. Each function yields the problems of one object.
import { formatDuration } from "@steppe/shared";

import type { WorkloadIdentity } from "../objects/access/identity.js";
import type { Affinity, Constraint, Spread } from "../objects/constraint.js";
import { hasServices } from "../objects/jobs/job-parts.js";
import type { Job } from "../objects/jobs/job.js";
import type { ReschedulePolicy } from "../objects/jobs/policies.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Template } from "../objects/jobs/task-parts.js";
import type { Task } from "../objects/jobs/task.js";
import { JobType } from "../objects/status.js";
import { OPERANDS } from "./constraint.js";
import { serviceProblems } from "./service-refusals.js";
import { pathEscapes } from "./task.js";
import { quote } from "./text.js";

/** A generated job can repeat one mistake in thousands of tasks. */
const WARNINGS_MAX = 50;

const RESCHEDULE_INTERVAL_MIN_NS = 15e9;

/** A warning for each reason that Nomad would refuse a canonical job for. Each group is a step. */
export function* nomadRefusalWarnings(job: Job): Generator<void, string[]> {
  const warnings = new Set<string>();
  const add = (owner: string, problems: Iterable<string>): void => {
    for (const problem of problems)
      if (warnings.size < WARNINGS_MAX) warnings.add(`${owner}: ${problem} (Nomad refuses this)`);
  };
  if (hasPlacement(job)) add("the job", placementProblems(job));
  for (const group of job.TaskGroups) {
    if (job.TaskGroups.length > 1) yield;
    add(`group "${group.Name}"`, groupProblems(job, group));
    for (const task of group.Tasks) add(`task "${task.Name}"`, taskProblems(job, group, task));
  }
  return [...warnings];
}

interface Placement {
  readonly Constraints: readonly Constraint[] | null;
  readonly Affinities: readonly Affinity[] | null;
  readonly Spreads?: readonly Spread[] | null;
}

const hasPlacement = ({ Constraints, Affinities, Spreads }: Placement): boolean =>
  Boolean(Constraints ?? Affinities ?? Spreads);

function* placementProblems({ Constraints, Affinities, Spreads }: Placement): Generator<string> {
  for (const { Operand, RTarget } of Constraints ?? [])
    if ((Operand === "is_set" || Operand === "is_not_set") && RTarget !== "")
      yield `a constraint with ${Operand} takes no value`;
  for (const { LTarget, RTarget, Operand, Weight } of Affinities ?? []) {
    if (LTarget === "") yield "an affinity needs an attribute";
    if (!OPERANDS.has(Operand)) yield `affinity has the unknown operator ${quote(Operand)}`;
    else if (RTarget === "" && !Operand.startsWith("is_")) yield "an affinity needs a value";
    if (Weight === 0 || Math.abs(Weight) > 100) yield "the weight of an affinity must be from -100 to 100, and not 0";
  }
  for (const { Attribute, Weight, SpreadTarget } of Spreads ?? []) {
    const targets = SpreadTarget ?? [];
    if (Attribute === "") yield "a spread needs an attribute";
    if (Weight <= 0 || Weight > 100) yield "the weight of a spread must be from 1 to 100";
    if (hasDuplicates(targets.map(({ Value }) => Value))) yield "a spread names one target twice";
    if (targets.reduce((sum, { Percent }) => sum + Percent, 0) > 100)
      yield "the targets of a spread must not add up to more than 100 percent";
  }
}

function* groupProblems(job: Job, group: TaskGroup): Generator<string> {
  if (hasPlacement(group)) yield* placementProblems(group);
  if (group.Disconnect) yield* disconnectProblems(job, group.Disconnect);
  if (group.ReschedulePolicy) yield* rescheduleProblems(group.ReschedulePolicy);
  if (group.Migrate && group.Migrate.MinHealthyTime < 0) yield "migrate.min_healthy_time must not be negative";
  if (group.Scaling && !["", "horizontal"].includes(group.Scaling.Type)) yield "the type of scaling must be horizontal";
  for (const { Mode = "", ReservedPorts } of group.Networks ?? [])
    if (Mode !== "" && Mode !== "host" && ReservedPorts?.some((port) => port.IgnoreCollision))
      yield 'ignore_collision needs network mode "host"';
  for (const { Name, PerAlloc, Sticky } of Object.values(group.Volumes ?? {}))
    if (PerAlloc && Sticky) yield `volume ${quote(Name)} should be either per_alloc or sticky`;
  if (hasServices(group)) yield* serviceProblems(group);
}

function* disconnectProblems({ Type }: Job, disconnect: NonNullable<TaskGroup["Disconnect"]>): Generator<string> {
  const { LostAfter, StopOnClientAfter, Reconcile } = disconnect;
  if (LostAfter < 0 || (StopOnClientAfter ?? 0) < 0) yield "the durations of disconnect must not be negative";
  if (StopOnClientAfter && LostAfter > 0) yield "disconnect should have either lost_after or stop_on_client_after";
  if (StopOnClientAfter && Type !== JobType.service && Type !== JobType.batch)
    yield "stop_on_client_after is for service and batch jobs";
  if (!["", "best_score", "keep_original", "keep_replacement", "longest_running"].includes(Reconcile))
    yield "disconnect.reconcile must be best_score, keep_original, keep_replacement or longest_running";
}

function* rescheduleProblems(policy: ReschedulePolicy): Generator<string> {
  const { Attempts, Unlimited, Interval, Delay, DelayFunction } = policy;
  if (Attempts <= 0) return;
  if (Unlimited) {
    yield "reschedule.attempts has no effect unless you set unlimited = false";
    return;
  }
  if (Interval < RESCHEDULE_INTERVAL_MIN_NS) yield "reschedule.interval must be at least 15s";
  if (DelayFunction === "constant" && Attempts * Delay > Interval)
    yield `${Attempts} attempts of reschedule do not fit into its interval: lengthen the interval`;
}

function* taskProblems({ Type }: Job, group: TaskGroup, task: Task): Generator<string> {
  if (hasPlacement(task)) yield* placementProblems(task);
  if (task.Constraints?.some(({ Operand }) => Operand.startsWith("distinct_")))
    yield "distinct_hosts and distinct_property belong in the group or the job";
  const deadline = group.Update?.ProgressDeadline ?? 0;
  if (Type === JobType.service && deadline > 0 && task.KillTimeout > deadline)
    yield `kill_timeout is longer than the progress_deadline of ${formatDuration(deadline)}`;
  yield* resourceProblems(group, task);
  if (task.Secrets) yield* secretProblems(task.Secrets);
  for (const template of task.Templates ?? []) yield* templateProblems(template);
  if (hasDuplicates((task.Templates ?? []).map(({ DestPath }) => DestPath))) yield "two templates have one destination";
  for (const { GetterMode, RelativeDest } of task.Artifacts ?? []) {
    if (!["", "any", "file", "dir"].includes(GetterMode)) yield "the mode of an artifact must be any, file or dir";
    if (pathEscapes(RelativeDest, 1)) yield "the destination of an artifact is outside the allocation's directory";
  }
  if (task.DispatchPayload && pathEscapes(task.DispatchPayload.File, 2))
    yield "dispatch_payload.file is outside the allocation's directory";
  for (const identity of [task.Identity, ...(task.Identities ?? [])]) if (identity) yield* identityProblems(identity);
  if (task.Services) yield* serviceProblems(group, task);
}

function* resourceProblems({ EphemeralDisk }: TaskGroup, { Resources, LogConfig }: Task): Generator<string> {
  if (Resources.SecretsMB < 0 || Resources.SecretsMB > Resources.MemoryMB)
    yield "resources.secrets must be from 0 to the task's memory";
  if (Resources.Devices?.some(({ Name }) => Name === "")) yield "a device needs a name";
  if (LogConfig.Disabled && LogConfig.MaxFiles * LogConfig.MaxFileSizeMB >= EphemeralDisk.SizeMB)
    yield "the size of logs must be less than ephemeral_disk, also if they are disabled";
}

function* secretProblems(secrets: NonNullable<Task["Secrets"]>): Generator<string> {
  if (hasDuplicates(secrets.map(({ Name }) => Name))) yield "two secret blocks have one name";
  for (const { Name, Provider, Path } of secrets) {
    if (!/^\w{1,128}$/.test(Name)) yield `secret ${quote(Name)} must be named with letters, digits and underscores`;
    if (Provider === "" || Path === "") yield `secret ${quote(Name)} needs a provider and a path`;
  }
}

function* templateProblems(template: Template): Generator<string> {
  const { DestPath, ChangeMode, ChangeScript, Envvars, Perms, Wait } = template;
  const name = `template ${quote(DestPath)}`;
  if (pathEscapes(DestPath, 1)) yield `${name} is outside the allocation's directory`;
  if (ChangeMode === "script" && !ChangeScript?.Command) yield `${name} needs a change_script with a command`;
  if (ChangeMode === "signal" && Envvars)
    yield `${name} has env = true, and a signal cannot change the environment: use change_mode = "restart"`;
  if (!/^[0-7]*$/.test(Perms)) yield `perms of ${name} must be an octal number`;
  if (Wait && (Wait.Min ?? 0) > (Wait.Max ?? Infinity)) yield `wait.min of ${name} is longer than wait.max`;
}

function* identityProblems({ Name, Audience, ChangeMode, ChangeSignal, TTL }: WorkloadIdentity): Generator<string> {
  const name = `identity ${quote(Name)}`;
  if (!/^[\w-]{1,128}$/.test(Name)) yield `${name} must be named with letters, digits, dashes and underscores`;
  if (Audience?.includes("")) yield `${name} has an empty audience`;
  if (!["", "noop", "restart", "signal"].includes(ChangeMode))
    yield `change_mode of ${name} must be noop, restart or signal`;
  else if ((ChangeMode === "signal") !== (ChangeSignal !== ""))
    yield `${name} needs both change_mode = "signal" and change_signal, or neither`;
  if (TTL < 0) yield `ttl of ${name} must not be negative`;
}

const hasDuplicates = (values: readonly string[]): boolean => values.length > 1 && new Set(values).size < values.length;
