import { aclErrors } from "@steppe/access";
import { listSource, type ReadResult } from "@steppe/pipeline";
import type { Handlers } from "./nomad-context.js";
import { requireNamespace } from "./access.js";
import { errors } from "../errors.js";
import { hostVolumeHandlers, hostVolumeStub } from "./host-volumes.js";

/** Steppe has no CSI volumes, so this result never changes and has the lowest index. */
const NONE: ReadResult = { data: [], index: 1 };

/** Host volumes and their claims, and the CSI endpoints, which report no volumes or plugins. */
export const volumeHandlers = {
  ...hostVolumeHandlers,
  listVolumes: (_view, { query, identity, namespace }) => {
    const type = query.get("type") ?? "csi";
    if (type !== "csi" && type !== "host") throw errors.volumeType();
    const isHost = type === "host";
    if (isHost && namespace !== "*" && !identity.allows("host-volume-read", namespace))
      throw aclErrors.permissionDenied();
    const [nodeID, nodePool] = [query.get("node_id") ?? "", query.get("node_pool") ?? ""];
    return listSource({
      table: "hostVolumes",
      order: "id",
      namespaced: true,
      stub: hostVolumeStub,
      allowed: (caller, { Namespace }) => caller.allows("host-volume-read", Namespace),
      where: (volume) =>
        isHost && volume.NodeID.startsWith(nodeID) && (nodePool === "" || volume.NodePool === nodePool),
      variant: JSON.stringify([type, nodeID, nodePool]),
    });
  },
  getCSIVolume: () => ({ missing: "volume not found", index: 1 }),
  listVolumeClaims: (_view, { query }) => {
    const wanted = ["job_id", "task_group", "volume_name"].map((name) => query.get(name) ?? "");
    return listSource({
      table: "volumeClaims",
      order: "id",
      namespaced: true,
      stub: (claim) => claim,
      where: ({ Released, JobID, TaskGroupName, VolumeName }) =>
        !Released && [JobID, TaskGroupName, VolumeName].every((value, i) => wanted[i] === "" || wanted[i] === value),
      variant: JSON.stringify(wanted),
    });
  },
  deleteVolumeClaim: async (context, request) => {
    const claim = context.state.get("volumeClaims", request.params.id.toLowerCase());
    if (claim === undefined || claim.Released) throw errors.claimNotFound();
    requireNamespace(request, claim.Namespace);
    const { index } = await context.propose("volumeClaimDelete", { id: claim.ID });
    return { index };
  },
  listPlugins: () => NONE,
  getPlugin: () => ({ missing: "plugin not found", index: 1 }),
} satisfies Partial<Handlers>;
