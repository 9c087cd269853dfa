import { nowNs } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  AllocDesiredStatus,
  AllocUpdateRequestSchema,
  clientTerminal,
  decode,
  EvalTrigger,
  type Evaluation,
  findGroup,
  JobType,
  type Node,
  type NodeContactResponse,
  NodeEligibility,
  NodeHeartbeatRequestSchema,
  NodeRegisterRequestSchema,
  NodeStatus,
  serverTerminal,
} from "@steppe/structs";
import { originOf } from "@steppe/peers";
import { jobKey } from "@steppe/state";

import type { ServerContext } from "@steppe/server-context";
import { NODE_SECRET_HEADER, type ParsedRequest, sameSecret, type WriteResult } from "@steppe/pipeline";
import type { Handlers } from "./nomad-context.js";
import { nodeEvaluations, jobEvaluation } from "@steppe/leader";
import { provenNode } from "./access.js";
import { written } from "./answers.js";
import { errors } from "./errors.js";
import { wholeID } from "./ids.js";
import { drainStrategyOf } from "./nodes.js";
import { checkIntroduction, newIdentity } from "./node-introductions.js";

/** What an agent may say of its own node. `disconnected` and the like are for servers to find. */
const REPORTED: readonly string[] = [NodeStatus.initializing, NodeStatus.ready, NodeStatus.down];

/** What node agents call, authorized by their node's secret. */
export const nodeAgentHandlers = {
  registerNode: async (context, request) => {
    const body = decode(NodeRegisterRequestSchema, request.body ?? {});
    const node = checkedNode(request, body.Node);
    const before = context.state.get("nodes", node.ID);
    if (before && !sameSecret(before.SecretID, node.SecretID)) throw errors.permissionDenied();
    await checkIntroduction(context, { node, before }, body, request.source.certifiedNames);
    // A repeated registration that changes nothing (an agent that was restarted) still starts the deadline anew.
    const evaluations = changesPlacement(before, node) ? nodeEvaluations(context, node) : [];
    const { index } = await context.propose("nodeRegister", { node, nowMs: context.clock.nowMs(), evaluations });
    if (before && wasDrainedByItself(before)) await takeBack(context, node);
    return contact(context, node, index, body.WantsIdentity);
  },

  heartbeatNode: async (context, request) => {
    const node = provenNode(context.state, request);
    const {
      Status: status,
      WantsIdentity: wants,
      Drain: drain,
    } = decode(NodeHeartbeatRequestSchema, request.body ?? {});
    if (!REPORTED.includes(status)) throw errors.invalidNodeStatus();
    if (drain) {
      const nowMs = context.clock.nowMs();
      const drainStrategy = drainStrategyOf(drain, node, nowMs);
      const change = { nodeID: node.ID, drainStrategy, markEligible: false, nowMs, meta: SHUTDOWN, evaluations: [] };
      return contact(context, node, (await context.propose("nodeDrain", change)).index, wants);
    }
    // The usual case writes nothing: a heartbeat costs one timer.
    if (status === node.Status) return contact(context, node, node.ModifyIndex, wants);
    const back = node.Status === NodeStatus.down || node.Status === NodeStatus.disconnected;
    const { index } = await context.propose("nodeStatusUpdate", {
      nodeID: node.ID,
      status,
      nowMs: context.clock.nowMs(),
      ...(back ? { message: "Node reregistered by heartbeat" } : {}),
      evaluations: status === NodeStatus.initializing ? [] : nodeEvaluations(context, { ...node, Status: status }),
    });
    return contact(context, node, index, wants);
  },

  listNodeAssignments: (view, request) => {
    const node = provenNode(view, request);
    const all = view.byIndex("allocations", "byNode", node.ID);
    // The agent's own reports move ModifyIndex only: they must not wake the agent.
    const index = all.reduce((highest, alloc) => Math.max(highest, alloc.AllocModifyIndex), 1);
    // What the agent has seen already it gets as a stub: a placement on a full node costs what the placement costs.
    const seenIndex = request.query.integer("index") ?? 0;
    const full = request.query.get("jobs") === "once" ? withJobsOnce() : (alloc: Allocation) => alloc;
    const data = all
      .filter((alloc) => !(serverTerminal(alloc) && clientTerminal(alloc)))
      .map((alloc) => (alloc.AllocModifyIndex > seenIndex ? full(alloc) : assignmentStub(alloc)));
    return { data, index };
  },

  updateNodeAllocations: async (context, request) => {
    const node = provenNode(context.state, request);
    const { Allocs } = decode(AllocUpdateRequestSchema, request.body ?? {});
    const pairs = (Allocs ?? []).flatMap((update) => {
      const alloc = context.state.get("allocations", update.ID);
      // An agent speaks for the allocations of its own node only.
      return alloc?.NodeID === node.ID ? [{ update, alloc }] : [];
    });
    if (pairs.length === 0) return written(context.state.index, {});
    const failed = pairs.filter(({ update, alloc }) => needsReplacing(alloc, update.ClientStatus));
    const back = pairs.filter(({ update, alloc }) => isBack(alloc, update.ClientStatus));
    const { index } = await context.propose("allocClientUpdate", {
      allocs: pairs.map(({ update }) => update),
      evaluations: jobEvaluations(
        context,
        new Map([
          ...back.map(({ alloc }) => [alloc, EvalTrigger.reconnect] as const),
          ...failed.map(({ alloc }) => [alloc, EvalTrigger.retryFailedAlloc] as const),
        ]),
      ),
      nowNs: nowNs(context.clock),
    });
    return written(index, {});
  },
} satisfies Partial<Handlers>;

