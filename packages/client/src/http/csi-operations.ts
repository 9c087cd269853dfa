import type { Endpoint } from "@steppe/api";
import { errorMessage } from "@steppe/shared";
import { readJson } from "@steppe/shared/json";
import {
  CSI_NODE_PATHS,
  type CSICallResult,
  type CSIControllerCall,
  type CSINodeExpansion,
  type CSIVolumeUse,
} from "@steppe/structs";

import type { NodeCsi } from "../csi/node-csi.js";
import { PluginError } from "../csi/plugin-call.js";
import { SERVICES } from "../csi/protocol.js";
import type { AllocationSet } from "../node/allocation-set.js";
import { jsonResponse, type NodeRequest, type NodeResponse } from "./message.js";

type Operation = (request: NodeRequest) => Promise<NodeResponse>;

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

export function csiOperations(csi: NodeCsi, allocations: AllocationSet): Record<keyof typeof CSI_ENDPOINTS, Operation> {
  return {
    callCSIController: operation(async (call: CSIControllerCall) => {
      if (SERVICES[call.Method] !== "Controller")
        throw new PluginError("UNIMPLEMENTED", "this node agent does not know the method");
      return await csi.callController(call);
    }),
    releaseNodeCSIVolume: operation(async (use: CSIVolumeUse) => {
      if (allocations.get(use.AllocID)?.terminal === false)
        throw new PluginError("FAILED_PRECONDITION", `allocation ${use.AllocID} is still running`);
      await csi.mounter.unpublish(csi.journal.get(use.AllocID, use.VolumeID)?.use ?? use);
      return {};
    }),
    expandNodeCSIVolume: operation((expansion: CSINodeExpansion) => csi.mounter.expand(expansion)),
  };
}

/** A failed call is a result, so that the server can tell it from a node that it cannot reach. */
function operation<Body>(run: (body: Body) => Promise<object>): Operation {
  return async (request) => {
    let result: CSICallResult;
    try {
      result = { Response: await run(readJson((await request.readBody()) ?? Buffer.alloc(0), "the body") as Body) };
    } catch (error) {
      const { status, reason } =
        error instanceof PluginError ? error : { status: "INTERNAL", reason: errorMessage(error) };
      result = { Error: { Code: status, Message: reason } };
    }
    return jsonResponse(result);
  };
}
