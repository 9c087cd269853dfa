import { isHashOf } from "@steppe/access";
import { nowNs, NS_PER_MS } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  type AllocClientUpdate,
  AllocDesiredStatus,
  AllocUpdateRequestSchema,
  clientTerminal,
  decode,
  DependencyStatusRequestSchema,
  EvalTrigger,
  type Evaluation,
  findGroup,
  lacksEnvQuoting,
  lacksReplacement,
  isShuttingDown,
  isSilentNode,
  isUnreachableNode,
  JobType,
  NETWORK_KEYS,
  type Node,
  type NodeContactResponse,
  NodeEligibility,
  NodeHeartbeatRequestSchema,
  NodeRegisterRequestSchema,
  NodeStatus,
  serverTerminal,
  servicesOf,
  SILENT_NODES_LOG_VERSION,
  wasEvicted,
} from "@steppe/structs";
import {
  clusterOf,
  formerClustersOf,
  hasUnrecordedRecovery,
  originOf,
  requiredLogVersion,
  restoredAt,
} from "@steppe/peers";
import { retriesImages, stopsOnClient, wasStoppedOnClient } from "@steppe/scheduler";
import { jobKeyOf } from "@steppe/state";

import { limitEnvQuoting, type ServerContext } from "@steppe/server-context";
import { NODE_SECRET_HEADER, type ParsedRequest, sameSecret, type WriteResult } from "@steppe/pipeline";
import type { Handlers } from "../nomad-context.js";
import { assignedConfinement, heartbeatIntervalMs, jobEvaluation, nodeEvaluations } from "@steppe/leader";
import { errors } from "../../errors.js";
import { authenticatedNode, isSecretOf } from "../authorization.js";
import { parseID } from "../ids.js";
import { withMachine } from "../machines/machines.js";
import { assignedNamespace, onlyNamespace } from "../namespaces/confinement.js";
import { refusalOfReport } from "../report-order.js";
import { writeResult } from "../response-meta.js";
import { withoutVaultFallback } from "../vault.js";
import { awaitedEnd, predecessorWait } from "./awaited-predecessors.js";
import { contactedNodes, dependencyStatus } from "./dependency-status.js";
import { assignedDisk, hasStickyDisk, recordDiskState, releaseIndex } from "./node-disks.js";
import { checkHolder, noteHolder, refuseDuplicate } from "./node-holders.js";
import { checkIntroduction, newIdentity } from "./node-introductions.js";
import { keptAllocations, requireReachable, requireReturned } from "./node-return.js";
import { drainStrategyOf } from "./nodes.js";
import { withBoundedTaskStates } from "./task-state-limits.js";

/** The statuses that a node agent may report. Only the servers set others, such as `disconnected`. */
const REPORTABLE_STATUSES: readonly string[] = [NodeStatus.initializing, NodeStatus.ready, NodeStatus.down];

