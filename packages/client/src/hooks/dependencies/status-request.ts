import { dependenciesOf, type DependencyStatus, TaskStateName } from "@steppe/structs";

import { hasStatus } from "../../servers/server-pool.js";
import type { AllocationContext, LocalAllocation, TaskView } from "../hook.js";
import type { PortableContext } from "../node-context.js";

const TIMEOUT_MS = 3_000;

/** Never rejects. A leader of an older release lacks the endpoint, which gives `unsupported`. */
export async function requestStatus(
  { pool, node }: PortableContext,
  context: AllocationContext,
  signal: AbortSignal,
): Promise<DependencyStatus | "unsupported" | "unavailable"> {
  try {
    const { data } = await pool.request<DependencyStatus>({
      method: "PUT",
      path: `/v1/node/${node().ID}/dependencies`,
      body: { AllocID: context.allocation.ID, DownAllocIDs: await downLocalCopies(context) },
      timeoutMs: TIMEOUT_MS,
      canWait: true,
      signal,
    });
    return data;
  } catch (error) {
    return hasStatus(error, 404) || hasStatus(error, 405) ? "unsupported" : "unavailable";
  }
}

/** When the engine stops, a task can notice its own exit before a dependency on the same node has noticed its. */
async function downLocalCopies(context: AllocationContext): Promise<string[]> {
  const dependencies = dependenciesOf(context.allocation.Job, context.allocation.TaskGroup);
  const isNeeded = ({ allocation: { Namespace, JobID, TaskGroup } }: LocalAllocation): boolean =>
    dependencies.some(
      (one) => one.Namespace === Namespace && one.Job === JobID && (one.Group === "" || one.Group === TaskGroup),
    );
  const down: string[] = [];
  for (const copy of [...context.localAllocations()].filter(isNeeded))
    if ((await Promise.all([...copy.tasks.values()].map(isDown))).includes(true)) down.push(copy.allocation.ID);
  return down;
}

async function isDown({ state, handle }: TaskView): Promise<boolean> {
  if (state.StartedAt === null || state.State === TaskStateName.dead) return false;
  return !handle || (await handle.isRunning?.()) === false;
}
