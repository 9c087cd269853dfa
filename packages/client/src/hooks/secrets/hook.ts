import * as events from "../../tasks/task-events.js";
import type { HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { readSecrets, type SecretSources } from "./task-secrets.js";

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

  prepare(): Promise<void> {
    const { clock, random } = this.#node;
    const onMissing = (label: string): void => this.#context.emit(events.templateMessage(`Missing: ${label}`));
    return this.#read({ clock, random, onMissing });
  }

  /** The task is running, so the hooks after this one must not wait for a variable that has been deleted. */
  restore(): Promise<void> {
    return this.#read(undefined);
  }

  async #read(wait: SecretSources["wait"]): Promise<void> {
    const { Secrets: all, Vault: vault } = this.#context.task;
    // The vault hook reads those with the provider "vault". Without a vault block, that name means a plugin.
    const blocks = (all ?? []).filter(({ Provider }) => Provider !== "vault" || !vault);
    if (blocks.length === 0) return;
    const { environment, allocation, credentials, signal } = this.#context;
    const { pool, providersDirectory } = this.#node;
    const secrets = environment.interpolateValue(blocks) as typeof blocks;
    const firstToken = credentials.token;
    const sources = {
      pool,
      namespace: allocation.Namespace,
      // The identity can be renewed during a long wait.
      get token() {
        return credentials.token;
      },
      providersDirectory,
      signal,
      wait,
    };
    try {
      this.attributes = await readSecrets(secrets, sources);
    } catch (error) {
      // The token's signing key may have been removed. Retry once if that yields a new token.
      await credentials.renewRevoked();
      if (credentials.token === firstToken) throw error;
      this.attributes = await readSecrets(secrets, sources);
    }
  }
}