/** The endpoints that node agents call, authenticated by the node's secret. */
export const nodeAgentHandlers = {
  registerNode: async (context, request) => {
    const body = decode(NodeRegisterRequestSchema, request.body ?? {});
    if (body.RefusedAgent) {
      const holder = context.state.get("nodes", request.params.id);
      if (!holder || !sameSecret(holder.SecretID, request.header(NODE_SECRET_HEADER))) throw errors.permissionDenied();
      return await refuseDuplicate(context, holder, body.RefusedAgent);
    }
    const { certifiedNames } = request.source;
    const node = withMachine(context, withoutVaultFallback(context, checkedNode(request, body.Node)), certifiedNames);
    const stored = context.state.get("nodes", node.ID);
    const isOwn = stored !== undefined && isSecretOf(context.state, stored, node.SecretID);
    const refusal = isOwn ? refusalOfReport(context, request, "registrations", body.Order) : undefined;
    if (refusal)
      return writeResult(context.state.index, { HeartbeatTTL: 0, Servers: [], SchedulingEligibility: "", ...refusal });
    const before = await replacedNode(context, node, body);
    await checkIntroduction(context, { node, before }, body, certifiedNames);
    const { index } = await context.duties.returnNode(node.ID, () => {
      // A registration that changes nothing, as after a restart, needs no evaluations but still resets the heartbeat
      // timer.
      const evaluations = changesPlacement(before, node) ? nodeEvaluations(context, node) : [];
      const registration = { node: withShutdownSilence(context, node), nowMs: context.clock.nowMs(), evaluations };
      const kept = keptAllocations(context.state, before && context.state.get("nodes", node.ID), node);
      return context.propose("nodeRegister", { ...registration, ...kept });
    });
    if (lacksEnvQuoting(node)) await limitEnvQuoting(context);
    await recordDiskState(context, before, node);
    if (before && wasDrainedByItself(before)) await restoreEligibility(context, node);
    return heartbeatResponse(context, node, index, body.WantsIdentity);
  },

  heartbeatNode: async (context, request) => {
    const node = authenticatedNode(context.state, request, { exactly: true });
    const {
      Status: status,
      WantsIdentity: wants,
      Drain: drain,
      Report: report,
    } = decode(NodeHeartbeatRequestSchema, request.body ?? {});
    if (!REPORTABLE_STATUSES.includes(status)) throw errors.invalidNodeStatus();
    if (report) context.problems?.noteReport(node.ID, report);
    if (drain) {
      const nowMs = context.clock.nowMs();
      const drainStrategy = drainStrategyOf(drain, node, nowMs);
      const change = { nodeID: node.ID, drainStrategy, markEligible: false, nowMs, meta: SHUTDOWN, evaluations: [] };
      return heartbeatResponse(context, node, (await context.propose("nodeDrain", change)).index, wants);
    }
    // An ordinary heartbeat writes nothing, and only resets a timer.
    if (status === node.Status) return heartbeatResponse(context, node, node.ModifyIndex, wants);
    const { index } = await context.duties.returnNode(node.ID, () =>
      context.propose("nodeStatusUpdate", {
        nodeID: node.ID,
        status,
        nowMs: context.clock.nowMs(),
        ...(isUnreachableNode(node) ? { message: "Node reregistered by heartbeat" } : {}),
        ...keptAllocations(context.state, context.state.get("nodes", node.ID), { ...node, Status: status }),
        evaluations: status === NodeStatus.initializing ? [] : nodeEvaluations(context, { ...node, Status: status }),
      }),
    );
    return heartbeatResponse(context, node, index, wants);
  },

  listNodeAssignments: (view, request, { config }) => {
    const node = authenticatedNode(view, request);
    requireReturned(view, node);
    const all = view.byIndex("allocations", "byNode", node.ID).map(withPromotionIndex);
    // Use AllocModifyIndex. The agent's own updates change only ModifyIndex, and must not wake its blocking query.
    // The node's own index rises when it returns, also if the collector has deleted its lost allocations meanwhile.
    let index = all.reduce((highest, alloc) => Math.max(highest, alloc.AllocModifyIndex), node.ModifyIndex);
    // No row has the empty value. This gives the index of the last collection, but does not wake every node for it.
    index = Math.max(index, view.valueIndex("allocations", "byNode", ""));
    // Send only stubs of allocations that the agent already has, so that a placement on a full node stays cheap.
    const seenIndex = request.query.integer("index") ?? 0;
    const full = request.query.get("jobs") === "once" ? withJobsOnce() : (alloc: Allocation) => alloc;
    const data = all.flatMap((alloc) => {
      const [wait, end] = [predecessorWait(view, alloc), awaitedEnd(view, alloc)];
      index = Math.max(index, wait.index, end.index);
      if (!isAssigned(alloc)) return [];
      const row = alloc.AllocModifyIndex > seenIndex ? full(alloc) : assignmentStub(alloc);
      const disk = assignedDisk(view, alloc);
      if (disk?.DiskReleased ?? disk?.DiskStranded) index = Math.max(index, releaseIndex(view, alloc));
      const confinement = assignedConfinement(view, alloc, config.settings.cluster_network_range);
      const awaited = wait.awaitedID === undefined ? undefined : { AwaitedAllocation: wait.awaitedID };
      const namespace = assignedNamespace(view, alloc);
      return disk || confinement || awaited || namespace || end.fields
        ? { ...row, ...disk, ...confinement, ...awaited, ...namespace, ...end.fields }
        : row;
    });
    return { data, index };
  },

  // This writes nothing, but only the leader knows which nodes are in contact.
  fetchDependencyStatus: async (context, request) => {
    const node = authenticatedNode(context.state, request);
    const { AllocID, DownAllocIDs } = decode(DependencyStatusRequestSchema, request.body ?? {});
    const alloc = context.state.get("allocations", AllocID);
    if (alloc?.NodeID !== node.ID) throw errors.permissionDenied();
    return { data: await dependencyStatus(context, alloc, new Set(DownAllocIDs)) };
  },

  updateNodeAllocations: async (context, request) => {
    const node = authenticatedNode(context.state, request);
    requireReachable(context.state, node);
    const { Allocs, Order } = decode(AllocUpdateRequestSchema, request.body ?? {});
    const refusal = refusalOfReport(context, request, "allocations", Order);
    if (refusal) return writeResult(context.state.index, refusal);
    // Each update rewrites its whole allocation on every server, so only the last of one allocation counts.
    const latest = new Map((Allocs ?? []).map((update) => [update.ID, update]));
    const pairs = [...latest.values()].flatMap((update) => {
      const alloc = context.state.get("allocations", update.ID);
      // A node agent may update only the allocations of its own node.
      if (alloc?.NodeID !== node.ID) return [];
      // Its resources may be another's by now. An agent that orders its reports stops it by itself.
      if (Order && revives(alloc, update.ClientStatus)) return [];
      return [{ update: withBoundedTaskStates(update, alloc), alloc }];
    });
    if (pairs.length === 0) return writeResult(context.state.index, {});
    const failed = pairs.filter(({ update, alloc }) => needsReplacing(alloc, update));
    const reconnected = pairs.filter(({ update, alloc }) => hasReconnected(alloc, update.ClientStatus));
    const { index } = await context.propose("allocClientUpdate", {
      allocs: pairs.map(({ update }) => update),
      evaluations: jobEvaluations(
        context,
        new Map([
          ...reconnected.map(({ alloc }) => [alloc, EvalTrigger.reconnect] as const),
          ...failed.map(({ alloc }) => [alloc, EvalTrigger.retryFailedAlloc] as const),
        ]),
      ),
      nowNs: nowNs(context.clock),
    });
    return writeResult(index, {});
  },
} satisfies Partial<Handlers>;

