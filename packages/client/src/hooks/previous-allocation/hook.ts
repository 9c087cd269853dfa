import { errorMessage } from "@steppe/shared";
import { keepsDisk } from "@steppe/structs";

import { exists } from "../../directory/allocation-directory.js";
import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import * as events from "../../tasks/task-events.js";
import type { AllocationContext, HookProvider } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { migrateDisk } from "./disk-migration.js";
import { findHolder } from "./held-resources.js";

/**
 * Waits for the allocations that this one preempts or replaces, and for those that still hold what it needs. Then
 * takes over the ephemeral disk of the replaced one, if the group's disk is sticky or migrates.
 */
export function previousAllocationHook(node: PortableContext): HookProvider {
  return { forAllocation: (context) => ({ name: "previous-allocation", ensure: () => ensure(node, context) }) };
}

async function ensure(node: PortableContext, context: AllocationContext): Promise<void> {
  if (context.started) return;
  const previousId = context.allocation.PreviousAllocation ?? "";
  for (const id of [...(context.allocation.PreemptedAllocations ?? []), previousId])
    await waitUnlessAborted(context.signal, async () => await context.localAllocation(id)?.done);
  for (;;) {
    const held = findHolder(context.allocation, node.node(), [...context.localAllocations()]);
    if (!held) break;
    context.emit(events.waitingForResource(held.resource, held.holder.allocation.ID));
    await waitUnlessAborted(context.signal, () => held.holder.done);
  }
  // The tasks' directories are built after this step. Another copy of the disk would replace their files.
  if (previousId === "" || !keepsDisk(context.group) || (await exists(context.directory.logs))) return;
  const reason = await inheritDisk(node, context, previousId);
  if (reason === undefined) return;
  node.logger.warn("cannot take over a disk", { allocation: context.allocation.ID, previous: previousId, reason });
  const text = `Starting with an empty disk: cannot migrate the disk of allocation ${previousId}: ${reason}`;
  context.emit(events.diskMigration(text));
}

/** Resolves with the reason if the allocation cannot get the previous disk. */
async function inheritDisk(node: PortableContext, context: AllocationContext, id: string): Promise<string | undefined> {
  const previous = context.localAllocation(id);
  const { allocation, group, directory, signal } = context;
  const tasks = [...context.tasks.keys()];
  if (previous) return await directory.adopt(previous.directory, tasks).then(() => undefined, errorMessage);
  if (!group.EphemeralDisk.Migrate || signal.aborted) return undefined;
  context.emit(events.diskMigration(`Waiting for the disk of allocation ${id}`));
  const { failed } = await migrateDisk({ ...node, previous: id, nodeId: allocation.NodeID, directory, tasks, signal });
  return context.signal.aborted ? undefined : failed;
}
