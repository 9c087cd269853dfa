import type { Endpoint } from "@steppe/api";
import { errorMessage } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";
import {
  CSI_NODE_PATHS,
  type CSICallResult,
  type CSIControllerCall,
  type CSINodeExpansion,
  type CSINodeRelease,
  type CSIVolumeUse,
} from "@steppe/structs";

import type { FindAllocation, ServerCall } from "../hook.js";
import { usersOf } from "./mount-journal.js";
import type { NodeCsi } from "./node-csi.js";
import { PluginError } from "./plugin-call.js";
import { SERVICES } from "./protocol.js";

const csiEndpoint = (path: string): Endpoint => ({
  method: "PUT",
  path,
  kind: "stream",
  capability: "node:write",
  summary: "A server calls a CSI plugin of this node.",
});

/** Only servers call these, so they are not in the public endpoint table. */
export const CSI_ENDPOINTS = {
  callCSIController: csiEndpoint(CSI_NODE_PATHS.controller),
  releaseNodeCSIVolume: csiEndpoint(CSI_NODE_PATHS.release),
  expandNodeCSIVolume: csiEndpoint(CSI_NODE_PATHS.expand),
};

export function csiCalls(csi: NodeCsi): Record<keyof typeof CSI_ENDPOINTS, ServerCall> {
  return {
    callCSIController: operation(async (call: CSIControllerCall) => {
      if (SERVICES[call.Method] !== "Controller")
        throw new PluginError("UNIMPLEMENTED", "this node agent does not know the method");
      return await csi.callController(call);
    }),
    releaseNodeCSIVolume: operation(async (use: CSIVolumeUse, find) => {
      if (find(use.AllocID)?.terminal === false)
        throw new PluginError("FAILED_PRECONDITION", `allocation ${use.AllocID} is still running`);
      await csi.mounter.unpublish(csi.journal.get(use.AllocID, use.VolumeID)?.use ?? use);
      return { Users: usersOf(csi.journal, use) } satisfies CSINodeRelease;
    }),
    expandNodeCSIVolume: operation((expansion: CSINodeExpansion) => csi.mounter.expand(expansion)),
  };
}

/** A failed call is a result, so that the server can tell it from a node that it cannot reach. */
function operation<Body>(run: (body: Body, find: FindAllocation) => Promise<object>): ServerCall {
  return async (request, find): Promise<CSICallResult> => {
    try {
      const body = readJson((await request.readBody()) ?? Buffer.alloc(0), "the body") as Body;
      return { Response: await run(body, find) };
    } catch (error) {
      const { status, reason } =
        error instanceof PluginError ? error : { status: "INTERNAL", reason: errorMessage(error) };
      return { Error: { Code: status, Message: reason } };
    }
  };
}
