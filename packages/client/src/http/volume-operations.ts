import type { HostVolumeOrder } from "@steppe/structs";

import { errors } from "../errors/index.js";
import type { HostVolumes } from "../volumes/host-volumes.js";
import { jsonResponse, type NodeRequest, type NodeResponse, objectBody } from "./message.js";

type Operation = (request: NodeRequest) => Promise<NodeResponse>;

/** The handlers through which servers manage this node's dynamic host volumes, by method and operation. */
export function volumeOperations(volumes: HostVolumes): Readonly<Record<string, Operation>> {
  const handler =
    (run: (order: HostVolumeOrder) => Promise<unknown>): Operation =>
    async (request) =>
      jsonResponse(await run(orderOf(await objectBody(request))));
  return {
    "PUT host-volume-create": handler((order) => volumes.create(order)),
    "PUT host-volume-register": handler((order) => volumes.register(order)),
    "PUT host-volume-delete": handler((order) => volumes.delete(order)),
  };
}

function orderOf(body: ReadonlyMap<string, unknown>): HostVolumeOrder {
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
