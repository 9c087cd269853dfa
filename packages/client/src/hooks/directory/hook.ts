import type { HookProvider, TaskContext } from "../hook.js";

/**
 * Builds a task's directories and writes its dispatch payload. They outlive the task, so that its logs and files stay
 * readable: the garbage collection in `AllocationSet` removes them.
 */
export function directoryHook(): HookProvider {
  return { forTask: (context) => ({ name: "directory", prepare: () => build(context) }) };
}

async function build(context: TaskContext): Promise<void> {
  if (!context.needsDirectory) return;
  const owner = await context.owner();
  await context.directory.build(context.task, context.allocation.Job.Payload, context.isolated, owner);
}
