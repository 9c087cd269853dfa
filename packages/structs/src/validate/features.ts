import { hasNetworks } from "../objects/jobs/job-parts.js";
import type { Job } from "../objects/jobs/job.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import type { NetworkResource } from "../objects/network.js";
import { JobType } from "../objects/status.js";
import { hasPortRange, restartsRolling } from "../rules/jobs/job-features.js";
import { clusterNetworkProblems } from "./cluster-network.js";

const RANGE_PORTS_MAX = 2000;
const CUSTOM_RESOURCES_MAX = 32;

/** Validates the fields of a group that Nomad does not have. */
export function validateFeatures(job: Job, group: TaskGroup, errors: string[]): void {
  if (group.Migrate?.StartFirst) {
    const hasOwnVolume = Object.values(group.Volumes ?? {}).some(({ Sticky, PerAlloc }) => Sticky || PerAlloc);
    if (hasOwnVolume || group.EphemeralDisk.Migrate)
      errors.push(
        "start_first runs two copies at once, so it cannot have a sticky or per_alloc volume or a migrating disk",
      );
  }
  validateRanges(group.Networks ?? [], errors);
  if (hasNetworks(group)) for (const problem of clusterNetworkProblems(group)) errors.push(problem);
  for (const task of group.Tasks)
    for (const problem of taskProblems(job, task)) errors.push(`Task ${task.Name}: ${problem}`);
}

function* taskProblems({ Type }: Job, task: Task): Generator<string> {
  const { PreStop, Resources } = task;
  if (PreStop?.Command === "") yield "pre_stop needs a command";
  if (PreStop && PreStop.Timeout <= 0) yield "the timeout of pre_stop must be positive";
  if (restartsRolling(task) && Type !== JobType.service && Type !== JobType.system)
    yield 'change_mode "rolling" waits for health, which only service and system jobs have: use "restart"';
  if (Resources.Networks?.some(hasPortRange)) yield "a port with a count belongs into the group's network block";
  const custom = Resources.Custom ?? [];
  if (custom.length > CUSTOM_RESOURCES_MAX) yield `at most ${CUSTOM_RESOURCES_MAX} resource blocks are allowed`;
  for (const { Name, Count } of custom) {
    if (!/^[a-zA-Z][\w.-]{0,63}$/.test(Name))
      yield `resource "${Name}" needs a name of letters, digits, "_", "." and "-"`;
    if (Count < 1) yield `the count of resource "${Name}" must be at least 1`;
  }
}

function validateRanges(networks: readonly NetworkResource[], errors: string[]): void {
  if (!networks.some(hasPortRange)) return;
  const ports = networks.flatMap((network) => [...(network.ReservedPorts ?? []), ...(network.DynamicPorts ?? [])]);
  if (ports.reduce((sum, { Count = 1 }) => sum + Math.abs(Count), 0) > RANGE_PORTS_MAX)
    errors.push(`A group with ranges of ports can have at most ${RANGE_PORTS_MAX} ports`);
  for (const { Label, Value = 0, To = 0, Count = 1 } of ports) {
    if (Count < 1) errors.push(`The count of port ${Label} must be at least 1`);
    if (Math.max(Value, To) + Count - 1 > 65535) errors.push(`The range of port ${Label} goes beyond 65535`);
  }
  const statics = ports.filter(({ Value }) => Value).sort((a, b) => (a.Value ?? 0) - (b.Value ?? 0));
  for (const [at, { Label, Value = 0, Count = 1, HostNetwork }] of statics.entries()) {
    const next = Count > 1 ? statics.slice(at + 1).find((other) => other.HostNetwork === HostNetwork) : undefined;
    if (next && (next.Value ?? 0) < Value + Count) errors.push(`Port ${next.Label} lies in the range of port ${Label}`);
  }
}
