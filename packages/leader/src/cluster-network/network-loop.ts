import { isDeepStrictEqual } from "node:util";

import { requiredLogVersion } from "@steppe/peers";
import { assignmentKey, type Change, type PayloadOf, type ReadView } from "@steppe/state";
import {
  changesNodeStatus,
  CLUSTER_NETWORK_LOG_VERSION,
  isUnreachableNode,
  NETWORK_KEYS,
  type NetworkEntry,
  networkKey,
  rangeContains,
} from "@steppe/structs";

import type { LeaderContext } from "../loops/leader-context.js";
import type { FullPass, LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { type AssignedEntry, Assignments, rangeInForce } from "./assignments.js";
import {
  groupEntries,
  hasConnectedAllocations,
  isInClusterNetwork,
  namespaceEntries,
  nodeEntries,
  usesClusterNetwork,
} from "./entries.js";

type Update = PayloadOf<"clusterNetworkUpdate">;

/**
 * Keeps the entries of the cluster network in step with nodes, namespaces, jobs and allocations, so that node agents
 * follow a few small rows instead of all of those. A key is that of the range, a node, a namespace or a job's groups.
 * Nothing is written before the first job uses the network.
 */
export class ClusterNetworkLoop implements Reconciler {
  readonly name = "cluster-network";
  readonly pace: Pace = { coalesceMs: 10, batchSize: 128 };
  readonly fullPass: FullPass = { keys: allKeys, hasWork: (key) => !isEmpty(this.#update([key])) };
  readonly #context: LeaderContext;
  /** The keys for which nothing was free. */
  readonly #waiting = new Set<string>();
  #hasWarnedOfRange = false;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  isNeeded(): boolean {
    return requiredLogVersion(this.#context.state) >= CLUSTER_NETWORK_LOG_VERSION;
  }

  stop(): void {
    this.#waiting.clear();
    this.#hasWarnedOfRange = false;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    const range = rangeInForce(this.#context.state);
    for (const change of changes) {
      if (change.table === "jobs") {
        const job = [change.after, change.before].find(usesClusterNetwork);
        if (job) queue.enqueue(NETWORK_KEYS.groups(job.Namespace, job.ID));
      } else if (change.table === "allocations") {
        const alloc = change.after ?? change.before;
        if (!alloc || !isInClusterNetwork(alloc)) continue;
        queue.enqueue(NETWORK_KEYS.groups(alloc.Namespace, alloc.JobID));
        if (range !== this.#configuredRange) queue.enqueue(NETWORK_KEYS.range);
      } else if (range === undefined) continue;
      else if (change.table === "namespaces") queue.enqueue(NETWORK_KEYS.namespace(change.key));
      else if (change.table === "nodes") this.#observeNode(change, queue);
      else if (change.table === "hostVolumes" || change.table === "csiClaims") this.#observeVolume(change, queue);
      else if (change.table === "clusterNetwork") this.#observeEntry(change, queue);
    }
  }

  async reconcile(keys: readonly string[], run: LoopRun): Promise<void> {
    const update = this.#update(keys);
    if (isEmpty(update)) return;
    await this.#context.propose("clusterNetworkUpdate", update);
    // A new range, or an entry that the command has skipped, leaves work.
    for (const key of keys) run.enqueue(key);
  }

  get #configuredRange(): string {
    return this.#context.config.settings.cluster_network_range;
  }

  #observeNode({ key, before, after }: Change<"nodes">, queue: LoopQueue): void {
    queue.enqueue(NETWORK_KEYS.node(key));
    if (changesNodeStatus(before, after)) this.#enqueueGroupsOn(key, queue);
  }

  /** A lost copy gets no calls once its volume has been taken from it. */
  #observeVolume({ before }: Change<"hostVolumes"> | Change<"csiClaims">, queue: LoopQueue): void {
    const node = before && this.#context.state.get("nodes", before.NodeID);
    if (node && isUnreachableNode(node)) this.#enqueueGroupsOn(node.ID, queue);
  }

  #enqueueGroupsOn(nodeID: string, queue: LoopQueue): void {
    for (const alloc of this.#context.state.byIndex("allocations", "byNode", nodeID))
      if (isInClusterNetwork(alloc)) queue.enqueue(NETWORK_KEYS.groups(alloc.Namespace, alloc.JobID));
  }

  #observeEntry({ before, after }: Change<"clusterNetwork">, queue: LoopQueue): void {
    const entry = after ?? before;
    if (entry?.Kind === "range") {
      const { state } = this.#context;
      for (const { ID } of state.scan("nodes")) queue.enqueue(NETWORK_KEYS.node(ID));
      for (const row of state.scan("clusterNetwork")) queue.enqueue(loopKeyOf(row));
    } else if (entry?.Kind === "group" && !(before && after)) queue.enqueue(NETWORK_KEYS.namespace(entry.Namespace));
    const freed = before && assignmentKey(before);
    if (freed === undefined || freed === (after && assignmentKey(after))) return;
    for (const key of this.#waiting) queue.enqueue(key);
    this.#waiting.clear();
  }

  /** What must be written for these keys. */
  #update(keys: readonly string[]): Update {
    const { state } = this.#context;
    const range = rangeInForce(state);
    const wanted = keys.filter((key) => key !== NETWORK_KEYS.range).map((key) => ({ key, all: entriesOf(state, key) }));
    const isFirstUse = !range && wanted.some(({ all }) => all.some(({ Kind }) => Kind === "group"));
    if (isFirstUse || (range && keys.includes(NETWORK_KEYS.range) && this.#canChangeRange(range)))
      return { entries: [{ Kind: "range", Range: this.#configuredRange }], deletedKeys: [] };
    const update: Update = { entries: [], deletedKeys: [] };
    if (range === undefined) return update;
    const assignments = new Assignments(state, range);
    for (const { key, all } of wanted) {
      const stored = new Map(state.withPrefix("clusterNetwork", key).map((row) => [networkKey(row), row]));
      for (const entry of all.map((one) => assignments.assign(one))) {
        const row = stored.get(networkKey(entry));
        stored.delete(networkKey(entry));
        if (entry.Assigned === "") this.#waiting.add(key);
        const indexes = { CreateIndex: 0, ModifyIndex: 0 };
        if (!isDeepStrictEqual({ ...entry, ...indexes }, { ...row, ...indexes })) update.entries.push(entry);
      }
      for (const obsolete of stored.keys()) update.deletedKeys.push(obsolete);
    }
    return update;
  }

  /** A wider range keeps every address. Any other would take them from running tasks. */
  #canChangeRange(range: string): boolean {
    const configured = this.#configuredRange;
    if (range === configured) return false;
    if (rangeContains(configured, range) || !hasConnectedAllocations(this.#context.state)) return true;
    if (!this.#hasWarnedOfRange)
      this.#context.logger.warn(
        "server.cluster_network_range takes effect only when no allocation runs in the cluster network: stop those jobs",
        { range, configured },
      );
    this.#hasWarnedOfRange = true;
    return false;
  }
}

const isEmpty = ({ entries, deletedKeys }: Update): boolean => entries.length + deletedKeys.length === 0;

const loopKeyOf = (entry: NetworkEntry): string =>
  entry.Kind === "group" ? NETWORK_KEYS.groups(entry.Namespace, entry.JobID) : networkKey(entry);

function entriesOf(view: ReadView, key: string): AssignedEntry[] {
  const [kind, name = "", jobID = ""] = key.split("\0");
  if (kind === "node") return nodeEntries(view, name);
  return kind === "namespace" ? namespaceEntries(view, name) : groupEntries(view, name, jobID);
}

function* allKeys(view: ReadView): Generator<string | undefined> {
  for (const job of view.scan("jobs"))
    yield usesClusterNetwork(job) ? NETWORK_KEYS.groups(job.Namespace, job.ID) : undefined;
  if (rangeInForce(view) === undefined) return;
  for (const { ID } of view.scan("nodes")) yield NETWORK_KEYS.node(ID);
  for (const { Name } of view.scan("namespaces")) yield NETWORK_KEYS.namespace(Name);
  // The groups of a job follow each other, and share a key.
  let previous = "";
  for (const row of view.scan("clusterNetwork"))
    yield loopKeyOf(row) === previous ? undefined : (previous = loopKeyOf(row));
}
