import type { TaskPreview } from "@steppe/structs";

import type { HookProvider, Replacement, TaskContext } from "../hooks/hook.js";
import { waitUnlessAborted } from "../tasks/abortable-wait.js";
import { type EnvironmentOptions, type TaskEnvironment, taskEnvironment } from "../tasks/task-environment.js";

export type PreviewedTask = Omit<Replacement, "environment">;

/**
 * Interpolates the fields of a running task's replacement. The hooks read its secrets and render its templates anew.
 * The running task's own values were rejected: a password may have changed since its start, and so may a template.
 *
 * `kept` has what the running task stands in for, such as its tokens. @throws if a hook cannot tell its values
 */
export async function previewTask(
  providers: readonly HookProvider[],
  running: TaskContext,
  next: PreviewedTask,
  kept: Omit<EnvironmentOptions, "allocation" | "group" | "task">,
): Promise<TaskPreview> {
  const { job, group, task, node } = next;
  const signal = AbortSignal.any([next.signal, running.signal]);
  const allocation = { ...running.allocation, Job: job, TaskGroup: group.Name };
  let [added, attributes] = [kept.added, {} as Readonly<Record<string, string>>];
  let Artifacts: TaskPreview["Artifacts"] = null;
  const environment = (): TaskEnvironment =>
    taskEnvironment({ ...kept, allocation, group, task, node, added, attributes });
  for (const provider of providers) {
    const given = await waitUnlessAborted(
      signal,
      async () => await provider.preview?.(running, { ...next, environment: environment(), signal }),
    );
    added = { ...added, ...given?.variables };
    attributes = { ...attributes, ...given?.attributes };
    Artifacts = given?.artifacts ?? Artifacts;
  }
  const fields = { Config: environment().interpolateValue(task.Config) as TaskPreview["Config"], Artifacts };
  const text = JSON.stringify(fields);
  const isUsed = (value: string): boolean => text.includes(JSON.stringify(value).slice(1, -1));
  return { ...fields, Secrets: [...Object.values(added), ...Object.values(attributes)].filter(isUsed) };
}
