import type { Endpoint } from "@steppe/api";
import { type Clock, type Logger } from "@steppe/shared";
import { decode, TASK_PREVIEW_PATH, TaskPreviewRequestSchema } from "@steppe/structs";

import type { HookProvider } from "../hooks/hook.js";
import type { AllocationSet } from "../node/allocation-set.js";
import { waitUnlessAborted } from "../tasks/abortable-wait.js";
import { jsonResponse, type NodeRequest, type NodeResponse, objectBody } from "./message.js";

/** The response has secrets. Only servers call this, so it is not in the public endpoint table. */
export const TASK_PREVIEW_ENDPOINT: Endpoint = {
  method: "PUT",
  path: TASK_PREVIEW_PATH,
  kind: "stream",
  capability: "node:write",
  summary: "A server finds out which image and login the replacement of a task needs.",
};

/** Shorter than the timeout of the leader's request. */
const TIMEOUT_MS = 10_000;

interface PreviewParts {
  readonly allocations: Pick<AllocationSet, "get">;
  readonly hooks: readonly HookProvider[];
  readonly clock: Clock;
  readonly logger: Logger;
}

export async function serveTaskPreview(parts: PreviewParts, request: NodeRequest): Promise<NodeResponse> {
  const body = decode(TaskPreviewRequestSchema, Object.fromEntries(await objectBody(request)));
  const { AllocID, Job: job, Node: node } = body;
  const runner = parts.allocations.get(AllocID);
  const [group] = job.TaskGroups;
  const [task] = group?.Tasks ?? [];
  if (!runner || !group || !task) return jsonResponse(null);
  const over = new AbortController();
  const { signal } = over;
  const timer = parts.clock.after(TIMEOUT_MS, () => over.abort());
  try {
    await waitUnlessAborted(signal, () => runner.recovered);
    const running = runner.tasks.get(task.Name);
    return jsonResponse((await running?.preview(parts.hooks, { job, group, task, node, signal })) ?? null);
  } catch {
    // The error may quote a secret.
    parts.logger.info("only its start can tell the image of a task's replacement", {
      allocation: AllocID,
      task: task.Name,
    });
    return jsonResponse(null);
  } finally {
    timer.clear();
  }
}
