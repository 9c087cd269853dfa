import { errorMessage } from "@steppe/shared";

import type { RecordPart } from "../../state/task-records.js";
import { NotReady, type TaskContext } from "../hook.js";
import { vaultEvent } from "./events.js";
import { exactJson } from "./exact-numbers.js";

/** Returns the keys and values of the secret at a path. */
export type ReadItems = (path: string) => Promise<Readonly<Record<string, unknown>>>;

export const hasVaultSecrets = ({ task }: Pick<TaskContext, "task">): boolean =>
  task.Vault !== null && (task.Secrets ?? []).some(({ Provider }) => Provider === "vault");

/** The values of the task's `secret` blocks with the provider `vault`, named `secret.NAME.KEY`. */
export const secretBlockValues = (context: TaskContext): RecordPart<Readonly<Record<string, string>>> =>
  context.record("vault-secrets");

/** Reads those values before each start. A running task keeps what it was given. @throws `NotReady` */
export async function ensureSecretBlocks(context: TaskContext, read: ReadItems): Promise<void> {
  if (!hasVaultSecrets(context) || (context.running && secretBlockValues(context).value)) return;
  secretBlockValues(context).set(await readSecretBlocks(context, read));
}

/** @throws `NotReady` */
export async function readSecretBlocks(
  context: Pick<TaskContext, "task" | "environment">,
  read: ReadItems,
): Promise<Record<string, string>> {
  const values: Record<string, string> = {};
  for (const { Name: name, Provider: provider, Path: path } of context.task.Secrets ?? []) {
    if (provider !== "vault") continue;
    const items = await read(context.environment.interpolate(path)).catch((error: unknown) => {
      throw new NotReady(vaultEvent(`Waiting for secret "${name}": ${errorMessage(error)}`));
    });
    for (const [key, value] of Object.entries(items))
      values[`secret.${name}.${key}`] = typeof value === "string" ? value : exactJson(value);
  }
  return values;
}
