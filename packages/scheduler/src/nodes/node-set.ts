import { matchesGlob, type Random, shuffle } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  type Job,
  type Node,
  NODE_POOL_ALL,
  NODE_POOL_DEFAULT,
  nodeReady,
  poolServes,
  makeRecord,
} from "@steppe/structs";

const NODES_PER_SLICE = 256;

/** The ready nodes in a job's pool and datacenters, in shuffled order. */
export interface NodeSet {
  readonly nodes: readonly Node[];
  /** The positions 0..n-1, for placers to copy: copying takes a few microseconds, filling about a hundred. */
  readonly order: Int32Array;
  /** Position in `nodes` by node ID. */
  readonly positions: ReadonlyMap<string, number>;
  /** Ready nodes per datacenter (`NodesAvailable`). */
  readonly availableByDatacenter: Readonly<Record<string, number>>;
  /** All nodes of the pool, ready or not (`NodesInPool`). */
  readonly nodesInPool: number;
}

/** Shares node sets between evaluations until the nodes table changes, to avoid a table scan for every job. */
export class NodeSetCache {
  #nodesIndex = -1;
  readonly #sets = new Map<string, NodeSet>();

  /** Scans the nodes, yielding as it goes, only on a cache miss. */
  *load(view: ReadView, job: Job, random: Random): Generator<void, NodeSet> {
    const index = view.tableIndex("nodes");
    if (index !== this.#nodesIndex) {
      this.#sets.clear();
      this.#nodesIndex = index;
    }
    const datacenters = job.Datacenters ?? [];
    const closed = poolsClosedTo(view, job.Namespace);
    const key = [job.NodePool, ...datacenters, "", ...closed].join("\0");
    let set = this.#sets.get(key);
    if (!set) {
      set = yield* buildNodeSet(view, job, closed, random);
      // Another evaluation may have moved the cache to a newer index while this one yielded.
      if (index === this.#nodesIndex) this.#sets.set(key, set);
    }
    return set;
  }
}

/** The node pools that do not admit jobs of the namespace. */
export function poolsClosedTo(view: ReadView, namespace: string): ReadonlySet<string> {
  const closed = new Set<string>();
  for (const pool of view.scan("nodePools")) if (!poolServes(pool, namespace)) closed.add(pool.Name);
  return closed;
}

/** Whether a node is in the job's pool and in one of its datacenters, which can contain `*`. */
export function inPoolAndDatacenters(node: Node, job: Job, closed: ReadonlySet<string>): boolean {
  return (
    inPool(node, job.NodePool || NODE_POOL_DEFAULT) &&
    !closed.has(node.NodePool) &&
    inDatacenters(node, job.Datacenters ?? [])
  );
}

export function inPool(node: Node, pool: string): boolean {
  return pool === NODE_POOL_ALL || (node.NodePool || NODE_POOL_DEFAULT) === pool;
}

export function inDatacenters(node: Node, datacenters: readonly string[]): boolean {
  return datacenters.some((pattern) => matchesGlob(node.Datacenter, pattern));
}

function* buildNodeSet(
  view: ReadView,
  job: Job,
  closed: ReadonlySet<string>,
  random: Random,
): Generator<void, NodeSet> {
  const pool = job.NodePool || NODE_POOL_DEFAULT;
  const datacenters = job.Datacenters ?? [];
  const nodes: Node[] = [];
  const availableByDatacenter = makeRecord<number>();
  let nodesInPool = 0;
  let seen = 0;
  for (const node of view.scan("nodes")) {
    if (++seen % NODES_PER_SLICE === 0) yield;
    if (!inPool(node, pool) || closed.has(node.NodePool)) continue;
    nodesInPool++;
    if (!inDatacenters(node, datacenters)) continue;
    availableByDatacenter[node.Datacenter] ??= 0;
    if (!nodeReady(node)) continue;
    availableByDatacenter[node.Datacenter] = (availableByDatacenter[node.Datacenter] ?? 0) + 1;
    nodes.push(node);
  }
  yield;
  shuffle(nodes, random);
  return {
    nodes,
    order: Int32Array.from(nodes.keys()),
    positions: new Map(nodes.map((node, position) => [node.ID, position])),
    availableByDatacenter,
    nodesInPool,
  };
}
