import { SteppeError } from "@steppe/shared";
import { type Allocation, findGroup, hasNodeFeature, type Node, PORT_FORWARD_FEATURE } from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import {
  type ApiRequest,
  type ApiResponse,
  type ParsedRequest,
  Query,
  TAKEN_OVER,
  withChanges,
  withoutParameters,
} from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { requireExec, requireNamespace } from "../authorization.js";
import { parseID } from "../ids.js";
import type { Handlers } from "../nomad-context.js";

/** Forwards the request to the node agent that runs the allocation. */
async function forwardToAllocation(context: ServerContext, request: ParsedRequest<"id">): Promise<ApiResponse> {
  const { alloc, node } = await locate(context, request);
  return await context.nodeAgents.serve(node, inNamespaceOf(alloc, request.source));
}

/** The node's audit log records the namespace of the query, which the caller must not choose. */
function inNamespaceOf({ Namespace }: Allocation, request: ApiRequest): ApiRequest {
  const given = withoutParameters(request.query.text, ["namespace"]);
  return withChanges(request, { query: new Query(`namespace=${Namespace}${given && `&${given}`}`) });
}

/** Finds the path's allocation and its node, and checks the caller's access to its namespace. @throws 404, 403 */
async function locate(
  context: ServerContext,
  request: ParsedRequest<"id">,
): Promise<{ alloc: Allocation; node: Node }> {
  const id = parseID("alloc", request.params.id);
  const alloc = await findOrCatchUp(context, () => context.state.get("allocations", id));
  if (!alloc) throw errors.unknownAllocation({ id });
  requireNamespace(request, alloc);
  const node = context.state.get("nodes", alloc.NodeID);
  if (!node) throw errors.unknownNode({ id: alloc.NodeID });
  return { alloc, node };
}

/** Forwards the request to the node that it names by ID or prefix, or else to this agent's own node. */
async function forwardToNode(context: ServerContext, request: ParsedRequest): Promise<ApiResponse> {
  const id = (request.params["id"] || request.query.get("node_id") || context.client?.nodeID()) ?? "";
  if (id === "") throw errors.notAClient();
  const node = await findOrCatchUp(context, () => findNode(context, id.toLowerCase()));
  if (!node) throw errors.unknownNode({ id });
  return await context.nodeAgents.serve(node, request.source);
}

/** Looks up a row on any server. If it is missing, the server catches up with the leader and looks again. */
async function findOrCatchUp<T>(context: ServerContext, find: () => T | undefined): Promise<T | undefined> {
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

/** The WebSocket close code "policy violation". */
const REFUSED = 1008;
/** The client may send input before it sees the close frame. */
const DISCARDED_BYTES_MAX = 64 * 1024;

/** Nomad's clients expect an unknown allocation as the reason of a closed WebSocket, not as a failed handshake. */
async function execOrClose(context: ServerContext, request: ParsedRequest<"id">): Promise<ApiResponse> {
  try {
    return await exec(context, request);
  } catch (error) {
    const { upgrade } = request.source;
    if (upgrade === undefined || !(error instanceof SteppeError) || error.code !== "unknownAllocation") throw error;
    await acceptAndClose(upgrade, error.message);
    return TAKEN_OVER;
  }
}

async function acceptAndClose({ message, socket, head }: NonNullable<ApiRequest["upgrade"]>, reason: string) {
  const { WebSocketServer } = await import("ws");
  const server = new WebSocketServer({ noServer: true, perMessageDeflate: false, maxPayload: DISCARDED_BYTES_MAX });
  server.handleUpgrade(message, socket, head, (session) => {
    session.on("error", () => session.terminate());
    session.close(REFUSED, reason);
  });
}

async function exec(context: ServerContext, request: ParsedRequest<"id">): Promise<ApiResponse> {
  const { alloc, node } = await locate(context, request);
  requireExec(request, alloc, request.query.get("task") ?? "");
  // Only a caller that could change the task's user in its job can choose another one.
  if (request.query.get("user") && !request.identity.allows("submit-job", alloc.Namespace))
    throw errors.permissionDenied();
  // Check this last. A browser hides why a WebSocket was rejected, so the page repeats the request without the upgrade.
  if (request.source.upgrade === undefined) throw errors.noWebSocket();
  return await context.nodeAgents.serve(node, inNamespaceOf(alloc, request.source));
}

/** The tasks share the ports, so the caller needs the right to run commands in each. */
async function forwardPort(context: ServerContext, request: ParsedRequest<"id">): Promise<ApiResponse> {
  const { alloc, node } = await locate(context, request);
  for (const { Name } of findGroup(alloc.Job, alloc.TaskGroup)?.Tasks ?? []) requireExec(request, alloc, Name);
  if (!hasNodeFeature(node, PORT_FORWARD_FEATURE)) throw errors.noPortForward({ node: node.Name });
  return await context.nodeAgents.serve(node, inNamespaceOf(alloc, request.source));
}

/** Endpoints that node agents serve. The server finds the node, authorizes the request and forwards it. */
export const clientHandlers = {
  listAllocationFiles: forwardToAllocation,
  statAllocationFile: forwardToAllocation,
  readAllocationFileAt: forwardToAllocation,
  catAllocationFile: forwardToAllocation,
  streamAllocationFile: forwardToAllocation,
  streamAllocationLogs: forwardToAllocation,
  getAllocationStatistics: forwardToAllocation,
  getAllocationUsageHistory: forwardToAllocation,
  listAllocationChecks: forwardToAllocation,
  showAllocationChecks: forwardToAllocation,
  restartAllocation: forwardToAllocation,
  signalAllocation: forwardToAllocation,
  execAllocation: execOrClose,
  forwardAllocationPort: forwardPort,
  collectAllocation: forwardToAllocation,
  snapshotAllocation: forwardToAllocation,
  getNodeStatistics: forwardToNode,
  getNodeUsageHistory: forwardToNode,
  collectNode: forwardToNode,
  collectNodeByPut: forwardToNode,
  getNodeMetadata: forwardToNode,
  setNodeMetadata: forwardToNode,
  getNodeIdentity: forwardToNode,
  renewNodeIdentity: forwardToNode,
} satisfies Partial<Handlers>;
