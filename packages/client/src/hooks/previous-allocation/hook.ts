import { errorMessage } from "@steppe/shared";
import { keepsDisk } from "@steppe/structs";

import * as events from "../../tasks/task-events.js";
import type { AllocationContext, HookProvider } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { migrateDisk } from "./disk-migration.js";

/**
 * Waits for the allocations that this one preempts or replaces, because it may need their ports and resources. Then
 * takes over the ephemeral disk of the replaced one, if the group's disk is sticky or migrates.
 */
export function previousAllocationHook(node: NodeContext): HookProvider {
  return { forAllocation: (context) => ({ name: "previous-allocation", prepare: () => prepare(node, context) }) };
}

async function prepare(node: NodeContext, context: AllocationContext): Promise<void> {
  for (const id of context.allocation.PreemptedAllocations ?? []) await context.localAllocation(id)?.done;
  const previousId = context.allocation.PreviousAllocation ?? "";
  // Meanwhile a driver may have found a task that an earlier agent started but did not record.
  if (previousId === "" || context.started) return;
  const reason = await inheritDisk(node, context, previousId);
  if (reason === undefined) return;
  node.logger.warn("cannot take over a disk", { allocation: context.allocation.ID, previous: previousId, reason });
  const text = `Starting with an empty disk: cannot migrate the disk of allocation ${previousId}: ${reason}`;
  context.emit(events.diskMigration(text));
}

/** Resolves with the reason if the group wants the previous disk and cannot get it. */
async function inheritDisk(node: NodeContext, context: AllocationContext, id: string): Promise<string | undefined> {
  const previous = context.localAllocation(id);
  await previous?.done;
  const { allocation, group, directory, signal } = context;
  if (!keepsDisk(group)) return undefined;
  const tasks = [...context.tasks.keys()];
  if (previous) return await directory.adopt(previous.directory, tasks).then(() => undefined, errorMessage);
  if (!group.EphemeralDisk.Migrate || signal.aborted) return undefined;
  context.emit(events.diskMigration(`Waiting for the disk of allocation ${id}`));
  const { failed } = await migrateDisk({ ...node, previous: id, nodeId: allocation.NodeID, directory, tasks, signal });
  return context.signal.aborted ? undefined : failed;
}
