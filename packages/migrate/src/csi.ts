// Each cluster knows only its own claims, so a switch must keep the two from using one CSI volume at once.
import type { CSIPlugin, CSIVolumeResponse, CSIVolumeStub, Job } from "@steppe/structs";

import { type ClusterApi, ignoring, mapConcurrently } from "./clusters.js";
import { hashRevision, type Original } from "./originals.js";

const volumePath = (namespace: string, id: string): string =>
  `/v1/volume/csi/${encodeURIComponent(id)}?namespace=${encodeURIComponent(namespace)}`;

const listStubs = async (api: ClusterApi): Promise<CSIVolumeStub[]> =>
  (await api.list<CSIVolumeStub>("/v1/volumes?type=csi&namespace=*").catch(ignoring(400, 404, 501))) ?? [];

/** A volume's index changes with every claim, so its revision is made of its definition. */
export async function listCSIVolumes(api: ClusterApi): Promise<Original[]> {
  const read = ({ Namespace, ID }: CSIVolumeStub) => api.find<CSIVolumeResponse>(volumePath(Namespace, ID));
  return (await mapConcurrently(await listStubs(api), read)).flatMap((volume) => {
    if (!volume) return [];
    const { Namespace, ID, Name, PluginID, ExternalID, Capacity, Context, MountOptions, RequestedCapabilities } =
      volume;
    const revision = hashRevision([Name, PluginID, ExternalID, Capacity, Context, MountOptions, RequestedCapabilities]);
    return { key: `${Namespace}/${ID}`, revision, load: () => Promise.resolve({ ...volume, Allocations: null }) };
  });
}

export const pluginsOf = ({ TaskGroups }: Job): string[] =>
  TaskGroups.flatMap(({ Tasks }) => Tasks.flatMap(({ CSIPluginConfig }) => CSIPluginConfig?.ID ?? []));

/** What the job's plugins still lack. A cluster hears of a plugin only some time after its task has started. */
export async function unreadyPlugin(api: ClusterApi, job: Job): Promise<string | undefined> {
  const groups = job.TaskGroups.filter(({ Count }) => Count > 0);
  for (const { ID, Type } of groups.flatMap(({ Tasks }) => Tasks.flatMap((task) => task.CSIPluginConfig ?? []))) {
    const plugin = await api.find<CSIPlugin>(`/v1/plugin/csi/${encodeURIComponent(ID)}`);
    const healthy = Type === "controller" ? plugin?.ControllersHealthy : plugin?.NodesHealthy;
    if (!healthy) return `its CSI plugin ${ID} is not healthy in ${api.name}`;
  }
  return undefined;
}

/** A volume of one of the job's plugins that is claimed in that cluster. */
export async function volumeServedBy(api: ClusterApi, job: Job): Promise<string | undefined> {
  const plugins = pluginsOf(job);
  const volumes = plugins.length === 0 ? [] : await listStubs(api);
  return volumes.find((one) => plugins.includes(one.PluginID) && one.CurrentReaders + one.CurrentWriters > 0)?.ID;
}

/** The job's volumes that are claimed in that cluster: by the job itself, or by another that cannot share them. */
export async function claimedVolumes(api: ClusterApi, job: Job): Promise<{ own: string[]; others: string[] }> {
  const requests = job.TaskGroups.flatMap(({ Volumes }) => Object.values(Volumes ?? {}));
  const wanted = requests.filter(({ Type }) => Type === "csi");
  const [own, others]: [string[], string[]] = [[], []];
  for (const { Namespace, ID } of wanted.length === 0 ? [] : await listStubs(api)) {
    const request = wanted.find(({ Source, PerAlloc }) => (PerAlloc ? ID.startsWith(`${Source}[`) : ID === Source));
    const volume =
      request && Namespace === job.Namespace && (await api.find<CSIVolumeResponse>(volumePath(Namespace, ID)));
    if (!volume) continue;
    const canShare = [request.AccessMode, volume.AccessMode].every((mode) => SHARED_MODES.includes(mode));
    for (const id of Object.keys({ ...volume.ReadAllocs, ...volume.WriteAllocs })) {
      const user = volume.Allocations?.find((alloc) => alloc.ID === id)?.JobID;
      if (user === job.ID || user?.startsWith(`${job.ID}/`)) own.push(ID);
      else if (!canShare) others.push(ID);
    }
  }
  return { own, others };
}

const SHARED_MODES = ["multi-node-multi-writer", "multi-node-reader-only"];

/** The sources of the CSI volumes that the job cannot share with another machine. */
export const exclusiveVolumesOf = ({ TaskGroups }: Job): string[] =>
  TaskGroups.flatMap(({ Volumes }) => Object.values(Volumes ?? {}))
    .filter(({ Type, AccessMode }) => Type === "csi" && !SHARED_MODES.includes(AccessMode))
    .map(({ Source }) => Source);
