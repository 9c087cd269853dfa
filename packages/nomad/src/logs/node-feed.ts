import {
  EXACT_WITHIN_MS,
  type LogFailure,
  type LogLine,
  type LogNotice,
  type LogOpening,
  LogResume,
  type NodeLogFrame,
  usesRanges,
} from "@steppe/job-logs";
import { errorMessage, formatDuration, NS_PER_MS, pause, SteppeError, type Timer } from "@steppe/shared";
import { clientTerminal, isUnreachableNode } from "@steppe/structs";

import { connectToNode, type JobLogsRequest } from "./node-connection.js";

/** The other nodes' lines wait this long for a node that sends nothing, not even a heartbeat. */
const SILENCE_MS = 3000;
const RETRY_MS = 250;
const RETRY_SILENT_MS = 1000;

/** A line, and its place in the order: its time by the server's clock, and never before the node's previous line. */
export interface FeedLine {
  readonly line: LogLine;
  readonly orderMs: number;
}

export interface FeedListener {
  /** The feed has new lines, has advanced, or no longer holds up the others. */
  onChange(): void;
  onMessage(message: LogNotice | LogFailure): void;
}

/** One node's part of a job's logs. It holds one batch at a time, and while following it reconnects by itself. */
export class NodeFeed {
  /** The node has sent all of its lines before this time, by the server's clock. */
  reachedMs = -Infinity;
  /** How many lines the node has selected as its last `lines`. */
  count = 0;
  /** The node has said that it has none of the job's allocations. */
  isEmpty = false;
  hasResponded = false;
  /** The node has deleted allocations that ended at or before this time. 0 if it has deleted none. */
  deletedThroughMs = 0;
  /** Rotation has removed wanted lines from before this time, or 0. */
  rotatedThroughMs = 0;
  readonly #nodeId: string;
  readonly #request: JobLogsRequest;
  readonly #listener: FeedListener;
  readonly #signal: AbortSignal;
  readonly #resume = new LogResume();
  #lines: FeedLine[] = [];
  #next = 0;
  #onTaken: (() => void) | undefined;
  #connection = new AbortController();
  #silence: Timer | undefined;
  #isSilent = false;
  #isDone = false;
  #requestedMs = 0;
  /** How far the node's clock is ahead of the server's, if that is more than the delay of a request explains. */
  #skewMs = 0;

  constructor(nodeId: string, request: JobLogsRequest, listener: FeedListener, signal: AbortSignal) {
    this.#nodeId = nodeId;
    this.#request = request;
    this.#listener = listener;
    this.#signal = signal;
  }

  /** Whether later lines of other nodes must wait for this one. */
  get isAwaited(): boolean {
    return !this.#isSilent && !this.#isDone;
  }

  get isDone(): boolean {
    return this.#isDone;
  }

  get head(): FeedLine | undefined {
    return this.#lines[this.#next];
  }

