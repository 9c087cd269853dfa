import { Type } from "@sinclair/typebox";
import {
  CSIClaimRequestSchema,
  CSIClaimResponseSchema,
  CSIExternalVolumesSchema,
  CSIPluginSchema,
  CSIPluginStubSchema,
  CSISnapshotRequestSchema,
  CSISnapshotsSchema,
  CSIVolumeRequestSchema,
  CSIVolumeResponseSchema,
  CSIVolumeWriteResponseSchema,
  IndexResponseSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";
import { QUERY_THEN_BODY, SUBMITTED_VOLUMES } from "./targets.js";

const LIST = "csi-list-volume|csi-read-volume|csi-mount-volume|list-jobs";
const WRITE = "csi-write-volume+plugin:read";

const read = { method: "GET", kind: "read", blocking: true } as const;
const remove = { method: "DELETE", kind: "write", capability: WRITE, responseTypes: [] } as const;
const putVolumes = {
  method: "PUT",
  kind: "write",
  capability: WRITE,
  body: "required",
  bodySchema: CSIVolumeRequestSchema,
  responseSchema: CSIVolumeWriteResponseSchema,
  target: SUBMITTED_VOLUMES,
} as const;
const byNodeAgent = {
  method: "PUT",
  kind: "write",
  capability: "none",
  body: "required",
  bodySchema: CSIClaimRequestSchema,
} as const;

/** CSI volumes, their snapshots and plugins. `listVolumes` lists the volumes. */
export const csiEndpoints = defineEndpoints({
  getCSIVolume: {
    ...read,
    path: "/v1/volume/csi/:id",
    capability: "csi-read-volume|csi-mount-volume|read-job",
    responseSchema: CSIVolumeResponseSchema,
    summary: "Reads a CSI volume with its claims, and without its secrets.",
  },
  registerCSIVolumes: { ...putVolumes, path: "/v1/volumes", summary: "Registers existing CSI volumes." },
  changeCSIVolume: { ...putVolumes, path: "/v1/volume/csi/:id", summary: "Registers an existing CSI volume." },
  createCSIVolume: {
    ...putVolumes,
    path: "/v1/volume/csi/:id/create",
    summary: "Creates a CSI volume, or expands it.",
  },
  deregisterCSIVolume: {
    ...remove,
    path: "/v1/volume/csi/:id",
    capability: "csi-write-volume",
    summary: "Forgets an unused CSI volume. Its data stays. `force` drops the claims of finished allocations.",
  },
  deleteCSIVolume: {
    ...remove,
    path: "/v1/volume/csi/:id/delete",
    summary: "Deletes an unused CSI volume with its data.",
  },
  detachCSIVolume: {
    ...remove,
    path: "/v1/volume/csi/:id/detach",
    summary: "Takes a CSI volume from a `node` that is lost. `force` skips the unmounting on one that is up.",
  },
  listExternalVolumes: {
    method: "GET",
    path: "/v1/volumes/external",
    kind: "local",
    readsState: "own",
    capability: LIST,
    responseSchema: CSIExternalVolumesSchema,
    summary: "Lists the volumes of a storage system: `plugin_id`, `per_page`, `next_token`.",
  },
  listVolumeSnapshots: {
    method: "GET",
    path: "/v1/volumes/snapshot",
    kind: "local",
    readsState: "own",
    capability: LIST,
    responseSchema: CSISnapshotsSchema,
    summary: "Lists the snapshots of a storage system: `plugin_id`, `per_page`, `next_token`.",
  },
  createVolumeSnapshots: {
    method: "PUT",
    path: "/v1/volumes/snapshot",
    kind: "write",
    capability: WRITE,
    body: "required",
    bodySchema: CSISnapshotRequestSchema,
    responseSchema: CSISnapshotsSchema,
    target: QUERY_THEN_BODY,
    summary: "Takes snapshots of CSI volumes.",
  },
  deleteVolumeSnapshot: {
    ...remove,
    path: "/v1/volumes/snapshot",
    summary: "Deletes a snapshot: `plugin_id`, `snapshot_id`.",
  },
  listPlugins: {
    ...read,
    path: "/v1/plugins",
    capability: "plugin:list",
    responseSchema: Type.Array(CSIPluginStubSchema),
    summary: "Lists CSI plugins, with `type=csi`.",
  },
  getPlugin: {
    ...read,
    path: "/v1/plugin/csi/:id",
    capability: "plugin:read",
    responseSchema: CSIPluginSchema,
    summary: "Reads a CSI plugin.",
  },
  claimCSIVolume: {
    ...byNodeAgent,
    path: "/v1/node/:id/csi/claim",
    responseSchema: CSIClaimResponseSchema,
    summary: "A node agent asks for an allocation's CSI volume.",
  },
  releaseCSIVolume: {
    ...byNodeAgent,
    path: "/v1/node/:id/csi/release",
    responseSchema: IndexResponseSchema,
    summary: "A node agent reports that it has unmounted a CSI volume.",
  },
});
