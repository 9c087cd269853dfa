// What a switch finds out about a job before it changes anything. The copy's report asks the same functions.
import { firstNames } from "@steppe/shared";
import { connectKind, type Job, sidecarProxyOf } from "@steppe/structs";

import { type ClusterApi, jobPath, keyOf, mapConcurrently } from "./clusters.js";
import { claimedVolumes, exclusiveVolumesOf, pluginsOf } from "./csi.js";
import { type AllocationStub, childrenOf, isLive, listAllocations, placesNothing } from "./job-runs.js";
import { isRegistered, listJobStubs, STAND_IN_JOB } from "./nomad-objects.js";
import type { NomadFeatures } from "./nomad-version.js";

const NAMES_SHOWN = 3;

/** The data that a switch would lose, which the cluster keeps through deployments and drains. */
export function stickyDiskLoss(job: Job): string | undefined {
  const groups = job.TaskGroups.filter(
    ({ EphemeralDisk: disk, Count }) => Count > 0 && (disk?.Sticky || disk?.Migrate),
  );
  if (groups.length === 0 || placesNothing(job)) return undefined;
  return (
    `the sticky disk of group ${firstNames(
      groups.map(({ Name }) => Name),
      NAMES_SHOWN,
    )} would arrive empty: ` + "save what it holds, and add -discard-disks"
  );
}

const meshServicesOf = ({ TaskGroups }: Job) =>
  TaskGroups.flatMap(({ Services }) => Services ?? []).filter(connectKind);

export const isInMesh = (job: Job): boolean => meshServicesOf(job).length > 0;

/** Whether a service of `caller` may call one of `callee` through the mesh. */
function mayCall(caller: Job, callee: Job): boolean {
  const names = meshServicesOf(callee).map(({ Name }) => Name);
  return meshServicesOf(caller).some((service) => {
    const proxy = sidecarProxyOf(service);
    // Only a sidecar without a transparent proxy says whom it calls.
    if (!service.Connect?.SidecarService || proxy?.TransparentProxy) return names.length > 0;
    return proxy?.Upstreams?.some(({ DestinationName }) => names.includes(DestinationName));
  });
}

/**
 * The calls that a switch would cut, because each cluster has a mesh of its own. `others` run on the side that is left.
 */
export function meshSplit(job: Job, others: readonly Job[]): string | undefined {
  const peers = others.filter((other) => keyOf(other) !== keyOf(job) && (mayCall(job, other) || mayCall(other, job)));
  if (peers.length === 0) return undefined;
  return `its calls through the mesh with ${firstNames(peers.map(keyOf), NAMES_SHOWN)} fail while they run in different clusters`;
}

export const MESH_ADVICE = "switch them in one command, with -split-mesh";

/** Only their cluster keeps two jobs from attaching one volume at once, also if one of them is launched later. */
export function sharedVolume(job: Job, others: readonly Job[]): string | undefined {
  const own = exclusiveVolumesOf(job);
  for (const other of own.length === 0 ? [] : others) {
    const requests = other.TaskGroups.flatMap(({ Volumes }) => Object.values(Volumes ?? {}));
    const shared = requests.find(({ Type, Source }) => Type === "csi" && own.includes(Source));
    if (shared && other.Namespace === job.Namespace && other.ID !== job.ID)
      return `${keyOf(other)} may attach its CSI volume ${shared.Source} too: stop that job first, and then switch both by name`;
  }
  return undefined;
}

export async function listStartedJobs(api: ClusterApi): Promise<Job[]> {
  const stubs = (await listJobStubs(api)).filter((stub) => isRegistered(stub) && !stub.Stop && stub.Status !== "dead");
  const jobs = await mapConcurrently(stubs, (stub) => api.find<Job>(jobPath(stub)));
  return jobs.flatMap((job) => job ?? []);
}

/** Why a system job must stay in this cluster for now: other jobs on its nodes may need it. */
export async function otherWorkBeside(api: ClusterApi, job: Job): Promise<string | undefined> {
  if (job.Type !== "system") return undefined;
  const nodes = new Set((await listAllocations(api, job)).filter(isLive).map(({ NodeID }) => NodeID));
  if (nodes.size === 0) return undefined;
  const all = await api.list<AllocationStub & { Namespace: string }>("/v1/allocations?namespace=*&task_states=false");
  const others = all.filter(
    (one) => isLive(one) && nodes.has(one.NodeID) && one.JobType !== "system" && one.JobID !== STAND_IN_JOB,
  );
  const names = [...new Set(others.map(({ Namespace, JobID }) => keyOf({ Namespace, ID: JobID })))].sort();
  return names.length === 0 ? undefined : `its nodes in ${api.name} still run ${firstNames(names, NAMES_SHOWN)}`;
}

