import type { ServerContext } from "@steppe/server-context";
import { bodyText, makeRequest } from "@steppe/pipeline";
import { type ClusterUsageHistory, type Node, NodeStatus, sumUsageHistories, type UsageHistory } from "@steppe/structs";

import type { Handlers } from "./nomad-context.js";

/** A node that hangs must not keep the others from being told. */
const ANSWER_MAX_MS = 3000;
/** Twelve hours are some 10 KB. */
const ANSWER_BYTES_MAX = 256 * 1024;
const NODES_AT_ONCE = 64;
/** Nodes look once in a minute: whoever asks in between is told the same. */
const KEPT_MS = 5000;

interface Kept {
  readonly atMs: number;
  readonly answer: Promise<ClusterUsageHistory>;
}

const kept = new WeakMap<ServerContext, Kept>();

/** What all nodes use together. Each keeps its own history; a server adds them up when somebody looks. */
export const clusterUsageHandlers = {
  getClusterUsageHistory: async (context) => {
    const atMs = context.clock.monotonicMs();
    let known = kept.get(context);
    if (known === undefined || atMs - known.atMs > KEPT_MS) kept.set(context, (known = { atMs, answer: sum(context) }));
    return { data: await known.answer };
  },
} satisfies Partial<Handlers>;

async function sum(context: ServerContext): Promise<ClusterUsageHistory> {
  const { state, clock } = context;
  const nodes = [...state.scan("nodes")].filter(({ Status }) => Status === NodeStatus.ready);
  // Added up in parts: thousands at once would hold everything else up.
  const sums: UsageHistory[] = [];
  let told = 0;
  for (let from = 0; from < nodes.length; from += NODES_AT_ONCE) {
    const answers = await Promise.all(nodes.slice(from, from + NODES_AT_ONCE).map((node) => ask(context, node)));
    const histories = answers.filter((answer) => answer !== undefined);
    sums.push(sumUsageHistories(histories, clock.nowMs()));
    told += histories.length;
  }
  return { ...sumUsageHistories(sums, clock.nowMs()), Nodes: told, Silent: nodes.length - told };
}

/** Undefined of a node that cannot be reached, or is too old to keep any. */
async function ask(context: ServerContext, node: Node): Promise<UsageHistory | undefined> {
  const signal = AbortSignal.timeout(ANSWER_MAX_MS);
  try {
    const answer = await context.nodeAgents.serve(node, makeRequest({ url: "/v1/client/usage" }, { signal }));
    const text = await bodyText(answer, ANSWER_BYTES_MAX);
    return answer.status === 200 ? (JSON.parse(text) as UsageHistory) : undefined;
  } catch {
    return undefined;
  }
}
