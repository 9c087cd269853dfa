import { mutexesOf, NS_PER_MS } from "@steppe/shared";
import { formatTimestamp } from "@steppe/state";
import {
  type Allocation,
  decode,
  type DrainStrategy,
  type Evaluation,
  failedEngines,
  type Node,
  NodeDrainRequestSchema,
  NodeEligibility,
  NodeEligibilityRequestSchema,
  nodeListStub,
  NodeSchema,
  redacted,
  ZERO_TIME,
} from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import type { Handlers } from "../nomad-context.js";
import { httpErrors, listSource, customList, type Query, type WriteHandler } from "@steppe/pipeline";
import { nodeEvaluations } from "@steppe/leader";
import { errors } from "../../errors.js";
import { allocView } from "../allocations/allocations.js";
import { checkIDPrefix, parseID } from "../ids.js";
import { writeMeta, writeResult } from "../response-meta.js";

/** A node as clients see it. The secret is removed, because it would let them impersonate the node. */
const withoutSecret = (node: Node): Node => redacted(NodeSchema, node);

const LISTS = new Map(
  [true, false].flatMap((resources) =>
    [true, false].flatMap((os) =>
      [true, false].flatMap((meta) =>
        [true, false].map((build) => {
          const variant = `${resources},${os},${meta},${build}`;
          const stub = (node: Node) => nodeListStub(node, { resources, os, meta, build });
          return [variant, listSource({ table: "nodes", order: "id", stub, variant })] as const;
        }),
      ),
    ),
  ),
);

/** Nodes: list, read, drain and purge. */
export const nodeHandlers = {
  listNodes: (_view, { query }) => {
    checkIDPrefix("node", query.get("prefix"));
    const extensions = `${query.bool("meta") ?? false},${query.bool("build") ?? false}`;
    const key = `${fieldFlag(query, "resources")},${fieldFlag(query, "os")},${extensions}`;
    return LISTS.get(key) as NonNullable<ReturnType<typeof LISTS.get>>;
  },

  getNode: (view, { params }) => {
    const id = parseID("node", params.id);
    const row = view.get("nodes", id);
    if (!row) return { missing: "node not found", index: view.rowIndex("nodes", id) };
    return { row, render: withoutSecret, index: row.ModifyIndex };
  },

  listNodeAllocations: (view, { params: { id }, identity }) => {
    const isAllowed = ({ Namespace }: Allocation): boolean => identity.allows("read-job", Namespace);
    return customList({
      table: "allocations",
      includes: (alloc) => alloc.NodeID === id && isAllowed(alloc),
      render: allocView,
      whole: () => ({
        rows: view.byIndex("allocations", "byNode", id).filter(isAllowed),
        render: allocView,
        index: view.valueIndex("allocations", "byNode", id),
      }),
    });
  },

  setNodeEligibility: oneAtATime(async (context, { params, body }) => {
    const { Eligibility: eligibility } = decode(NodeEligibilityRequestSchema, body ?? {});
    if (eligibility !== NodeEligibility.eligible && eligibility !== NodeEligibility.ineligible) {
      throw errors.invalidEligibility({ eligibility });
    }
    const node = existingNode(context, params.id);
    if (node.DrainStrategy && eligibility === NodeEligibility.eligible) throw errors.eligibleWhileDraining();
    if (node.SchedulingEligibility === eligibility) return nodeResponse(node.ModifyIndex, 0, []);
    // A copy with a sticky disk waits for a failed engine only while its node is eligible.
    const mayUnblock = eligibility === NodeEligibility.eligible || failedEngines(node).length > 0;
    const evaluations = mayUnblock ? nodeEvaluations(context, node) : [];
    const { index } = await context.propose("nodeEligibility", {
      nodeID: node.ID,
      eligibility,
      nowMs: context.clock.nowMs(),
      evaluations,
    });
    return nodeResponse(index, 0, evaluations);
  }),

  drainNode: oneAtATime(async (context, { params, body }) => {
    const { DrainSpec: spec, MarkEligible: markEligible, Meta: meta } = decode(NodeDrainRequestSchema, body ?? {});
    const node = existingNode(context, params.id);
    const nowMs = context.clock.nowMs();
    const drainStrategy = spec ? drainStrategyOf(spec, node, nowMs) : null;
    const becomesEligible = !drainStrategy && markEligible && node.SchedulingEligibility === NodeEligibility.ineligible;
    const evaluations = becomesEligible ? nodeEvaluations(context, node) : [];
    const { index } = await context.propose("nodeDrain", {
      nodeID: node.ID,
      drainStrategy,
      markEligible,
      nowMs,
      meta,
      evaluations,
    });
    return nodeResponse(index, index, evaluations);
  }),

  evaluateNode: async (context, { params }) => {
    const node = existingNode(context, params.id);
    const evaluations = nodeEvaluations(context, node);
    const index =
      evaluations.length === 0
        ? context.state.tableIndex("evaluations")
        : (await context.propose("evalUpsert", { evaluations })).index;
    return { data: nodeUpdateResponse(context, index, evaluations, node.SchedulingEligibility), index };
  },

  purgeNode: async (context, { params }) => {
    const node = existingNode(context, params.id);
    const evaluations = nodeEvaluations(context, node);
    const { index } = await context.propose("nodeDelete", { nodeIDs: [node.ID], evaluations });
    return { data: { ...nodeUpdateResponse(context, index, evaluations, ""), NodeModifyIndex: index }, index };
  },
} satisfies Partial<Handlers>;

