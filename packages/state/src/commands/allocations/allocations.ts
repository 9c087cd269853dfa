import {
  type AllocClientUpdate,
  clientTerminal,
  type DesiredTransition,
  JOB_FEATURES_LOG_VERSION,
  NO_TRANSITION,
  serverTerminal,
} from "@steppe/structs";
import type { Allocation, Evaluation } from "../../schema/rows.js";
import { command } from "../command.js";
import { putEvaluations } from "../evaluations.js";
import { deleteServices } from "../services/services.js";

export interface AllocClientUpdatePayload {
  allocs: AllocClientUpdate[];
  evaluations: Evaluation[];
  nowNs: number;
}

/**
 * Applies status updates from node agents. Only ModifyIndex advances; AllocModifyIndex is reserved for changes by the
 * server, which agents watch for. Updates of deleted allocations are ignored.
 */
export const allocClientUpdate = command<AllocClientUpdatePayload, { index: number }>({
  apply: (txn, { allocs, evaluations, nowNs }) => {
    for (const update of allocs) {
      const existing = txn.get("allocations", update.ID);
      if (!existing) continue;
      const row = txn.put("allocations", merged(existing, update, nowNs, txn.index));
      if (clientTerminal(row)) deleteServices(txn, "byAlloc", row.ID);
    }
    putEvaluations(txn, evaluations);
    return { index: txn.index };
  },
});

function merged(existing: Allocation, update: AllocClientUpdate, nowNs: number, index: number): Allocation {
  const row: Allocation = {
    ...existing,
    ClientStatus: update.ClientStatus || existing.ClientStatus,
    ClientDescription: update.ClientDescription,
    TaskStates: update.TaskStates ? { ...existing.TaskStates, ...update.TaskStates } : existing.TaskStates,
    ModifyTime: update.ModifyTime || nowNs,
  };
  if (update.NetworkStatus) row.NetworkStatus = update.NetworkStatus;
  const health = update.DeploymentStatus;
  const known = existing.DeploymentStatus;
  if (health && health.Healthy !== (known?.Healthy ?? null)) {
    // Only the scheduler sets the canary flag.
    row.DeploymentStatus = { ...health, Canary: known?.Canary ?? false, ModifyIndex: index };
  }
  return row;
}

export interface AllocDesiredTransitionPayload {
  /** By allocation ID. Null fields of a transition stay unchanged. */
  allocs: Record<string, Partial<DesiredTransition>>;
  evaluations: Evaluation[];
}

/** Asks the scheduler to move or replace allocations. */
export const allocDesiredTransition = command<AllocDesiredTransitionPayload, { index: number }>({
  needs: ({ allocs }) =>
    Object.values(allocs).some(({ MoveTo }) => MoveTo)
      ? { name: "rebalance", since: JOB_FEATURES_LOG_VERSION }
      : undefined,
  apply: (txn, { allocs, evaluations }) => {
    for (const id of Object.keys(allocs).sort()) {
      const existing = txn.get("allocations", id);
      if (!existing) continue;
      const requested = Object.entries(allocs[id] ?? {}).filter(([, value]) => value !== null);
      const transition = { ...NO_TRANSITION, ...existing.DesiredTransition, ...Object.fromEntries(requested) };
      // The agent normally learns of a transition through the stop that follows it. An allocation that is already
      // stopping gets no further stop, nor does one that may restart, so their AllocModifyIndex must advance now.
      const skipsShutdownDelay = transition.NoShutdownDelay && !existing.DesiredTransition?.NoShutdownDelay;
      const grantsRestart = transition.RestartGranted !== existing.DesiredTransition?.RestartGranted;
      const AllocModifyIndex =
        grantsRestart || (skipsShutdownDelay && serverTerminal(existing)) ? txn.index : existing.AllocModifyIndex;
      txn.put("allocations", { ...existing, DesiredTransition: transition, AllocModifyIndex });
    }
    putEvaluations(txn, evaluations);
    return { index: txn.index };
  },
});
