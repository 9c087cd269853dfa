// Has a node do long work. A request only starts the work or reads its progress, so it can be repeated at any time.
import { callNode, type ServerContext } from "@steppe/server-context";
import { errorMessage, inBackground, pause } from "@steppe/shared";
import {
  BACKUP_NODE_PATHS,
  type BackupWork,
  type BackupWorkReport,
  type BackupWorkResult,
  isUnresponsiveNode,
} from "@steppe/structs";

import { errors } from "./errors.js";
import { nodeNameOf } from "./volume-sets.js";

const CALL_TIMEOUT_MS = 15_000;
const RETRY_MS = 500;
/** Long enough for a restart of the node's agent. */
const SILENCE_MS_MAX = 60_000;

export interface NodeRequestOptions {
  readonly signal: AbortSignal;
  readonly silenceMsMax?: number;
}

/** Repeats a request until the node responds. @throws `nodeSilent`, `nodeTooOld`, `nodeFailed` */
export async function requestOfNode<T>(
  context: ServerContext,
  nodeID: string,
  { url, body }: { readonly url: string; readonly body: object },
  { signal, silenceMsMax = SILENCE_MS_MAX }: NodeRequestOptions,
): Promise<T> {
  const { state, clock } = context;
  const endMs = clock.monotonicMs() + silenceMsMax;
  const name = nodeNameOf(state, nodeID);
  for (;;) {
    signal.throwIfAborted();
    const node = state.get("nodes", nodeID);
    if (!node) throw errors.nodeSilent({ node: name });
    const { status = 503, text = "" } =
      (await callNode(context, node, { url, body, signal, timeoutMs: CALL_TIMEOUT_MS }).catch((error: unknown) => ({
        status: 503,
        text: errorMessage(error),
      }))) ?? {};
    if (status === 200) return JSON.parse(text) as T;
    if (status === 404) throw errors.nodeTooOld({ node: name });
    if (clock.monotonicMs() >= endMs)
      throw text === "" || isUnresponsiveNode(node)
        ? errors.nodeSilent({ node: name })
        : errors.nodeFailed({ node: name, reason: text });
    await pause(clock, RETRY_MS, signal);
  }
}

/** `isCancelled` says after an abort whether the node should stop. If not, the next leader finds the work running. */
export async function workOnNode(
  context: ServerContext,
  nodeID: string,
  work: BackupWork,
  options: NodeRequestOptions & { readonly report?: (text: string) => void; readonly isCancelled?: () => boolean },
): Promise<BackupWorkResult> {
  const url = BACKUP_NODE_PATHS.work;
  const name = nodeNameOf(context.state, nodeID);
  try {
    for (;;) {
      const { Progress, Result } = await requestOfNode<BackupWorkReport>(context, nodeID, { url, body: work }, options);
      if (Result)
        return { ...Result, Errors: Result.Errors.map((reason) => errors.nodeFailed({ node: name, reason }).message) };
      options.report?.(Progress);
      await pause(context.clock, RETRY_MS / 10, options.signal);
    }
  } finally {
    const node = context.state.get("nodes", nodeID);
    const body: BackupWork = { ...work, Task: { Kind: "cancel" } };
    // If this request is lost, the work's lease ends it.
    if (node && options.isCancelled?.())
      inBackground(callNode(context, node, { url, body, timeoutMs: CALL_TIMEOUT_MS }).catch(() => undefined));
  }
}
