import { isDeepStrictEqual } from "node:util";

import type { Task } from "@steppe/structs";

import { hasStatus, isOutage } from "../../servers/server-pool.js";
import type { RecordPart } from "../../state/task-records.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";
import * as events from "../../tasks/task-events.js";
import { type HookPreview, type HookProvider, NotReady, type Replacement, type TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { readSecrets, type Secret, type SecretSources } from "./task-secrets.js";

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
    preview: (running, next) => previewValues(node, running, next),
  };
}

/** The vault hook reads those with the provider "vault". Without a vault block, that name means a plugin. */
const blocksOf = ({ task, environment }: { task: Task; environment: TaskEnvironment }): Secret[] =>
  environment.interpolateValue(
    (task.Secrets ?? []).filter(({ Provider }) => Provider !== "vault" || !task.Vault),
  ) as Secret[];

function sourcesOf(
  { pool, providersDirectory, clock, random }: NodeContext,
  { allocation, credentials }: TaskContext,
  signal: AbortSignal,
  onMissing: (label: string) => void,
): SecretSources {
  return {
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
}

async function previewValues(node: NodeContext, running: TaskContext, next: Replacement): Promise<HookPreview> {
  const blocks = blocksOf(next);
  const callOf = ({ Provider, Path, Env }: Secret): unknown => [Provider, Path, Env ?? {}];
  const isNewCall = (block: Secret): boolean =>
    block.Provider !== "nomad" && !blocksOf(running).some((own) => isDeepStrictEqual(callOf(own), callOf(block)));
  // A plugin has this node's privileges, which a version that runs elsewhere must not get.
  if (next.node.ID !== running.node.ID && blocks.some(isNewCall)) throw new Error("a secret needs another node");
  const onMissing = (): never => {
    throw new Error("it does not exist");
  };
  return { attributes: await readSecrets(blocks, sourcesOf(node, running, next.signal, onMissing)) };
}

async function ensureValues(node: NodeContext, context: TaskContext, values: Values): Promise<void> {
  const { credentials, signal } = context;
  const blocks = blocksOf(context);
  if (blocks.length === 0 || (context.running && values.value)) return;
  const onMissing = (label: string): void => context.emit(events.templateMessage(`Missing: ${label}`));
  const firstToken = credentials.token;
  try {
    values.set(await readSecrets(blocks, sourcesOf(node, context, signal, onMissing)));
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
