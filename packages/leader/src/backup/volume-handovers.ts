import type { ServerContext } from "@steppe/server-context";
import { type Change, type ReadView, successorOf } from "@steppe/state";
import {
  BACKUP_NODE_PATHS,
  clientTerminal,
  type HostVolumeReport,
  HostVolumeState,
  type VolumeHandover,
} from "@steppe/structs";

import type { LoopQueue, LoopRun, Pace, Reconciler } from "../loops/leader-loop.js";
import { requestOfNode } from "./node-work.js";
import { isNodeSilent, stopAllocations } from "./switching-steps.js";
import { allocationsOfVolume } from "./volume-sets.js";

const { retired, activating, discarded, ready } = HostVolumeState;

/** What a node has yet to do. A retired volume comes first, because its successor may need its name. */
function pendingHandovers(view: ReadView, nodeID: string): (VolumeHandover & { readonly Namespace: string })[] {
  const stillOffered = Object.values(view.get("nodes", nodeID)?.HostVolumes ?? {}).flatMap(({ ID, Name }) => {
    const row = view.get("hostVolumes", ID);
    const replaced = row ? row.State === retired && row : successorOf(view, ID);
    return replaced ? { ID, Name, State: retired, Namespace: replaced.Namespace } : [];
  });
  const rows = view.byIndex("hostVolumes", "byNode", nodeID);
  return [...stillOffered, ...rows.filter(({ State }) => State === activating || State === discarded)];
}

/** Has nodes retire, activate and discard the volumes of restores and moves, also a node that returns much later. */
export class VolumeHandovers implements Reconciler {
  readonly name = "volume-handovers";
  readonly pace: Pace = { concurrency: 8 };

  constructor(private readonly context: ServerContext) {}

  isNeeded(): boolean {
    return this.context.state.count("hostVolumes") > 0;
  }

  start(queue: LoopQueue): void {
    const volumes = [...this.context.state.scan("hostVolumes")];
    for (const id of new Set(volumes.flatMap(({ NodeID, FormerNodeIDs }) => [NodeID, ...(FormerNodeIDs ?? [])])))
      this.#note(id, queue);
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "hostVolumes" && change.after) this.#note(change.after.NodeID, queue);
      if (change.table === "nodes") this.#note((change.after ?? change.before)?.ID ?? "", queue);
    }
  }

  #note(nodeID: string, queue: LoopQueue): void {
    if (pendingHandovers(this.context.state, nodeID).length > 0) queue.enqueue(nodeID);
  }

  async reconcile([nodeID = ""]: readonly string[], run: LoopRun): Promise<void> {
    for (const handover of pendingHandovers(this.context.state, nodeID))
      await this.#handOver(nodeID, handover, run.signal).catch((error: unknown) => run.fail([nodeID], error));
  }

  async #handOver(
    NodeID: string,
    { ID, Name, State, Namespace }: ReturnType<typeof pendingHandovers>[number],
    signal: AbortSignal,
  ): Promise<void> {
    const { context } = this;
    const { state, propose } = context;
    if (State === discarded && !state.get("nodes", NodeID)) await propose("hostVolumeDelete", { id: ID });
    if (isNodeSilent(state, NodeID)) return;
    const users = State === retired ? allocationsOfVolume(state, { Namespace, Name, NodeID }) : [];
    await stopAllocations(
      context,
      users.filter((alloc) => !clientTerminal(alloc)),
    );
    const request = { url: BACKUP_NODE_PATHS.handOver, body: { ID, Name, State } };
    const { HostPath } = await requestOfNode<HostVolumeReport>(context, NodeID, request, { signal, silenceMsMax: 0 });
    const row = state.get("hostVolumes", ID);
    if (signal.aborted || row?.State !== State) return;
    if (State === discarded) await propose("hostVolumeDelete", { id: ID });
    if (State === activating)
      await propose("hostVolumeUpsert", { volume: { ...row, State: ready, HostPath }, enforceIndex: row.ModifyIndex });
  }
}
