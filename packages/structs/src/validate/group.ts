import { formatDuration } from "@steppe/shared";
import { hasNetworks, hasServices, servicesOf } from "../objects/jobs/job-parts.js";
import type { Job } from "../objects/jobs/job.js";
import type { Service } from "../objects/jobs/service.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import { isReservedName } from "../objects/names.js";
import type { NetworkResource, Port } from "../objects/network.js";
import { JobType } from "../objects/status.js";
import { GRACE_PERIOD_MAX_MS, isLikeCompose, runsContainers } from "../rules/nodes.js";
import { validateConstraints } from "./constraint.js";
import { validateCSI } from "./csi.js";
import { clusterNetworkWarnings } from "./cluster-network.js";
import { validateFeatures } from "./features.js";
import { validateHttps } from "./https.js";
import { connectWarnings, validateConnect } from "./mesh.js";
import { validateTask } from "./task.js";
import { NAME_CHARACTERS_MAX, nest, quote } from "./text.js";
import { vaultWarnings } from "./vault.js";
import { volumeWarnings } from "./volumes.js";

/** The maximum count of a group, and of its canaries. */
export const COUNT_MAX = 1_000_000;
/** A file name has at most 255 bytes, and those of logs add a suffix to the task's name. */
const TASK_NAME_RUNNABLE_MAX = 235;

/** Returns the errors in one group of a canonical job. */
export function validateGroup(job: Job, group: TaskGroup): string[] {
  const errors: string[] = [];
  if (group.Name === "") errors.push("Missing task group name");
  else if (isReservedName(group.Name)) errors.push(`Task group name "${group.Name}" is reserved: choose another`);
  else if (group.Name.includes("\0")) errors.push("Task group name contains null character");
  if (group.Name.length > NAME_CHARACTERS_MAX)
    errors.push(`Task group name is longer than ${NAME_CHARACTERS_MAX} characters`);
  if (group.Count < 0) errors.push("Task group count can't be negative");
  if (group.Count > COUNT_MAX) errors.push(`Task group count can't be more than ${COUNT_MAX}: got ${group.Count}`);
  if (group.Tasks.length === 0) errors.push("Missing tasks for task group");
  if (group.ShutdownDelay !== null && group.ShutdownDelay < 0) errors.push("ShutdownDelay must be a positive value");
  if (group.MaxRunDuration !== null && group.MaxRunDuration < 0) errors.push("max_run_duration must not be negative");
  validateConstraints(group.Constraints, errors);
  validateRestart(group, errors);
  validateReschedule(job, group, errors);
  validateUpdate(job, group, errors);
  validateMigrate(job, group, errors);
  validateFeatures(job, group, errors);
  if (hasServices(group)) validateHttps(job, group, errors);
  validateCSI(group, errors);
  validateConnect(job, group, errors);
  if (group.EphemeralDisk.SizeMB < 10) errors.push(`Minimum DiskMB value is 10; got ${group.EphemeralDisk.SizeMB}`);
  validateScaling(group, errors);
  validateTasks(group, errors);
  if (hasNetworks(group) || hasServices(group)) validatePorts(group, errors);
  return errors;
}

function validateRestart(group: TaskGroup, errors: string[]): void {
  const { Mode, Attempts, Interval, Delay } = group.RestartPolicy;
  if (Mode !== "fail" && Mode !== "delay") errors.push(`Unsupported restart mode: "${Mode}"`);
  if (Attempts === 0 && Mode !== "fail") {
    errors.push(`Restart policy "${Mode}" with ${Attempts} attempts is ambiguous`);
  }
  if (Interval < 5e9) errors.push(`Interval can not be less than 5s (got ${formatDuration(Interval)})`);
  if (Attempts * Delay > Interval) {
    errors.push(
      `Nomad can't restart the TaskGroup ${Attempts} times in an interval of ${formatDuration(Interval)} with a delay of ${formatDuration(Delay)}`,
    );
  }
}