/** Whether a machine is a node of both clusters, by its name or its address. */
async function haveSharedMachine(a: ClusterApi, b: ClusterApi): Promise<boolean> {
  const [ofA = [], ofB = []] = await mapConcurrently([a, b], async (api) => {
    const nodes = await api.list<{ Name: string; Address: string; Status: string }>("/v1/nodes");
    return nodes.filter(({ Status }) => Status !== "down").flatMap(({ Name, Address }) => [Name, Address]);
  });
  const known = new Set(ofA);
  return ofB.some((name) => name !== "" && known.has(name));
}

/** What the job takes on its machine that a second copy there could not have. */
function machineResourceOf(job: Job): string | undefined {
  const tasks = job.TaskGroups.flatMap(({ Tasks }) => Tasks);
  // A relative source is in the task's own directory.
  const mounts = tasks.flatMap(({ Config }) =>
    [Config?.["volumes"] ?? [], Config?.["mount"] ?? [], Config?.["mounts"] ?? []].flat(),
  );
  if (mounts.some((mount) => /^"\/|"source":"\/|"type":"volume"/.test(JSON.stringify(mount))))
    return "it mounts a volume";
  if (job.TaskGroups.some(({ Volumes }) => Object.keys(Volumes ?? {}).length > 0)) return "it has a volume";
  const networks = [...job.TaskGroups, ...tasks.map(({ Resources }) => Resources)].flatMap(
    (one) => one?.Networks ?? [],
  );
  return networks.some(({ ReservedPorts }) => ReservedPorts?.length) ? "it has a static port" : undefined;
}

/** Why the job must not run on both sides at once, if it must not. `has` is about the side that it leaves. */
export async function reasonToStopFirst(
  job: Job,
  { from, to, has }: { from: ClusterApi; to: ClusterApi; has: NomadFeatures },
): Promise<string | undefined> {
  if (job.Periodic) return "it has a schedule";
  if (pluginsOf(job).length > 0) return undefined;
  const tasks = job.TaskGroups.flatMap(({ Tasks }) => Tasks);
  if (tasks.some(({ Config }) => Config?.["volume_driver"])) return "it mounts a volume";
  const resource = machineResourceOf(job);
  const usesCSI = job.TaskGroups.some(({ Volumes }) => Object.values(Volumes ?? {}).some(({ Type }) => Type === "csi"));
  // A system job has a copy on every machine anyway.
  if (resource && (job.Type !== "system" || usesCSI || (await haveSharedMachine(from, to)))) return resource;
  const commands = JSON.stringify(tasks.map(({ Config, Templates }) => [Config, Templates]));
  if (/\b(var|consul)\W{1,12}lock\b/.test(commands)) return "it takes a lock";
  if (!has("variable")) return undefined;
  const own = `nomad/jobs/${job.ID}`;
  const path = `/v1/vars?namespace=${encodeURIComponent(job.Namespace)}&prefix=${encodeURIComponent(own)}`;
  const variables = await from.list<{ Path: string; Lock?: object | null }>(path);
  return variables.some(({ Path, Lock }) => Lock && `${Path}/`.startsWith(`${own}/`)) ? "it holds a lock" : undefined;
}

/**
 * What a stopped job still holds in `api`'s cluster that its copy in the other cluster must not have at the same time.
 */
export async function unreleased(
  api: ClusterApi,
  other: ClusterApi,
  job: Job,
  mayOverlap: boolean,
): Promise<string | undefined> {
  const { own, others } = await claimedVolumes(api, job);
  const [volume] = [...own, ...others];
  if (volume) return `CSI volume ${volume} is still attached in ${api.name}`;
  if (!placesNothing(job)) return undefined;
  const children = await childrenOf(api, job);
  const running = mayOverlap ? undefined : children.find(({ Status }) => Status !== "dead");
  if (running) return `${running.ID} still runs in ${api.name}`;
  // If the other side's clock is behind, it would repeat this side's last launch.
  const launches = children.map(({ ID }) => Number(/\/periodic-(\d+)$/.exec(ID)?.[1] ?? 0) * 1000);
  const otherNowMs = Date.parse((await other.read("/v1/status/leader")).headers.date ?? "");
  return launches.some((atMs) => atMs > otherNowMs) ? `the clock of ${other.name} is behind` : undefined;
}
