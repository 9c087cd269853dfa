import type { Clock, Timer } from "@steppe/shared";
import { type Message, MessageType } from "raft-ts";

import type { RpcHandlers } from "../rpc/types.js";
import type { RaftTransport } from "./transport.js";

type OnRequest = RpcHandlers["onRequest"];

/** How long a message that only announces a commit index is delayed. Only stale reads on followers lag by this much. */
const NOTICE_DELAY_MS = 10;

export interface OutboxOptions {
  readonly transport: Pick<RaftTransport, "send">;
  /** Receives the msgSnap messages. */
  readonly snapshots: { send(message: Message): void };
  readonly clock: Clock;
}

/**
 * Sends Raft messages to other servers. A commit notice (a message that only carries a new commit index) is delayed
 * briefly, because the next entries usually follow soon and carry it too. That saves two of four messages for each
 * round of writes, and their wake-ups.
 *
 * A delayed notice is sent before any other message to its peer (a ReadIndex response refers to a commit index that the
 * peer must learn), and at the latest after the delay. Losing one is safe: every later message repeats the index.
 */
export class Outbox {
  readonly #options: OutboxOptions;
  readonly #held = new Map<number, Message>();
  /** The last entry sent to each peer. An empty append at that position is a commit notice, not a probe. */
  readonly #sent = new Map<number, { readonly term: number; readonly index: number }>();
  #timer: Timer | undefined;

  constructor(options: OutboxOptions) {
    this.#options = options;
  }

  send(message: Message): void {
    const { to, type, entries } = message;
    if (type === MessageType.msgSnap) return this.#options.snapshots.send(message);
    if (type !== MessageType.msgApp) this.#release(to);
    else if (entries.length > 0) {
      this.#held.delete(to);
      this.#sent.set(to, { term: message.term, index: message.index + entries.length });
    } else if (this.#isCommitNotice(message)) return this.#hold(message);
    else this.#held.delete(to);
    // The next notice gets the whole delay.
    if (this.#held.size === 0) {
      this.#timer?.clear();
      this.#timer = undefined;
    }
    this.#options.transport.send(message);
  }

  /**
   * Wraps a request handler to flush commit notices before each response, so that the delay never hides a write from a
   * client that wrote through a follower and then reads there.
   */
  flushBeforeResponses(onRequest: OnRequest): OnRequest {
    const flushNotices = <T>(response: T): T => {
      this.#flush();
      return response;
    };
    return (request, call) => {
      const response = onRequest(request, call);
      return response instanceof Promise ? response.then(flushNotices) : flushNotices(response);
    };
  }

  /** Sends nothing more. */
  stop(): void {
    this.#timer?.clear();
    this.#held.clear();
  }

  #isCommitNotice({ to, term, index }: Message): boolean {
    const sent = this.#sent.get(to);
    return sent?.index === index && sent.term === term;
  }

  #hold(message: Message): void {
    this.#held.set(message.to, message);
    this.#timer ??= this.#options.clock.after(NOTICE_DELAY_MS, () => {
      this.#timer = undefined;
      this.#flush();
    });
  }

  #flush(): void {
    if (this.#held.size > 0) for (const to of [...this.#held.keys()]) this.#release(to);
  }

  #release(to: number): void {
    const message = this.#held.get(to);
    if (message === undefined) return;
    this.#held.delete(to);
    this.#options.transport.send(message);
  }
}