function validateReschedule(job: Job, group: TaskGroup, errors: string[]): void {
  const policy = group.ReschedulePolicy;
  if (job.Type === JobType.system || job.Type === JobType.sysbatch) {
    if (policy) errors.push(`System or sysbatch jobs should not have a reschedule policy`);
    return;
  }
  if (!policy || (policy.Attempts === 0 && !policy.Unlimited)) return;
  if (policy.Delay < 5e9) errors.push(`Delay cannot be less than 5s (got ${formatDuration(policy.Delay)})`);
  if (!["constant", "exponential", "fibonacci"].includes(policy.DelayFunction)) {
    errors.push(
      `Invalid delay function "${policy.DelayFunction}", must be one of ["constant" "exponential" "fibonacci"]`,
    );
  } else if (policy.DelayFunction !== "constant" && policy.MaxDelay < policy.Delay) {
    errors.push(
      `Max Delay cannot be less than Delay ${formatDuration(policy.Delay)} (got ${formatDuration(policy.MaxDelay)})`,
    );
  }
  if (!policy.Unlimited && policy.Interval < 5e9) {
    errors.push(`Interval cannot be less than 5s (got ${formatDuration(policy.Interval)})`);
  }
}

function validateUpdate(job: Job, group: TaskGroup, errors: string[]): void {
  const update = group.Update;
  if (!update) return;
  if (job.Type === JobType.batch || job.Type === JobType.sysbatch) {
    errors.push(`Job type "${job.Type}" does not allow update block`);
    return;
  }
  const inner: string[] = [];
  if (!["", "checks", "task_states", "manual"].includes(update.HealthCheck)) {
    inner.push(`Invalid health check given: "${update.HealthCheck}"`);
  }
  if (update.MaxParallel < 0) inner.push(`Max parallel can not be less than zero: ${update.MaxParallel} < 0`);
  if (update.Canary < 0) inner.push(`Canary count can not be less than zero: ${update.Canary} < 0`);
  if (update.Canary > COUNT_MAX) inner.push(`Canary count can not be more than ${COUNT_MAX}: ${update.Canary}`);
  if (update.Canary === 0 && update.AutoPromote) inner.push("Auto Promote requires a Canary count greater than zero");
  const [healthy, deadline, progress] = [update.MinHealthyTime, update.HealthyDeadline, update.ProgressDeadline];
  if (healthy < 0) inner.push(`Minimum healthy time may not be less than zero: ${formatDuration(healthy)}`);
  if (deadline <= 0) inner.push(`Healthy deadline must be greater than zero: ${formatDuration(deadline)}`);
  if (progress < 0) inner.push(`Progress deadline must be zero or greater: ${formatDuration(progress)}`);
  if (healthy >= deadline) {
    inner.push(
      `Minimum healthy time must be less than healthy deadline: ${formatDuration(healthy)} > ${formatDuration(deadline)}`,
    );
  }
  if (progress !== 0 && deadline >= progress) {
    inner.push(
      `Healthy deadline must be less than progress deadline: ${formatDuration(deadline)} > ${formatDuration(progress)}`,
    );
  }
  if (update.Stagger <= 0) inner.push(`Stagger must be greater than zero: ${formatDuration(update.Stagger)}`);
  for (const each of inner) errors.push(each);
}

function validateMigrate(job: Job, group: TaskGroup, errors: string[]): void {
  const migrate = group.Migrate;
  if (!migrate) return;
  if (job.Type !== JobType.service) {
    errors.push(`Job type "${job.Type}" does not allow migrate block`);
    return;
  }
  if (migrate.MaxParallel < 0) errors.push(`MaxParallel must be >= 0 but found ${migrate.MaxParallel}`);
  const isDisabled = migrate.MaxParallel === 0 && migrate.HealthCheck === "";
  if (!isDisabled && migrate.HealthCheck !== "checks" && migrate.HealthCheck !== "task_states") {
    errors.push(`Invalid HealthCheck: "${migrate.HealthCheck}"`);
  }
  if (migrate.MinHealthyTime > migrate.HealthyDeadline) {
    errors.push("MinHealthyTime must be less than HealthyDeadline");
  }
}

