import { errorMessage } from "@steppe/shared";

import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { TaskIdentities } from "./task-identities.js";

/** Obtains and renews a task's workload identities, and provides the default one to other hooks as credentials. */
export function identityHook(node: NodeContext): HookProvider {
  return { forTask: (context) => new IdentityHook(node, context) };
}

class IdentityHook implements TaskHook {
  readonly name = "identity";
  readonly credentials: TaskIdentities;
  readonly #node: NodeContext;
  readonly #context: TaskContext;

  constructor(node: NodeContext, context: TaskContext) {
    this.#node = node;
    this.#context = context;
    const { signer, clock, random, logger } = node;
    const { allocation, task, directories, isolated } = context;
    this.credentials = new TaskIdentities({
      allocation,
      task,
      directories,
      isolated,
      signer,
      onChange: (change) => context.applyChangeMode(change),
      clock,
      random,
      logger,
    });
  }

  get needsDirectory(): boolean {
    return this.credentials.exposed;
  }

  get variables(): Record<string, string> {
    return this.credentials.variables;
  }

  /** If only other hooks need the token and the servers sign none, those hooks send their requests without one. */
  async prepare(): Promise<void> {
    const identities = this.credentials;
    if (!identities.exposed && !this.#context.needsCredentials) return;
    try {
      await identities.acquire();
    } catch (error) {
      if (identities.exposed) throw Object.assign(error as Error, { recoverable: true });
      const fields = { allocation: this.#context.allocation.ID, error: errorMessage(error) };
      this.#node.logger.warn("a task has no identity", fields);
    }
  }

  /** The servers may be unreachable. The later hooks must be restored anyway, or a Vault token would expire. */
  async restore(): Promise<void> {
    if (!this.credentials.exposed && !this.#context.needsCredentials) return;
    await this.credentials.acquireOrRetry();
  }

  stop(): void {
    this.credentials.stop();
  }
}
