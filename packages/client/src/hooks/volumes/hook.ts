import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import * as events from "../../tasks/task-events.js";
import { earlierWriter } from "../../volumes/volume-users.js";
import type { AllocationContext, HookProvider } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { hostMounts } from "./host-mounts.js";

/** Waits until no older allocation writes to the group's single-writer host volumes, and mounts them into the tasks. */
export function volumesHook(node: Pick<NodeContext, "node">): HookProvider {
  return {
    forAllocation: (context) => ({ name: "volumes", ensure: () => awaitWriters(node, context) }),
    forTask: (context) => ({
      name: "volumes",
      get mounts() {
        const { allocation, group, task } = context;
        return task.VolumeMounts?.length ? hostMounts(allocation, group, task, context.node, context.environment) : [];
      },
    }),
  };
}

async function awaitWriters(node: Pick<NodeContext, "node">, context: AllocationContext): Promise<void> {
  while (context.group.Volumes && !context.started) {
    const writer = earlierWriter(context.allocation, node.node(), context.localAllocations());
    if (!writer) return;
    context.emit(events.waitingForVolume(writer.volume, writer.user.allocation.ID));
    await waitUnlessAborted(context.signal, () => writer.user.done);
  }
}
