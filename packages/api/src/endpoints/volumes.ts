import { type Static, Type } from "@sinclair/typebox";
import {
  type CSIVolumeStub,
  CSIVolumeStubSchema,
  HostVolumeResponseSchema,
  HostVolumeRequestSchema,
  HostVolumeStubSchema,
  HostVolumeWriteResponseSchema,
  VolumeClaimSchema,
  any,
} from "@steppe/structs";

import { defineEndpoints, list } from "../endpoint.js";
import { SUBMITTED_VOLUME } from "./targets.js";

const read = { method: "GET", kind: "read", blocking: true } as const;

/** Not a union for the compiler: programs that list host volumes read their fields without a check of the type. */
const VolumeStubSchema = Type.Unsafe<Static<typeof HostVolumeStubSchema> & Partial<CSIVolumeStub>>(
  Type.Union([HostVolumeStubSchema, CSIVolumeStubSchema]),
);

/** Dynamic host volumes. Static ones, from a client's configuration, appear only in its node's `HostVolumes`. */
export const volumeEndpoints = defineEndpoints({
  listVolumes: {
    ...read,
    path: "/v1/volumes",
    capability: "csi-list-volume|csi-read-volume|csi-mount-volume|list-jobs|host-volume-read",
    list: list(),
    rowKey: ["Namespace", "ID"],
    responseSchema: Type.Array(VolumeStubSchema),
    summary: "Lists volumes by `type`: `csi` or `host`. Also by `node_id` and `plugin_id`.",
  },
  getHostVolume: {
    ...read,
    path: "/v1/volume/host/:id",
    capability: "host-volume-read",
    namespaceOf: "object",
    responseSchema: HostVolumeResponseSchema,
    summary: "Reads a dynamic host volume.",
  },
  createHostVolume: {
    method: "PUT",
    path: "/v1/volume/host/create",
    kind: "write",
    capability: "host-volume-create",
    body: "required",
    bodySchema: HostVolumeRequestSchema,
    responseSchema: HostVolumeWriteResponseSchema,
    target: SUBMITTED_VOLUME,
    summary: "Creates a volume on a node.",
  },
  registerHostVolume: {
    method: "PUT",
    path: "/v1/volume/host/register",
    kind: "write",
    capability: "host-volume-register+node:write",
    body: "required",
    bodySchema: HostVolumeRequestSchema,
    responseSchema: HostVolumeWriteResponseSchema,
    target: SUBMITTED_VOLUME,
    summary: "Registers a node's directory as a volume.",
  },
  deleteHostVolume: {
    method: "DELETE",
    path: "/v1/volume/host/:id",
    kind: "write",
    capability: "host-volume-delete",
    namespaceOf: "object",
    responseSchema: any(),
    summary:
      "Deletes an unused host volume with its files. The files of a registered one stay. A claimed one needs `force`.",
  },
  deleteVolumeClaim: {
    method: "DELETE",
    path: "/v1/volumes/claim/:id",
    kind: "write",
    capability: "host-volume-delete",
    namespaceOf: "object",
    responseTypes: [],
    summary: "Deletes a claim on a sticky volume, so that the allocation may take another volume.",
  },
  listVolumeClaims: {
    ...read,
    path: "/v1/volumes/claims",
    capability: "host-volume-read",
    list: list(),
    rowKey: ["ID"],
    responseSchema: Type.Array(VolumeClaimSchema),
    summary: "Lists claims on sticky volumes, by `job_id`, `task_group` and `volume_name`.",
  },
});
