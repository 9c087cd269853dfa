import { isMalformedConstraint } from "@steppe/scheduler";
import { csiVolumeKey, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  admitsRequest,
  groupCSIUses,
  groupVolumeUses,
  hasCapability,
  type Job,
  nodeVolume,
  NVIDIA_GPU,
  requestsKind,
  ROUTING_KINDS,
  routingWarning,
  sidecarProxyOf,
  type Task,
  tasksOf,
  type VolumeUse,
  writesAlone,
} from "@steppe/structs";

/** The maximum number of a job's volumes to look up, which bounds the work of one request. */
const VOLUMES_CHECKED = 16;
/** The same for constraints, whose regular expressions must be compiled. */
const CONSTRAINTS_CHECKED = 32;
const SERVICES_CHECKED = 64;
const PATTERN_CHARACTERS_CHECKED = 512;

/** Warnings about parts of a job that have no effect, or prevent placement, in this cluster's configuration. */
export function clusterWarnings(state: ReadView, job: Job): string[] {
  const [groups, tasks] = [job.TaskGroups, tasksOf(job)];
  const constrained = [job, ...groups, ...tasks].filter(({ Constraints, Affinities }) => Constraints ?? Affinities);
  return [
    ...(constrained.length > 0 ? constraintWarnings(constrained) : []),
    ...(tasks.some(isOversubscribed) ? oversubscriptionWarnings(state, job) : []),
    ...(tasks.some(({ Resources }) => Resources.Devices) ? deviceWarnings(tasks) : []),
    ...(groups.some(({ Services }) => Services) ? routingWarnings(state, job) : []),
    ...(groups.some(({ Volumes }) => Volumes) ? volumeWarnings(state, job) : []),
  ];
}

function volumeWarnings(state: ReadView, job: Job): string[] {
  const uses = job.TaskGroups.flatMap((group) => groupVolumeUses(group, 0)).slice(0, VOLUMES_CHECKED);
  const csiUses = job.TaskGroups.flatMap((group) => groupCSIUses(group, 0)).slice(0, VOLUMES_CHECKED);
  return [
    ...uses.flatMap((use) => accessWarnings(state, job, use)),
    ...csiUses.flatMap((use) => csiWarnings(state, job, use)),
  ];
}

function constraintWarnings(owners: readonly Pick<Task, "Constraints" | "Affinities">[]): string[] {
  return owners
    .flatMap(({ Constraints, Affinities }) => [...(Constraints ?? []), ...(Affinities ?? [])])
    .filter(({ Operand, RTarget }) =>
      Operand === "regexp"
        ? RTarget.length <= PATTERN_CHARACTERS_CHECKED
        : Operand === "version" || Operand === "semver",
    )
    .slice(0, CONSTRAINTS_CHECKED)
    .filter(isMalformedConstraint)
    .map(
      ({ Operand, RTarget }) => `the ${Operand} "${RTarget}" is malformed, and matches no node (Nomad refuses this)`,
    );
}

function deviceWarnings(tasks: readonly Task[]): string[] {
  const names = new Set(tasks.flatMap(({ Resources }) => (Resources.Devices ?? []).map(({ Name }) => Name)));
  return [...names]
    .filter((name) => !requestsKind(name, NVIDIA_GPU))
    .map(
      (name) =>
        `device "${name}" is never placed: nodes find only "nvidia/gpu". Define a "resource" with ids on the nodes instead`,
    );
}

/** For the services that the job has in the mesh, and those that it calls. */
function routingWarnings(state: ReadView, job: Job): string[] {
  const names = job.TaskGroups.flatMap(({ Services }) => Services ?? [])
    .filter(({ Connect }) => Connect)
    .flatMap((service) => [
      service.Name,
      ...(sidecarProxyOf(service)?.Upstreams ?? []).map((one) => one.DestinationName),
    ]);
  return [...new Set(names)]
    .slice(0, SERVICES_CHECKED)
    .flatMap((name) => ROUTING_KINDS.flatMap((kind) => state.get("configEntries", `${kind}\0${name}`) ?? []))
    .flatMap((entry) => routingWarning(entry) ?? []);
}

function accessWarnings(state: ReadView, { Namespace }: Job, { name, request }: VolumeUse): string[] {
  const named = [...state.scan("hostVolumes")].filter(
    (volume) => volume.Name === name && volume.Namespace === Namespace,
  );
  if (named.length > 0) {
    if (named.some((volume) => admitsRequest(volume, request))) return [];
    const modes = new Set(named.flatMap((volume) => volume.RequestedCapabilities ?? []).map((each) => each.AccessMode));
    return [`volume "${request.Name}" fits no volume named ${name}: set access_mode to ${[...modes].join(" or ")}`];
  }
  if (!writesAlone(request)) return [];
  for (const node of state.scan("nodes")) {
    if (nodeVolume(node, name)?.ID === "")
      return [`access_mode of volume "${request.Name}" has no effect on a static host volume: use "volume register"`];
  }
  return [];
}

function csiWarnings(state: ReadView, { Namespace }: Job, { name, request }: VolumeUse): string[] {
  const volume = state.get("csiVolumes", csiVolumeKey(Namespace, name));
  if (!volume) return [`volume "${request.Name}" waits for the CSI volume ${name}: create or register it`];
  if (hasCapability(volume, request)) return [];
  return [`CSI volume ${name} has no capability ${request.AccessMode} as ${request.AttachmentMode}: nothing is placed`];
}

const isOversubscribed = ({ Resources }: Task): boolean => Resources.MemoryMaxMB > Resources.MemoryMB;

/** `memory_max` has an effect only if the scheduler's configuration or the job's node pool enables oversubscription. */
function oversubscriptionWarnings(state: ReadView, job: Job): string[] {
  const ofPool = state.get("nodePools", job.NodePool)?.SchedulerConfiguration?.MemoryOversubscriptionEnabled;
  const enabled = ofPool ?? state.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.MemoryOversubscriptionEnabled ?? false;
  if (enabled) return [];
  return job.TaskGroups.flatMap((group) =>
    group.Tasks.filter(isOversubscribed).map(
      (task) =>
        `Memory oversubscription is not enabled; Task "${group.Name}.${task.Name}" memory_max value will be ignored. ` +
        "Update the Scheduler Configuration to allow oversubscription.",
    ),
  );
}
