import type { Allocation, Node } from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import type { ApiResponse, ParsedRequest } from "@steppe/pipeline";
import type { Handlers } from "./nomad-context.js";
import { requireExec, requireNamespace } from "./access.js";
import { errors } from "./errors.js";
import { wholeID } from "./ids.js";

/** Hands the request to the agent of the node that the allocation is on. */
async function toAllocation(context: ServerContext, request: ParsedRequest<"id">): Promise<ApiResponse> {
  const { node } = await locate(context, request);
  return await context.nodeAgents.serve(node, request.source);
}

/** The allocation that the path names, and its node; access to its namespace has been checked. @throws 404, 403 */
async function locate(
  context: ServerContext,
  request: ParsedRequest<"id">,
): Promise<{ alloc: Allocation; node: Node }> {
  const id = wholeID("alloc", request.params.id);
  const alloc = await upToDate(context, () => context.state.get("allocations", id));
  if (!alloc) throw errors.unknownAllocation({ id });
  requireNamespace(request, alloc.Namespace);
  const node = context.state.get("nodes", alloc.NodeID);
  if (!node) throw errors.unknownNode({ id: alloc.NodeID });
  return { alloc, node };
}

/** Hands the request to the agent of the node that the request names by ID or prefix, or to the client of this very agent. */
async function toNode(context: ServerContext, request: ParsedRequest): Promise<ApiResponse> {
  const id = (request.params["id"] || request.query.get("node_id") || context.client?.nodeID()) ?? "";
  if (id === "") throw errors.notAClient();
  const node = await upToDate(context, () => findNode(context, id.toLowerCase()));
  if (!node) throw errors.unknownNode({ id });
  return await context.nodeAgents.serve(node, request.source);
}

/** Any server may be asked. One that does not know a row yet catches up with the leader before it says that there is none. */
async function upToDate<T>(context: ServerContext, find: () => T | undefined): Promise<T | undefined> {
  const found = find();
  if (found !== undefined) return found;
  await context.raft.readIndex();
  return find();
}

function findNode(context: ServerContext, id: string): Node | undefined {
  const found: Node[] = [];
  for (const node of context.state.scan("nodes", { prefix: id })) {
    if (found.push(node) > 1) throw errors.ambiguousNode({ id });
  }
  return found[0];
}

async function exec(context: ServerContext, request: ParsedRequest<"id">): Promise<ApiResponse> {
  const { alloc, node } = await locate(context, request);
  requireExec(request, alloc, request.query.get("task") ?? "");
  // Last, so that a browser's page, which is not told why its WebSocket was refused, can ask without one.
  if (request.source.upgrade === undefined) throw errors.noWebSocket();
  return await context.nodeAgents.serve(node, request.source);
}

/** What node agents answer: the server finds the node, checks access, and hands the request over. */
export const clientHandlers = {
  listAllocationFiles: toAllocation,
  statAllocationFile: toAllocation,
  readAllocationFileAt: toAllocation,
  catAllocationFile: toAllocation,
  streamAllocationFile: toAllocation,
  streamAllocationLogs: toAllocation,
  getAllocationStatistics: toAllocation,
  getAllocationUsageHistory: toAllocation,
  listAllocationChecks: toAllocation,
  showAllocationChecks: toAllocation,
  restartAllocation: toAllocation,
  signalAllocation: toAllocation,
  execAllocation: exec,
  collectAllocation: toAllocation,
  snapshotAllocation: toAllocation,
  getNodeStatistics: toNode,
  getNodeUsageHistory: toNode,
  collectNode: toNode,
  collectNodeByPut: toNode,
  getNodeMetadata: toNode,
  setNodeMetadata: toNode,
  getNodeIdentity: toNode,
  renewNodeIdentity: toNode,
} satisfies Partial<Handlers>;
