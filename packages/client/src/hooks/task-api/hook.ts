import type { HookProvider } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { openTaskApi } from "./task-api.js";

/** Serves the task API at `secrets/api.sock`, for tasks that have directories. */
export function taskApiHook(node: NodeContext): HookProvider {
  return {
    forTask: (context) => {
      let close: (() => void) | undefined;
      return {
        name: "task-api",
        // The socket cannot be created on a machine without /proc, and few tasks use it.
        optional: true,
        ensure: async () => {
          if (context.needsDirectory) close ??= await openTaskApi(context.directories.secrets, node);
        },
        stop: () => close?.(),
      };
    },
  };
}
