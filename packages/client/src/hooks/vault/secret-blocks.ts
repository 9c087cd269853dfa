import { Backoff, errorMessage, pause } from "@steppe/shared";

import type { TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { vaultEvent } from "./events.js";
import { RETRY_MS } from "./session.js";

/** Returns the keys and values of the secret at a path. */
export type ReadItems = (path: string) => Promise<Readonly<Record<string, unknown>>>;

export const hasVaultSecrets = ({ task }: TaskContext): boolean =>
  task.Vault !== null && (task.Secrets ?? []).some(({ Provider }) => Provider === "vault");

/** Reads the task's `secret` blocks with the provider `vault` into values named `secret.NAME.KEY`. */
export async function readSecretBlocks(context: TaskContext, read: ReadItems): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const { Name: name, Provider: provider, Path: path } of context.task.Secrets ?? []) {
    if (provider !== "vault") continue;
    const items = await read(context.environment.interpolate(path)).catch((error: unknown) => {
      throw new Error(`secret "${name}": ${errorMessage(error)}`);
    });
    for (const [key, value] of Object.entries(items))
      values[`secret.${name}.${key}`] = typeof value === "string" ? value : JSON.stringify(value);
  }
  return values;
}

/** Retries until every secret can be read, and records each new reason as an event. Rejects if the task is stopped. */
export async function waitForSecretBlocks(
  { clock, random }: NodeContext,
  context: TaskContext,
  read: ReadItems,
): Promise<Record<string, string>> {
  const retry = new Backoff({ ...RETRY_MS, random });
  for (;;) {
    try {
      return await readSecretBlocks(context, read);
    } catch (error) {
      context.signal.throwIfAborted();
      const reason = errorMessage(error);
      if (retry.isNewReason(reason)) context.emit(vaultEvent(`Waiting for ${reason}`));
      await pause(clock, retry.nextMs(), context.signal);
    }
  }
}
