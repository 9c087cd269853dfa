import * as path from "node:path";

import type { TaskDirectories } from "@steppe/drivers";
import { systemClock } from "@steppe/shared";
import type { Node, Task } from "@steppe/structs";

import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import type { HookFactory, NodeContext } from "../src/hooks/node-context.js";
import { NO_ADDRESS } from "../src/network/no-address.js";
import { TaskSetup } from "../src/runners/task-setup.js";
import { TaskRecord } from "../src/state/task-records.js";
import type { TaskChange } from "../src/tasks/task-change.js";
import type { EventDraft } from "../src/tasks/task-events.js";
import { allocation, mockTask, preparedTask, quietLogger, random } from "./fixtures.js";

const NODE = { Name: "n1", Attributes: {}, Meta: {}, NodeResources: { Cpu: {} } } as Node;

/** Runs these hooks for a task without a runner or a driver. The test says whether the task is `running`. */
export async function setUpTask(
  hooks: readonly HookFactory[],
  fields: Partial<Task>,
  parts: Partial<NodeContext> = {},
  given?: TaskDirectories,
  record = new TaskRecord({}, () => Promise.resolve()),
) {
  const directories = given ?? (await preparedTask()).directories;
  const root = path.dirname(directories.task);
  const node = { config: {}, clock: systemClock, random, logger: quietLogger, ...parts } as NodeContext;
  const row = allocation([mockTask({}, fields)]);
  const [group] = row.Job.TaskGroups;
  const attempts = new Set<Promise<unknown>>();
  const task = {
    running: false,
    hasRun: false,
    isStopped: false,
    outageMs: 0,
    state: { Restarts: 0 },
    changes: [] as TaskChange[],
    events: [] as string[],
    emit: ({ DisplayMessage }: EventDraft) => void task.events.push(DisplayMessage),
    fail: () => undefined,
    applyChange: async (change: TaskChange) => void task.changes.push(change),
    /** Resolves when the steps that have begun have ended. */
    idle: () => Promise.allSettled(attempts),
  };
  const createHooks = (context: TaskSetup) =>
    hooks.flatMap((create) => {
      const hook = create(node).forTask!(context);
      if (!hook) return [];
      const ensure = hook.ensure?.bind(hook);
      if (ensure) hook.ensure = () => [...attempts.add(ensure())].at(-1) as Promise<void>;
      return hook;
    });
  const setup = new TaskSetup(
    {
      ...node,
      allocation: row,
      group,
      task: group.Tasks[0],
      driver: undefined,
      directory: new AllocationDirectory({ allocationsDirectory: root, driversDirectory: root, allocationId: "" }),
      record,
      node: () => NODE,
      networkStatus: () => NO_ADDRESS,
      hostVariables: {},
      createHooks,
      isStopped: () => task.isStopped,
      outageMs: () => task.outageMs,
    },
    task,
  );
  return { setup, task, directories, record };
}
