import type { Message } from "raft-ts";

import type { RpcHandlers } from "../rpc/types.js";

/**
 * Carries Raft's messages and snapshots between servers; implemented by `RpcTransport` and by the simulator. Messages
 * may be lost, duplicated and reordered.
 */
export interface RaftTransport {
  /** Starts listening and calling the handlers. */
  start(handlers: RpcHandlers): Promise<void>;
  /** Connects to these peers, by Raft id and address, and to no others. */
  setPeers(addresses: ReadonlyMap<number, string>): void;
  /** Sends a message, or drops it and calls `onUnreachable`. */
  send(message: Message): void;
  /** Sends queued messages now instead of at the end of the event-loop iteration. */
  flush(): void;
  /**
   * Resolves when the peer has received the whole snapshot, whether or not Raft used it. Rejects if the transfer
   * failed.
   */
  sendSnapshot(peer: number, header: unknown, chunks: AsyncIterable<Uint8Array>): Promise<void>;
  close(): Promise<void>;
}
