import type { Readable } from "node:stream";

import type { Message } from "raft-ts";

/** A request that one server forwards to another. It has the shape of the API's `WireRequest`. */
export interface RpcRequest {
  readonly method: string;
  /** Path and query. */
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | undefined;
  readonly remoteAddress: string;
}

/** The response to an `RpcRequest`. A stream body is forwarded as it arrives. */
export interface RpcResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | string | Readable;
}

/** The context of a request, for its handler. */
export interface RpcCall {
  /** Aborted when the caller cancels or disconnects. Created lazily, because most requests never wait. */
  readonly signal: AbortSignal;
}

/** The transport's callbacks. They are called synchronously when a frame is read. */
export interface RpcHandlers {
  onMessage(message: Message): void;
  /** Receives a snapshot: resolves once it is complete, and rejects to refuse it. `header` is not validated. */
  onSnapshot(from: number, header: unknown, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  onRequest(request: RpcRequest, call: RpcCall): RpcResponse | Promise<RpcResponse>;
  /** A message to this peer was dropped. */
  onUnreachable(peer: number): void;
  /** An established connection to this peer was lost, and its port refuses a new one: its process has exited. */
  onRefused(peer: number): void;
}

/** How this server identifies itself to its peers. */
export interface RpcIdentity {
  readonly region: string;
  /** Its Raft id. */
  readonly id: number;
  /** Its cluster ID; "" while that is unknown. */
  readonly cluster?: () => string;
  /** The newest version of the Raft log that it can apply. */
  readonly logVersion?: number;
  /** Why it refuses a peer that names this log version, if it does. Older servers name none. */
  readonly refusesVersion?: (peer: number, logVersion: number | undefined) => string | undefined;
}
