import { NODE_INSTANCE_PATH } from "@steppe/api";
import { clusterOf } from "@steppe/peers";
import { bodyText, makeRequest, Query, withChanges, withoutParameters } from "@steppe/pipeline";
import { pause } from "@steppe/shared";
import type { StateStore } from "@steppe/state";
import type { Node } from "@steppe/structs";

import type { NodeAgents, ServerContext } from "../server-context.js";

const RESPONSE_BYTES_MAX = 8 * 1024 * 1024;
/** Shorter than the timeout of a node's registration, which waits for it. */
const PROBE_TIMEOUT_MS = 3000;

interface NodeCall {
  readonly url: string;
  readonly body: object;
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
}

/** Sends JSON to a node agent. Resolves with undefined after the timeout or an abort. Rejects as `NodeAgents` does. */
export async function callNode(
  { nodeAgents, clock }: Pick<ServerContext, "nodeAgents" | "clock">,
  node: Node,
  { url, body: payload, timeoutMs, signal }: NodeCall,
): Promise<{ status: number; text: string } | undefined> {
  const body = Buffer.from(JSON.stringify(payload));
  const headers = { "content-type": "application/json", "content-length": String(body.length) };
  const over = new AbortController();
  const exchange = async () => {
    const response = await nodeAgents.serve(node, makeRequest({ method: "PUT", url, headers, body }, over));
    return { status: response.status, text: await bodyText(response, RESPONSE_BYTES_MAX) };
  };
  const timeout = async (): Promise<undefined> =>
    void (await pause(clock, timeoutMs, signal ? AbortSignal.any([signal, over.signal]) : over.signal));
  return await Promise.race([exchange(), timeout()]).finally(() => over.abort());
}

/** The process that answers with the node's secret at the node's address. */
export async function instanceAt(
  { nodeAgents }: Pick<ServerContext, "nodeAgents">,
  node: Node,
): Promise<string | undefined> {
  const request = makeRequest(
    { url: NODE_INSTANCE_PATH, headers: {} },
    { signal: AbortSignal.timeout(PROBE_TIMEOUT_MS) },
  );
  try {
    const response = await nodeAgents.serve(node, request);
    const text = await bodyText(response, 1024);
    return response.status === 200 ? (JSON.parse(text) as string) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Adds the server's cluster ID to each of its calls to a node. Servers that a recovery has left out can still elect a
 * leader, which must not detach a volume or delete its files. A copy of the cluster that was restored from a snapshot
 * has the nodes' secrets too. So a node obeys only the cluster that has last accepted its heartbeat.
 */
export function withClusterID(nodeAgents: NodeAgents, state: StateStore): NodeAgents {
  return {
    serve: (node, request) => {
      const given = withoutParameters(request.query.text, ["cluster"]);
      const query = new Query(`cluster=${clusterOf(state)}${given && `&${given}`}`);
      return nodeAgents.serve(node, withChanges(request, { query }));
    },
  };
}