/** The row that a registration replaces, if its agent may do that. @throws 403, 409, 503 */
async function replacedNode(
  context: ServerContext,
  node: Node,
  claim: Parameters<typeof checkHolder>[3],
): Promise<Node | undefined> {
  for (;;) {
    const before = context.state.get("nodes", node.ID);
    if (!before) return undefined;
    if (!isSecretOf(context.state, before, node.SecretID) && !isHashOf(before.SecretID, node.SecretID))
      throw errors.permissionDenied();
    await checkHolder(context, before, node, claim);
    // The check can take seconds, in which the node may have gone down, or another agent may have registered.
    if (context.state.get("nodes", node.ID) === before) return before;
  }
}

/** The leader would mark the node a moment later, but the registration's own evaluations must not place work on it. */
function withShutdownSilence({ state, clock }: ServerContext, node: Node): Node {
  const canBeSilent = node.Status === NodeStatus.ready && requiredLogVersion(state) >= SILENT_NODES_LOG_VERSION;
  return canBeSilent && isShuttingDown(node) ? { ...node, SilentSince: Math.ceil(clock.nowMs() / 1000) } : node;
}

/** The metadata of a drain that a node agent requested when it shut down. */
const SHUTDOWN = { message: "the agent stops" };

/** Whether the node is ineligible only because of its own shutdown drain, with no operator change since. */
function wasDrainedByItself({ SchedulingEligibility: eligibility, LastDrain: drain, Events: events }: Node): boolean {
  if (eligibility !== NodeEligibility.ineligible || drain?.Meta?.["message"] !== SHUTDOWN.message) return false;
  const changes = (events ?? []).filter(
    ({ Subsystem, Message }) => Subsystem === "Drain" || Message.includes("eligible"),
  );
  return changes.at(-1)?.Subsystem === "Drain";
}

