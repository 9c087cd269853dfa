import { dependenciesOf, DependencyCondition } from "@steppe/structs";

import { taskPhase } from "../../tasks/task-order.js";
import type { AllocationContext, AllocationHook, HookProvider, TaskContext } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { CrashWatch } from "./crash-watch.js";
import { StartWait } from "./start-wait.js";

/** Applies `depends_on` to the later starts of an allocation's tasks. The scheduler applies it to the first one. */
export function dependenciesHook(node: PortableContext): HookProvider {
  // Also for a group without dependencies, because an in-place update can add the first one.
  return { forAllocation: (context) => createHook(node, context) };
}

function createHook(node: PortableContext, context: AllocationContext): AllocationHook {
  const [startWait, crashWatch] = [new StartWait(node, context), new CrashWatch(node, context)];
  const tasks = new Map<string, TaskContext>();
  const needsOthers = (): boolean =>
    dependenciesOf(context.allocation.Job, context.allocation.TaskGroup).some(
      ({ Condition }) => Condition !== DependencyCondition.complete,
    );
  return {
    name: "dependencies",
    update({ kind }) {
      if (kind !== "taskState" || !needsOthers()) return;
      if (!tasks.values().some((task) => task.wasInterrupted)) startWait.reset();
      crashWatch.observe();
    },
    forTask(task) {
      // Other allocations wait for the ports and the memory of one that is ending.
      if (taskPhase(task.task) === "poststop") return undefined;
      tasks.set(task.task.Name, task);
      return {
        name: "dependencies",
        async ensure() {
          if (task.wasInterrupted && !task.running && needsOthers()) await startWait.wait(task);
        },
      };
    },
  };
}