/**
 * Runs the changes of one node's drain and eligibility in order. Otherwise a node could become eligible behind a drain
 * that is proposed but not yet applied, and would take new work as soon as it is empty.
 */
function oneAtATime(handler: WriteHandler<"id", ServerContext>): WriteHandler<"id", ServerContext> {
  return (context, request) =>
    mutexesOf(context.state).run(`node ${request.params.id.toLowerCase()}`, () => handler(context, request));
}

/** Parses a flag that adds fields to the node list. @throws 400 with Nomad's text for this list */
function fieldFlag(query: Query, name: string): boolean {
  try {
    return query.bool(name) ?? false;
  } catch (cause) {
    const reason = httpErrors.invalidBool({ name, value: query.get(name) ?? "" }).message;
    throw errors.nodeFields({ reason }, cause);
  }
}

function existingNode({ state }: ServerContext, id: string): Node {
  const node = state.get("nodes", parseID("node", id));
  if (!node) throw errors.nodeNotFound();
  return node;
}

/** The strategy for a requested drain. A drain in progress keeps its start time. */
export function drainStrategyOf(
  spec: { Deadline: number; IgnoreSystemJobs: boolean },
  node: Node,
  nowMs: number,
): DrainStrategy {
  return {
    Deadline: spec.Deadline,
    IgnoreSystemJobs: spec.IgnoreSystemJobs,
    ForceDeadline: spec.Deadline > 0 ? formatTimestamp(nowMs + spec.Deadline / NS_PER_MS) : ZERO_TIME,
    StartedAt: node.DrainStrategy?.StartedAt ?? formatTimestamp(nowMs),
  };
}

function nodeResponse(index: number, nodeModifyIndex: number, evaluations: readonly Evaluation[]) {
  return writeResult(index, {
    NodeModifyIndex: nodeModifyIndex,
    EvalIDs: evaluations.length > 0 ? evaluations.map((evaluation) => evaluation.ID) : null,
    EvalCreateIndex: evaluations.length > 0 ? index : 0,
  });
}

/** Nomad's response format for node updates. */
function nodeUpdateResponse(
  { raft, config, state, members }: ServerContext,
  index: number,
  evaluations: readonly Evaluation[],
  eligibility: string,
): Record<string, unknown> {
  const servers = members.members().filter((member) => member.region === config.region && member.status === "alive");
  return {
    HeartbeatTTL: 0,
    EvalIDs: evaluations.length > 0 ? evaluations.map((evaluation) => evaluation.ID) : null,
    EvalCreateIndex: evaluations.length > 0 ? index : 0,
    NodeModifyIndex: 0,
    Features: 0,
    LeaderRPCAddr: raft.leader()?.address ?? "",
    NumNodes: state.count("nodes"),
    Servers: servers.map((member) => ({
      RPCAdvertiseAddr: member.rpcAddress,
      RPCMajorVersion: 0,
      RPCMinorVersion: 0,
      Datacenter: member.datacenter,
    })),
    SchedulingEligibility: eligibility,
    SignedIdentity: null,
    ...writeMeta(index),
  };
}