/** Makes a node eligible again when its agent returns after a shutdown drain, so that no operator has to. */
async function restoreEligibility(context: ServerContext, node: Node): Promise<void> {
  const change = { nodeID: node.ID, drainStrategy: null, markEligible: true, nowMs: context.clock.nowMs(), meta: null };
  await context.propose("nodeDrain", { ...change, evaluations: nodeEvaluations(context, node) });
}

/**
 * A node may delete the files of an allocation that is not listed. A lost one may still run, and a replacement may
 * still need a sticky disk, so those are listed until the servers collect them.
 */
function isAssigned(alloc: Allocation): boolean {
  return !serverTerminal(alloc) || !clientTerminal(alloc) || alloc.ClientStatus === "lost" || hasStickyDisk(alloc);
}

/**
 * A promotion does not advance the stored AllocModifyIndex, but the node must learn of it to replace a service's
 * `canary_tags` and `canary_meta`.
 */
function withPromotionIndex(alloc: Allocation): Allocation {
  const { Canary = true, ModifyIndex: index = 0 } = alloc.DeploymentStatus ?? {};
  // After a restore, the index can be one of the former cluster.
  if (Canary || index <= alloc.AllocModifyIndex || index > alloc.ModifyIndex) return alloc;
  const group = alloc.Job.TaskGroups?.find(({ Name }) => Name === alloc.TaskGroup);
  const services = group ? servicesOf(group) : [];
  const differs = services.some(({ CanaryTags, CanaryMeta }) => CanaryTags?.length || CanaryMeta);
  return differs ? { ...alloc, AllocModifyIndex: index } : alloc;
}

const assignmentStub = ({ ID, AllocModifyIndex, DesiredStatus, ClientStatus }: Allocation) => ({
  ID,
  AllocModifyIndex,
  DesiredStatus,
  ClientStatus,
});

/**
 * Sends a shared job only once, since it is the largest part of an allocation. Later allocations have the first one's
 * ID in `JobOf` instead. Older node agents do not request this format.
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

/** Validates the node of a registration. @throws 4xx */
function checkedNode(request: ParsedRequest<"id">, node: Node | null): Node {
  if (!node) throw errors.nodeMissing();
  // Only the leader marks a node as silent.
  const { SilentSince: _, ...given } = node;
  if (!given.ID) throw errors.nodeFieldMissing({ field: "node ID" });
  if (!given.Datacenter) throw errors.nodeFieldMissing({ field: "datacenter" });
  if (!given.Name) throw errors.nodeFieldMissing({ field: "node name" });
  if (parseID("node", given.ID) !== request.params.id) throw errors.nodeIDMismatch();
  given.SecretID ||= request.header(NODE_SECRET_HEADER) ?? "";
  if (!given.SecretID) throw errors.nodeFieldMissing({ field: "node secret ID" });
  if (!sameSecret(given.SecretID, request.header(NODE_SECRET_HEADER))) throw errors.permissionDenied();
  given.Status ||= NodeStatus.initializing;
  if (!REPORTABLE_STATUSES.includes(given.Status)) throw errors.invalidNodeStatus();
  return given;
}

/** Whether a registration may affect where jobs can be placed. */
function changesPlacement(before: Node | undefined, after: Node): boolean {
  if (!before) return after.Status === NodeStatus.ready;
  return isSilentNode(before) || before.Status !== after.Status || before.ComputedClass !== after.ComputedClass;
}

