import { aclErrors } from "@steppe/access";
import { listSource } from "@steppe/pipeline";
import type { DynamicHostVolume } from "@steppe/structs";
import { errors } from "../../errors.js";
import { requireNamespace } from "../authorization.js";
import { csiClaimHandlers } from "../csi/claims.js";
import { CSI_LIST_CAPABILITY } from "../csi/ownership.js";
import { csiPluginHandlers } from "../csi/plugins.js";
import { csiSnapshotHandlers } from "../csi/snapshots.js";
import { csiVolumeHandlers, csiVolumeList } from "../csi/volumes.js";
import type { Handlers } from "../nomad-context.js";
import { hostVolumeHandlers, hostVolumeStub, removedVolumeNodes, withShownState } from "./host-volumes.js";

/** Volumes of both types, and their claims. */
export const volumeHandlers = {
  ...hostVolumeHandlers,
  ...csiVolumeHandlers,
  ...csiClaimHandlers,
  ...csiPluginHandlers,
  ...csiSnapshotHandlers,
  listVolumes: (view, request) => {
    const { query, identity, namespace } = request;
    // As in Nomad, the list without a type is empty.
    const type = query.get("type");
    if (type !== undefined && type !== "csi" && type !== "host") throw errors.volumeType();
    const isHost = type === "host";
    if (
      type !== undefined &&
      namespace !== "*" &&
      !identity.allows(isHost ? "host-volume-read" : CSI_LIST_CAPABILITY, namespace)
    )
      throw aclErrors.permissionDenied();
    if (type === "csi") return csiVolumeList(view, request);
    const [nodeID, nodePool] = [query.get("node_id") ?? "", query.get("node_pool") ?? ""];
    const removed = removedVolumeNodes(view);
    const shown = (volume: DynamicHostVolume): DynamicHostVolume => withShownState(volume, !removed.has(volume.NodeID));
    return listSource({
      table: "hostVolumes",
      order: "id",
      namespaced: true,
      stub: (volume) => hostVolumeStub(shown(volume)),
      datum: shown,
      allowed: (caller, { Namespace }) => caller.allows("host-volume-read", Namespace),
      where: (volume) =>
        isHost && volume.NodeID.startsWith(nodeID) && (nodePool === "" || volume.NodePool === nodePool),
      index: view.tableIndex("nodes"),
      variant: JSON.stringify([type, nodeID, nodePool, [...removed]]),
    });
  },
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
    requireNamespace(request, claim);
    const { index } = await context.propose("volumeClaimDelete", { id: claim.ID });
    return { index };
  },
} satisfies Partial<Handlers>;