function validateScaling(group: TaskGroup, errors: string[]): void {
  const policy = group.Scaling;
  if (!policy) return;
  if (policy.Max < 0) errors.push("Scaling policy invalid: maximum count must be specified and non-negative");
  else if (policy.Max < policy.Min) {
    errors.push("Scaling policy invalid: maximum count must not be less than minimum count");
  } else if (policy.Max < group.Count) {
    errors.push(`Scaling policy invalid: task group count must not be greater than maximum count in scaling policy`);
  }
  if (policy.Min < 0) errors.push("Scaling policy invalid: minimum count must be specified and non-negative");
  else if (group.Count < policy.Min) {
    errors.push("Scaling policy invalid: task group count must not be less than minimum count in scaling policy");
  }
}

function validateTasks(group: TaskGroup, errors: string[]): void {
  const seen = new Map<string, number>();
  group.Tasks.forEach((task, i) => {
    const before = seen.get(task.Name);
    if (task.Name === "") errors.push(`Task ${i + 1} missing name`);
    else if (before !== undefined) errors.push(`Task ${i + 1} redefines '${task.Name}' from task ${before + 1}`);
    else seen.set(task.Name, i);
  });
  if (group.Tasks.filter((task) => task.Leader).length > 1) errors.push("Only one task may be marked as leader");
  for (const task of group.Tasks) {
    nest(errors, `Task ${task.Name} validation failed`, validateTask(group, task));
  }
}

const portsOf = (networks: readonly NetworkResource[] | null): Port[] =>
  (networks ?? []).flatMap((network) => [...(network.ReservedPorts ?? []), ...(network.DynamicPorts ?? [])]);

function validatePorts(group: TaskGroup, errors: string[]): void {
  const groupPorts = portsOf(group.Networks);
  const taskPorts = group.Tasks.flatMap((task) => portsOf(task.Resources.Networks));
  const labels = new Set<string>();
  for (const { Label } of groupPorts) {
    if (labels.has(Label)) errors.push(`Port label ${Label} already in use`);
    labels.add(Label);
  }
  // A task's labels are its own, so two tasks can have the same one.
  for (const { Label } of taskPorts) if (labels.has(Label)) errors.push(`Port label ${Label} already in use`);
  for (const { Label } of taskPorts) labels.add(Label);
  const holders = new Map<string, string>();
  for (const { Label, To = 0, Value = 0, HostNetwork, IgnoreCollision } of [...groupPorts, ...taskPorts]) {
    if (To > 65535) errors.push(`Port ${Label} cannot be mapped to a port (${To}) greater than 65535`);
    if (Value < 0 || Value > 65535) errors.push(`Port ${Label} (${Value}) cannot be greater than 65535`);
    if (Value === 0) continue;
    const key = `${Value} ${HostNetwork}`;
    const holder = holders.get(key);
    if (holder !== undefined && !IgnoreCollision) errors.push(`Static port ${Value} already reserved by ${holder}`);
    else holders.set(key, Label);
  }
  for (const service of servicesOf(group)) validateService(service, labels, errors);
}

