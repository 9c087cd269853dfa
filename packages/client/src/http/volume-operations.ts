import type { Endpoint } from "@steppe/api";
import { readJson } from "@steppe/shared/json";
import { BACKUP_NODE_PATHS, type BackupWork, type HostVolumeOperation, type VolumeHandover } from "@steppe/structs";

import type { WorkSlots } from "../backup/work-slots.js";
import { errors } from "../errors/index.js";
import type { HostVolumes } from "../volumes/host-volumes.js";
import { jsonResponse, type NodeRequest, type NodeResponse, objectBody } from "./message.js";

type Operation = (request: NodeRequest) => Promise<NodeResponse>;

const volumeEndpoint = (path: string): Endpoint => ({
  method: "PUT",
  path,
  kind: "stream",
  capability: "node:write",
  summary: "A server manages a dynamic host volume of this node.",
});

/** Only servers call these, so they are not in the public endpoint table. */
export const VOLUME_ENDPOINTS = {
  createNodeVolume: volumeEndpoint("/v1/client/host-volume-create"),
  registerNodeVolume: volumeEndpoint("/v1/client/host-volume-register"),
  deleteNodeVolume: volumeEndpoint("/v1/client/host-volume-delete"),
  handOverNodeVolume: volumeEndpoint(BACKUP_NODE_PATHS.handOver),
  doBackupWork: volumeEndpoint(BACKUP_NODE_PATHS.work),
};

export function volumeOperations(
  volumes: HostVolumes,
  backups: WorkSlots,
): Record<keyof typeof VOLUME_ENDPOINTS, Operation> {
  const handler =
    (run: (volume: HostVolumeOperation) => Promise<unknown>): Operation =>
    async (request) =>
      jsonResponse(await run(parseOperation(await objectBody(request))));
  return {
    createNodeVolume: handler((volume) => volumes.create(volume)),
    registerNodeVolume: handler((volume) => volumes.register(volume)),
    deleteNodeVolume: handler((volume) => volumes.delete(volume)),
    handOverNodeVolume: async (request) => {
      const handover = (await bodyOf(request)) as VolumeHandover;
      await backups.stopFilling(handover.ID);
      return jsonResponse(await volumes.handOver(handover));
    },
    doBackupWork: async (request) => jsonResponse(await backups.serve((await bodyOf(request)) as BackupWork)),
  };
}

const bodyOf = async (request: NodeRequest): Promise<unknown> =>
  readJson((await request.readBody()) ?? Buffer.alloc(0), "the body");

function parseOperation(body: ReadonlyMap<string, unknown>): HostVolumeOperation {
  const text = (name: string): string => {
    const value = body.get(name.toLowerCase()) ?? "";
    if (typeof value !== "string") throw errors.volumeParameter({ name, expected: "a text" });
    return value;
  };
  const parameters = body.get("parameters") ?? {};
  if (typeof parameters !== "object") throw errors.volumeParameter({ name: "Parameters", expected: "texts by name" });
  return {
    ID: text("ID"),
    Name: text("Name"),
    PluginID: text("PluginID"),
    HostPath: text("HostPath"),
    Parameters: Object.fromEntries(Object.entries(parameters).map(([key, value]) => [key, String(value)])),
  };
}
