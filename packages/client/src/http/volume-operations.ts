import type { Endpoint } from "@steppe/api";
import type { HostVolumeOperation } from "@steppe/structs";

import { errors } from "../errors/index.js";
import type { HostVolumes } from "../volumes/host-volumes.js";
import { jsonResponse, type NodeRequest, type NodeResponse, objectBody } from "./message.js";

type Operation = (request: NodeRequest) => Promise<NodeResponse>;

const volumeEndpoint = (verb: string): Endpoint => ({
  method: "PUT",
  path: `/v1/client/host-volume-${verb}`,
  kind: "stream",
  capability: "node:write",
  summary: "A server manages a dynamic host volume of this node.",
});

/** Only servers call these, so they are not in the public endpoint table. */
export const VOLUME_ENDPOINTS = {
  createNodeVolume: volumeEndpoint("create"),
  registerNodeVolume: volumeEndpoint("register"),
  deleteNodeVolume: volumeEndpoint("delete"),
};

export function volumeOperations(volumes: HostVolumes): Record<keyof typeof VOLUME_ENDPOINTS, Operation> {
  const handler =
    (run: (volume: HostVolumeOperation) => Promise<unknown>): Operation =>
    async (request) =>
      jsonResponse(await run(parseOperation(await objectBody(request))));
  return {
    createNodeVolume: handler((volume) => volumes.create(volume)),
    registerNodeVolume: handler((volume) => volumes.register(volume)),
    deleteNodeVolume: handler((volume) => volumes.delete(volume)),
  };
}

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