/** Resets the node's heartbeat timer, and responds with its TTL and the servers' addresses. */
async function heartbeatResponse(
  context: ServerContext,
  node: Node,
  index: number,
  wantsIdentity: boolean,
): Promise<WriteResult> {
  const { members, config, duties, state } = context;
  contactedNodes(context).add(node.ID);
  const [duplicate, former] = [noteHolder(context, node.ID), formerClustersOf(state)];
  const { SchedulingEligibility, LastMissedHeartbeatIndex } = state.get("nodes", node.ID) ?? node;
  const intervalMs = heartbeatIntervalMs(config.settings, state.count("nodes"), node);
  // An ID that is about to change would make the node refuse these servers until its next heartbeat.
  const raftClusterID = hasUnrecordedRecovery(context) ? "" : clusterOf(state);
  const data: NodeContactResponse = {
    HeartbeatTTL: duties.heartbeat(node.ID) * NS_PER_MS,
    ...(intervalMs !== undefined && { HeartbeatInterval: Math.round(intervalMs) * NS_PER_MS }),
    OrdersRestarts: true,
    OnlyNamespace: onlyNamespace(state),
    Servers: members
      .members()
      .filter((member) => member.region === config.region && member.status === "alive")
      .map((member) => member.httpAddress),
    Index: index,
    SchedulingEligibility,
    ClusterID: originOf(state),
    RestoredAt: restoredAt(state),
    ...(LastMissedHeartbeatIndex > 0 && { LastMissedHeartbeatIndex }),
    ...(raftClusterID !== "" && { RaftClusterID: raftClusterID }),
    ...(former.length > 0 && { FormerClusters: [...former] }),
    ...(duplicate !== undefined && { Duplicate: duplicate }),
    ...(state.get("clusterNetwork", NETWORK_KEYS.range) && { HasClusterNetwork: true }),
    ...(isShuttingDown(node) && { LastCopies: duties.lastCopiesOn(node.ID) }),
  };
  const identity = wantsIdentity ? await newIdentity(context, node) : undefined;
  return { data: identity === undefined ? data : { ...data, SignedIdentity: identity }, index };
}

/** Whether an allocation that should be running has just finished, so that the scheduler may have to replace it. */
function needsReplacing(alloc: Allocation, { ClientStatus: status, TaskStates }: AllocClientUpdate): boolean {
  if (status === alloc.ClientStatus) return false;
  // The replacement of a lost allocation need not wait for the rest of `stop_on_client_after`.
  if (alloc.DesiredStatus !== AllocDesiredStatus.run)
    return clientTerminal({ ClientStatus: status }) && lacksReplacement(alloc) && stopsOnClient(alloc);
  const group = findGroup(alloc.Job, alloc.TaskGroup);
  if (status === AllocClientStatus.complete) {
    // A group without main tasks completes by itself, and so would each replacement, without end.
    if (group?.Tasks.every((task) => task.Lifecycle)) return false;
    if (wasStoppedOnClient({ ...alloc, ClientStatus: status, TaskStates })) return true;
    // Any other service has been stopped by its node agent, for example while shutting down.
    return alloc.Job.Type === JobType.service || alloc.Job.Type === JobType.system;
  }
  if (status !== AllocClientStatus.failed) return false;
  if (group?.ReschedulePolicy !== null) return true;
  return wasEvicted(Object.values(TaskStates ?? {})) || retriesImages({ ...alloc, TaskStates });
}

/** Whether an allocation still runs although a restored snapshot has it as ended. */
function revives(alloc: Allocation, status: string): boolean {
  if (alloc.DesiredStatus !== AllocDesiredStatus.run || alloc.ClientStatus === AllocClientStatus.lost) return false;
  return hasEndedButIsLive(alloc, status);
}

const hasEndedButIsLive = (alloc: Allocation, status: string): boolean =>
  clientTerminal(alloc) && (status === AllocClientStatus.pending || status === AllocClientStatus.running);

/** Whether an allocation that may have been replaced is being reported again: one that is `unknown`, or has ended. */
function hasReconnected(alloc: Allocation, status: string): boolean {
  // The result of lost batch work counts if its replacement has ended without one.
  const isLateResult = alloc.ClientStatus === AllocClientStatus.lost && status === AllocClientStatus.complete;
  if (isLateResult && alloc.Job.Type === JobType.batch && alloc.NextAllocation) return true;
  if (alloc.DesiredStatus !== AllocDesiredStatus.run) return false;
  if (hasEndedButIsLive(alloc, status)) return true;
  return alloc.ClientStatus === AllocClientStatus.unknown && status !== AllocClientStatus.unknown;
}

/** One evaluation for each job of the allocations, with the trigger of the job's first allocation. */
function jobEvaluations(context: ServerContext, triggers: ReadonlyMap<Allocation, string>): Evaluation[] {
  const byJob = new Map<string, Evaluation>();
  for (const [alloc, trigger] of triggers) {
    const key = jobKeyOf(alloc);
    const job = context.state.get("jobs", key);
    if (!job || job.Stop || byJob.has(key)) continue;
    byJob.set(key, jobEvaluation(context, job, trigger, { JobModifyIndex: job.ModifyIndex }));
  }
  return [...byJob.values()];
}
