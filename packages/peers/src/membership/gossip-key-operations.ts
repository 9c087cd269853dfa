import { errorMessage } from "@steppe/shared";

import { gossipErrors, type GossipKeys, type GossipOperation, isGossipOperation } from "./gossip-keys.js";

/** The combined replies of all servers to a keyring operation. */
export interface GossipKeysResponse {
  /** Error messages by server name. */
  readonly messages: Readonly<Record<string, string>>;
  /** For each key, how many servers have it installed. */
  readonly keys: Readonly<Record<string, number>>;
  /** How many servers were contacted. */
  readonly count: number;
}

export interface KeyRequest {
  readonly type: "keys";
  readonly operation: GossipOperation;
  readonly key: string;
}

export const isKeyRequest = (message: unknown): boolean => (message as Partial<KeyRequest> | null)?.type === "keys";

interface KeyReply {
  readonly keys: readonly string[];
  /** "" on success. */
  readonly error: string;
}

/** Another server, and the way to send it a request. */
interface KeyHolder {
  readonly name: string;
  request(message: KeyRequest, timeoutMs: number): Promise<unknown>;
}

/** How long a server may take to write a key to its disk. */
const TIMEOUT_MS = 10_000;

/**
 * Lists or changes the gossip keys on this server, and then on the others.
 *
 * @throws `noGossipKeys`, or this server's own error, in which case the others are not contacted
 */
export async function runKeyOperation(
  request: KeyRequest,
  { name, keys }: { name: string; keys: GossipKeys | undefined },
  others: readonly KeyHolder[],
): Promise<GossipKeysResponse> {
  if (keys === undefined) throw gossipErrors.noGossipKeys();
  await keys.change(request.operation, request.key);
  const replies = await Promise.allSettled(others.map(async (other) => await other.request(request, TIMEOUT_MS)));
  const repliesByName = new Map<string, KeyReply>([[name, { keys: keys.list(), error: "" }]]);
  for (const [nth, reply] of replies.entries())
    repliesByName.set(
      others[nth]?.name ?? "",
      reply.status === "fulfilled" ? (reply.value as KeyReply) : { keys: [], error: errorMessage(reply.reason) },
    );
  const counts: Record<string, number> = {};
  for (const { keys: known } of repliesByName.values())
    for (const text of known) counts[text] = (counts[text] ?? 0) + 1;
  const failed = [...repliesByName].filter(([, { error }]) => error !== "");
  return {
    messages: Object.fromEntries(failed.map(([server, { error }]) => [server, error])),
    keys: counts,
    count: repliesByName.size,
  };
}

/** Handles another server's keyring operation. Decrypting the request has proved that the sender holds a key. */
export async function handleKeyRequest(request: object, keys: GossipKeys | undefined): Promise<KeyReply | undefined> {
  const { operation, key } = request as Partial<KeyRequest>;
  if (keys === undefined || typeof key !== "string" || !isGossipOperation(operation)) return undefined;
  const error = await keys.change(operation, key).then(() => "", errorMessage);
  return { keys: keys.list(), error };
}
