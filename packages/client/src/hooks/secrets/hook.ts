import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { readSecrets } from "./task-secrets.js";

/** Reads a task's `secret` blocks before each start, and provides their values as `${secret.NAME.KEY}`. */
export function secretsHook(node: NodeContext): HookProvider {
  return { forTask: (context) => new SecretsHook(node, context) };
}

class SecretsHook implements TaskHook {
  readonly name = "secrets";
  attributes: Readonly<Record<string, string>> | undefined;
  readonly #node: NodeContext;
  readonly #context: TaskContext;

  constructor(node: NodeContext, context: TaskContext) {
    this.#node = node;
    this.#context = context;
  }

  get needsDirectory(): boolean {
    return this.needsCredentials;
  }

  get needsCredentials(): boolean {
    return (this.#context.task.Secrets ?? []).length > 0;
  }

  async prepare(): Promise<void> {
    const { Secrets: all, Vault: vault } = this.#context.task;
    // The vault hook reads those with the provider "vault". Without a vault block, that name means a plugin.
    const blocks = (all ?? []).filter(({ Provider }) => Provider !== "vault" || !vault);
    if (blocks.length === 0) return;
    const { environment, allocation, credentials, signal } = this.#context;
    const { pool, providersDirectory } = this.#node;
    const secrets = environment.interpolateValue(blocks) as typeof blocks;
    const sources = { pool, namespace: allocation.Namespace, token: credentials.token, providersDirectory, signal };
    try {
      this.attributes = await readSecrets(secrets, sources);
    } catch (error) {
      // The token's signing key may have been removed. Retry once if that yields a new token.
      await credentials.renewRevoked();
      if (credentials.token === sources.token) throw error;
      this.attributes = await readSecrets(secrets, { ...sources, token: credentials.token });
    }
  }

  restore(): Promise<void> {
    return this.prepare();
  }
}
