import { stat } from "node:fs/promises";

import { errorMessage } from "@steppe/shared";

import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { openTaskApi } from "./task-api.js";

/** Serves the task API at `secrets/api.sock`, for tasks that have directories. */
export function taskApiHook(node: NodeContext): HookProvider {
  return { forTask: (context) => new TaskApiHook(node, context) };
}

class TaskApiHook implements TaskHook {
  readonly name = "task-api";
  readonly #node: NodeContext;
  readonly #context: TaskContext;
  #close: (() => void) | undefined;

  constructor(node: NodeContext, context: TaskContext) {
    this.#node = node;
    this.#context = context;
  }

  async prepare(): Promise<void> {
    if (this.#context.needsDirectory) await this.#open();
  }

  async restore(): Promise<void> {
    if (await stat(this.#context.directories.secrets).catch(() => undefined)) await this.#open();
  }

  stop(): void {
    this.#close?.();
    this.#close = undefined;
  }

  /** The task starts even if the socket cannot be created, for example on a machine without /proc. */
  async #open(): Promise<void> {
    const { directories, allocation, task } = this.#context;
    try {
      this.#close ??= await openTaskApi(directories.secrets, this.#node);
    } catch (error) {
      const fields = { allocation: allocation.ID, task: task.Name, error: errorMessage(error) };
      this.#node.logger.warn("a task has no api.sock", fields);
    }
  }
}
