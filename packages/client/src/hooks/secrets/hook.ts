import { hasStatus, isOutage } from "../../servers/server-pool.js";
import type { RecordPart } from "../../state/task-records.js";
import * as events from "../../tasks/task-events.js";
import { type HookProvider, NotReady, type TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { readSecrets } from "./task-secrets.js";

type Values = RecordPart<Readonly<Record<string, string>>>;

/** Reads a task's `secret` blocks before each start if the servers can respond, and provides `${secret.NAME.KEY}`. */
export function secretsHook(node: NodeContext): HookProvider {
  return {
    forTask: (context) => {
      if (!context.task.Secrets?.length) return undefined;
      const values: Values = context.record("secrets");
      return {
        name: "secrets",
        needsDirectory: true,
        needsCredentials: true,
        get attributes() {
          return values.value;
        },
        ensure: () => ensureValues(node, context, values),
      };
    },
  };
}

async function ensureValues(node: NodeContext, context: TaskContext, values: Values): Promise<void> {
  const { task, environment, allocation, credentials, signal } = context;
  // The vault hook reads those with the provider "vault". Without a vault block, that name means a plugin.
  const blocks = (task.Secrets ?? []).filter(({ Provider }) => Provider !== "vault" || !task.Vault);
  if (blocks.length === 0 || (context.running && values.value)) return;
  const { pool, providersDirectory, clock, random } = node;
  const onMissing = (label: string): void => context.emit(events.templateMessage(`Missing: ${label}`));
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
    wait: { clock, random, onMissing },
  };
  try {
    values.set(await readSecrets(environment.interpolateValue(blocks) as typeof blocks, sources));
  } catch (error) {
    const { cause } = error as Error;
    // A task that has crashed must not stay down for a fault of the servers, not even a lasting one.
    if (values.value && (isOutage(cause) || hasStatus(cause, 500)))
      return context.emit(events.startingWithLastSecrets());
    if (isOutage(cause)) throw new NotReady(events.hookFailure("secrets", "no server can read them now"));
    // The task's token has not been signed yet, or its signing key has been removed.
    if (hasStatus(cause, 403) && (firstToken === "" || (await credentials.renewRevoked()))) throw new NotReady();
    throw credentials.token === firstToken ? error : new NotReady();
  }
}