function validateService(service: Service, labels: Set<string>, errors: string[]): void {
  if (service.Provider !== "consul" && service.Provider !== "nomad") {
    errors.push(`Service provider must be "consul" or "nomad"; got "${service.Provider}"`);
  }
  const numeric = /^\d+$/.test(service.PortLabel);
  if (service.PortLabel !== "" && !numeric && !service.PortLabel.includes("${") && !labels.has(service.PortLabel)) {
    errors.push(`Port label "${service.PortLabel}" referenced by services ${service.Name} does not exist`);
  }
  for (const check of service.Checks ?? []) {
    if (!["http", "tcp", "script", "grpc"].includes(check.Type.toLowerCase())) {
      errors.push(
        `Service ${service.Name} check "${check.Name}" validation failed: invalid check type ("${check.Type}"), must be one of "http", "tcp", "script", "grpc"`,
      );
    }
    if (check.ContainerHealthcheck && check.Type !== "script")
      errors.push(`Service ${service.Name} check "${check.Name}": container_healthcheck needs type = "script"`);
    if (check.Interval < 1e9) {
      errors.push(`interval (${formatDuration(check.Interval)}) cannot be lower than 1s`);
    }
    if (check.Timeout < 1e9 && check.Timeout !== 0) {
      errors.push(`timeout (${formatDuration(check.Timeout)}) is lower than required minimum timeout 1s`);
    }
  }
}

/** Returns the warnings for one group. */
export function groupWarnings(job: Job, group: TaskGroup): string[] {
  const warnings: string[] = [];
  const update = group.Update;
  if (update && job.Type === JobType.service && update.MaxParallel > group.Count && group.Count > 0) {
    warnings.push(
      `Update max parallel count is greater than task group count (${update.MaxParallel} > ${group.Count}). ` +
        "A destructive change would result in the simultaneous replacement of all allocations.",
    );
  }
  const delayed = group.ShutdownDelay !== null || group.Tasks.some((task) => task.ShutdownDelay > 0);
  if (group.Services && !delayed) {
    warnings.push(
      `group "${group.Name}" defines services, but neither the group nor any of its tasks have shutdown_delay set`,
    );
  }
  if ((group.Networks ?? []).some((network) => (network.MBits ?? 0) > 0)) {
    warnings.push("mbits has been deprecated as of Nomad 0.12.0. Please remove mbits from the network block");
  }
  if (group.Tasks.some((task) => task.Resources.Networks)) {
    warnings.push(
      "task network resources have been deprecated as of Nomad 0.12.0. Please configure networking via group network block.",
    );
  }
  for (const { Name } of group.Tasks)
    if (Name.length > TASK_NAME_RUNNABLE_MAX)
      warnings.push(`the name of task ${quote(Name)} is too long for the names of its log files: shorten it`);
  for (const task of group.Tasks) for (const warning of taskWarnings(group, task)) warnings.push(warning);
  for (const warning of clusterNetworkWarnings(group)) warnings.push(warning);
  if (group.Services) for (const warning of connectWarnings(group)) warnings.push(warning);
  for (const warning of volumeWarnings(job, group)) warnings.push(warning);
  for (const task of group.Tasks) for (const warning of vaultWarnings(task)) warnings.push(warning);
  return warnings;
}

const USUAL_KILL_LIMIT_NS = GRACE_PERIOD_MAX_MS * 1e6;

function taskWarnings({ Networks }: TaskGroup, { Name, Driver, Config, PreStop, KillTimeout }: Task): string[] {
  const warnings: string[] = [];
  if (PreStop && PreStop.Timeout > USUAL_KILL_LIMIT_NS)
    warnings.push(
      `pre_stop of task ${quote(Name)} is killed before its timeout, unless the node raises max_kill_timeout from 1h`,
    );
  if ((KillTimeout ?? 0) > USUAL_KILL_LIMIT_NS && !isLikeCompose(Config))
    warnings.push(
      `task ${quote(Name)} is killed before its kill_timeout, unless the node raises max_kill_timeout from 1h`,
    );
  const [groupMode, ownMode] = [Networks?.[0]?.Mode ?? "", Config?.["network_mode"]];
  const leaves = runsContainers(Driver) && typeof ownMode === "string" && !/^$|^(container|task):/.test(ownMode);
  if (leaves && !["", "host"].includes(groupMode))
    warnings.push(
      `network_mode takes task ${quote(Name)} out of its group's ${groupMode} network, ` +
        "so the group's ports and its other tasks do not reach it: remove network_mode to join that network",
    );
  return warnings;
}
