// A job's instances in the catalogs, during a switch.
import { declaredServiceNames, type Job, restartsOf, type Service, type ServiceRegistration } from "@steppe/structs";

import { type ClusterApi, ignoring, jobPath, mapConcurrently, type NamespacedId } from "./clusters.js";
import { errors } from "./errors.js";
import { type AllocationStub, isLive, isStarted, listAllocations, placesNothing, waitFor } from "./job-runs.js";
import { isServiceMirrored } from "./mirror-consul.js";
import { isMirrorRunning } from "./mirror.js";

/** Whether the job itself has instances that callers look up. */
export const hasInstances = (job: Job): boolean =>
  !placesNothing(job) &&
  job.TaskGroups.some((group) => [group, ...group.Tasks].some(({ Services }) => Services?.length));

const instancesOf = async (api: ClusterApi, name: NamespacedId): Promise<ServiceRegistration[]> =>
  (await api.find<ServiceRegistration[] | null>(jobPath(name, "/services"))) ?? [];

/** Removes the job's instances from the cluster's own service catalog, while they keep running. */
export async function delist(api: ClusterApi, name: NamespacedId): Promise<void> {
  await mapConcurrently(await instancesOf(api, name), ({ ServiceName, ID, Namespace }) => {
    const path = `/v1/service/${encodeURIComponent(ServiceName)}/${encodeURIComponent(ID)}`;
    return api.send("DELETE", `${path}?namespace=${encodeURIComponent(Namespace)}`).catch(ignoring(404));
  });
}

/** Undoes `delist`. Nomad registers an instance only when it starts, so the allocations that lack one are restarted. */
export async function relist(api: ClusterApi, job: Job, timeoutMs: number): Promise<void> {
  const delisted = await unlistedOf(await listAllocations(api, job), api, job);
  const before = new Map(delisted.map((one) => [one.ID, restartsOf(one)]));
  await mapConcurrently([...before.keys()], (id) =>
    api.send("PUT", `/v1/client/allocation/${id}/restart?namespace=${encodeURIComponent(job.Namespace)}`, {}),
  );
  await waitFor(timeoutMs, async () => {
    const allocations = await listAllocations(api, job);
    // A restart that the node reports after its services would count as a failure of the switch.
    const late = allocations.find((one) => isLive(one) && restartsOf(one) === before.get(one.ID));
    if (late) return `${late.Name} has not restarted in ${api.name}`;
    const unlisted = (await unlistedOf(allocations, api, job)).find(({ ID }) => before.has(ID));
    return unlisted && `${unlisted.Name} is not listed again in ${api.name}`;
  });
}

async function unlistedOf(allocations: AllocationStub[], api: ClusterApi, job: Job): Promise<AllocationStub[]> {
  const instances = await instancesOf(api, job);
  return allocations.filter((alloc) => {
    const group = job.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup);
    if (!group || !isLive(alloc) || alloc.ClientStatus !== "running") return false;
    const running = group.Tasks.filter(({ Name }) => alloc.TaskStates?.[Name]?.State === "running");
    const services = [group, ...running].flatMap(({ Services }): Service[] => Services ?? []);
    const listed = instances.filter(({ AllocID }) => AllocID === alloc.ID);
    return listed.length < services.filter(({ Provider }) => Provider === "nomad").length;
  });
}

/** The APIs of one side. `consul` is there if the mirror carries Consul's catalogs and this command can read both. */
export interface Catalogs {
  readonly nomad: ClusterApi;
  readonly consul: ClusterApi | undefined;
}

/** Waits until the side that is left lists the new instances, so that its callers lose nothing. */
export function waitUntilMirrored(
  job: Job,
  { here, from, to, timeoutMs }: { here: ClusterApi; from: Catalogs; to: Catalogs; timeoutMs: number },
): Promise<void> {
  const ofConsul = [...declaredServiceNames(job)].flatMap(([name, provider]) => (provider === "consul" ? name : []));
  const missing = (service: string): string =>
    `the mirror has not listed the service "${service}" in ${from.nomad.name}: see its output`;
  return waitFor(timeoutMs, async () => {
    if (!(await isMirrorRunning(here))) throw errors.invalid({ reason: "the mirror has stopped" });
    if (!(await isStarted(to.nomad, job))) throw errors.stopped({ cluster: to.nomad.name });
    const instances = await instancesOf(to.nomad, job);
    const endpointOf = ({ Address, Port }: ServiceRegistration): string => `${Address} ${Port}`;
    for (const service of new Set(instances.map(({ ServiceName }) => ServiceName))) {
      const path = `/v1/service/${encodeURIComponent(service)}?namespace=${encodeURIComponent(job.Namespace)}`;
      const listed = new Set((await from.nomad.list<ServiceRegistration>(path)).map(endpointOf));
      if (instances.some((one) => one.ServiceName === service && !listed.has(endpointOf(one)))) return missing(service);
    }
    for (const service of ofConsul)
      if (from.consul && to.consul && !(await isServiceMirrored(to.consul, from.consul, service)))
        return missing(service);
    return undefined;
  });
}