  /** All lines before this time have been taken. It is by the node's clock if that is behind, as `since` will be. */
  get takenMs(): number {
    return (this.head?.orderMs ?? this.reachedMs) + Math.min(0, this.#skewMs);
  }

  advance(): void {
    if (++this.#next === this.#lines.length) this.#onTaken?.();
  }

  /** Stops reading. Call this when the client is gone, or the node has no allocation of the job any more. */
  close(): void {
    this.#isDone = true;
    this.#silence?.clear();
    this.#connection.abort();
    this.#onTaken?.();
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { context, query } = this.#request;
    this.#expectResponse();
    while (!this.#isDone) {
      await this.#read().catch((error: unknown) => {
        // An agent that restarts is back in a moment. Waiting for it keeps the lines in order.
        if (!query.follow || !this.hasResponded) this.#giveUp(reasonOf(error));
      });
      if (!query.follow) break;
      await pause(context.clock, this.#isSilent ? RETRY_SILENT_MS : RETRY_MS, this.#signal);
      if (this.#isSilent) this.#expectResponse();
    }
    this.close();
    this.#listener.onChange();
  }

  async #read(): Promise<void> {
    const request = this.#request;
    const node = request.context.state.get("nodes", this.#nodeId);
    if (node === undefined) return this.#giveUp("it is no longer part of the cluster");
    if (isUnreachableNode(node)) return this.#giveUp(`it is ${node.Status}`);
    const resumeMs = this.#resume.reconnect();
    const sinceMs = Math.max(resumeMs ?? 0, request.query.sinceMs ?? 0);
    const query =
      resumeMs === undefined ? request.query : { ...request.query, sinceMs, lines: undefined, tailBytes: undefined };
    const connection = (this.#connection = new AbortController());
    const { signal } = connection;
    const onResponse = (): void => void (signal.aborted || this.#expectResponse());
    this.#requestedMs = request.context.clock.nowMs();
    try {
      for await (const frames of connectToNode({ request, node, query, signal, onResponse })) {
        if (signal.aborted) return;
        await this.#deliver(frames);
        onResponse();
      }
    } finally {
      connection.abort();
    }
  }

  /** Resolves when the lines have been taken, so a slow client stops the reading on the node. */
  async #deliver(frames: readonly NodeLogFrame[]): Promise<void> {
    this.#silence?.clear();
    if (this.#isSilent) this.#notify("reachable", "answers again. Its lines from the meantime follow");
    this.#isSilent = false;
    this.hasResponded = true;
    this.#lines = [];
    this.#next = 0;
    for (const frame of frames) this.#receive(frame);
    if (frames.length > 0) this.#listener.onChange();
    if (this.head) await new Promise<void>((resolve) => (this.#onTaken = resolve));
  }

  #receive(frame: NodeLogFrame): void {
    if ("Data" in frame) {
      const timeMs = Date.parse(frame.Time);
      if (this.#resume.accept(frame, timeMs)) this.#lines.push({ line: frame, orderMs: this.#reach(timeMs) });
    } else if ("Through" in frame) {
      this.#resume.reach(Date.parse(frame.Through));
      this.#reach(Date.parse(frame.Through));
    } else if ("Count" in frame) {
      this.count = frame.Count;
      this.rotatedThroughMs = Date.parse(frame.RotatedThrough ?? "") || 0;
    } else if ("Now" in frame) this.#open(frame);
    else this.#listener.onMessage(frame);
  }

  /** A time in the future counts as the present, or that line would hold up all after it. */
  #reach(nodeMs: number): number {
    const nowMs = this.#request.context.clock.nowMs();
    return (this.reachedMs = Math.max(this.reachedMs, Math.min(nodeMs - this.#skewMs || 0, nowMs)));
  }

  #open({ Now, Allocations, DeletedThrough = "", HasRanges }: LogOpening): void {
    const nodeMs = Date.parse(Now);
    const skewMs = nodeMs - Math.min(Math.max(nodeMs, this.#requestedMs), this.#request.context.clock.nowMs());
    this.#skewMs = Math.abs(skewMs) > EXACT_WITHIN_MS ? skewMs : 0;
    const amount = formatDuration(Math.round(Math.abs(skewMs) / 1000) * 1000 * NS_PER_MS);
    if (this.#skewMs !== 0 && Allocations.length > 0)
      this.#notify("clock", `has a clock that is ${amount} ${skewMs > 0 ? "ahead" : "behind"}, and so are its times`);
    this.isEmpty = Allocations.length === 0;
    this.deletedThroughMs = Date.parse(DeletedThrough) || 0;
    if (this.isEmpty && this.#isOnlySearched) return this.close();
    if (!HasRanges && usesRanges(this.#request.query))
      this.#notify("skipped", "runs an older version, which ignores the end time and lines of context: upgrade it");
    if (this.reachedMs > -Infinity) return;
    const present = new Set(Allocations);
    const removed = this.#request
      .allocationsOn(this.#nodeId)
      .filter((one) => clientTerminal(one) && !present.has(one.ID));
    const allocations = removed.length === 1 ? "1 finished allocation" : `${removed.length} finished allocations`;
    if (removed.length > 0) this.#notify("removed", `no longer has the logs of ${allocations}`);
  }

  #expectResponse(): void {
    this.#silence?.clear();
    if (this.#isDone) return;
    const { clock } = this.#request.context;
    // If this server has stood still, the node's frames arrive in the same iteration as the timeout, and cancel it.
    const timer = clock.after(SILENCE_MS, () =>
      clock.immediate(() => {
        if (this.#silence === timer && !this.head) this.#giveUp(`it has not answered for ${SILENCE_MS / 1000} s`);
      }),
    );
    this.#silence = timer;
  }

  #giveUp(reason: string): void {
    if (this.#isDone) return;
    this.#connection.abort();
    if (this.#isOnlySearched) {
      this.#notify("removed", `cannot be reached. It may have logs of the job's collected allocations: ${reason}`);
      this.close();
      return this.#listener.onChange();
    }
    if (!this.#isSilent) this.#notify("unreachable", `cannot be reached, so its lines are missing: ${reason}`);
    this.#isSilent = true;
    this.#listener.onChange();
  }

  /** The servers know of no allocation of the job on this node. */
  get #isOnlySearched(): boolean {
    return this.#request.allocationsOn(this.#nodeId).length === 0;
  }

  #notify(Kind: LogNotice["Kind"], text: string): void {
    const name = this.#request.context.state.get("nodes", this.#nodeId)?.Name;
    const shortId = this.#nodeId.slice(0, 8);
    const Notice = `Node ${name === undefined ? shortId : `${name} (${shortId})`} ${text}`;
    this.#listener.onMessage({ Kind, Notice, NodeID: this.#nodeId });
  }
}

/** The forwarder's error names the node, as the notice does, so its cause is enough. */
const reasonOf = (error: unknown): string =>
  errorMessage(error instanceof SteppeError && error.cause !== undefined ? error.cause : error);