/** What a drain says of itself that a node asked for as its agent stopped. */
const SHUTDOWN = { message: "the agent stops" };

/** Unless somebody has said since that it is to take no part. */
function wasDrainedByItself({ SchedulingEligibility: eligibility, LastDrain: drain, Events: events }: Node): boolean {
  if (eligibility !== NodeEligibility.ineligible || drain?.Meta?.["message"] !== SHUTDOWN.message) return false;
  const said = (events ?? []).filter(({ Subsystem, Message }) => Subsystem === "Drain" || Message.includes("eligible"));
  return said.at(-1)?.Subsystem === "Drain";
}

/** The agent is there again: nobody has to remember to let the node take part. */
async function takeBack(context: ServerContext, node: Node): Promise<void> {
  const change = { nodeID: node.ID, drainStrategy: null, markEligible: true, nowMs: context.clock.nowMs(), meta: null };
  await context.propose("nodeDrain", { ...change, evaluations: nodeEvaluations(context, node) });
}

const assignmentStub = ({ ID, AllocModifyIndex, DesiredStatus }: Allocation) => ({
  ID,
  AllocModifyIndex,
  DesiredStatus,
});

/**
 * A job that many allocations share is the biggest part of each: the first of them has it, and the others name that one in `JobOf`.
 * Agents of before did not ask for that.
 */
function withJobsOnce(): (alloc: Allocation) => object {
  const holders = new Map<Allocation["Job"], string>();
  return (alloc) => {
    const holder = holders.get(alloc.Job);
    if (holder !== undefined) return { ...alloc, Job: undefined, JobOf: holder };
    holders.set(alloc.Job, alloc.ID);
    return alloc;
  };
}

/** The node of a registration. @throws 4xx */
function checkedNode(request: ParsedRequest<"id">, node: Node | null): Node {
  if (!node) throw errors.nodeMissing();
  const given = node;
  if (!given.ID) throw errors.nodeFieldMissing({ field: "node ID" });
  if (!given.Datacenter) throw errors.nodeFieldMissing({ field: "datacenter" });
  if (!given.Name) throw errors.nodeFieldMissing({ field: "node name" });
  if (wholeID("node", given.ID) !== request.params.id) throw errors.nodeIDMismatch();
  given.SecretID ||= request.header(NODE_SECRET_HEADER) ?? "";
  if (!given.SecretID) throw errors.nodeFieldMissing({ field: "node secret ID" });
  if (!sameSecret(given.SecretID, request.header(NODE_SECRET_HEADER))) throw errors.permissionDenied();
  given.Status ||= NodeStatus.initializing;
  if (!REPORTED.includes(given.Status)) throw errors.invalidNodeStatus();
  return given;
}

/** Jobs may be placed differently than before. */
function changesPlacement(before: Node | undefined, after: Node): boolean {
  if (!before) return after.Status === NodeStatus.ready;
  return before.Status !== after.Status || before.ComputedClass !== after.ComputedClass;
}

/** Starts the node's deadline anew, and tells the agent when to be heard again and where the servers are. */
async function contact(
  context: ServerContext,
  node: Node,
  index: number,
  wantsIdentity: boolean,
): Promise<WriteResult> {
  const { members, config, duties, state } = context;
  const data: NodeContactResponse = {
    HeartbeatTTL: duties.heartbeat(node.ID) * 1e6,
    Servers: members
      .members()
      .filter((member) => member.region === config.region && member.status === "alive")
      .map((member) => member.httpAddress),
    Index: index,
    SchedulingEligibility: (state.get("nodes", node.ID) ?? node).SchedulingEligibility,
    ClusterID: originOf(state),
  };
  const identity = wantsIdentity ? await newIdentity(context, node) : undefined;
  return { data: identity === undefined ? data : { ...data, SignedIdentity: identity }, index };
}

/** The allocation has just ended though nobody wants it to, and the scheduler may want to replace it. */
function needsReplacing(alloc: Allocation, status: string): boolean {
  if (status === alloc.ClientStatus || alloc.DesiredStatus !== AllocDesiredStatus.run) return false;
  // A service runs until it is stopped: its agent has ended it, as one does that takes its tasks along when it goes.
  if (status === AllocClientStatus.complete)
    return alloc.Job.Type === JobType.service || alloc.Job.Type === JobType.system;
  if (status !== AllocClientStatus.failed || alloc.FollowupEvalID) return false;
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  return group?.ReschedulePolicy !== null;
}

/** The allocation was given up for unknown, and its agent reports it again. */
function isBack(alloc: Allocation, status: string): boolean {
  return (
    alloc.ClientStatus === AllocClientStatus.unknown &&
    status !== AllocClientStatus.unknown &&
    alloc.DesiredStatus === AllocDesiredStatus.run
  );
}

/** One evaluation for each job of the allocations, triggered by what befell the first of them. */
function jobEvaluations(context: ServerContext, triggers: ReadonlyMap<Allocation, string>): Evaluation[] {
  const byJob = new Map<string, Evaluation>();
  for (const [alloc, trigger] of triggers) {
    const key = jobKey(alloc.Namespace, alloc.JobID);
    const job = context.state.get("jobs", key);
    if (!job || job.Stop || byJob.has(key)) continue;
    byJob.set(key, jobEvaluation(context, job, trigger, { JobModifyIndex: job.ModifyIndex }));
  }
  return [...byJob.values()];
}
