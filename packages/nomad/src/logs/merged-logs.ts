import {
  BATCH_BYTES,
  FRAME_BYTES,
  type LogFailure,
  type LogFrame,
  type LogLine,
  type LogNotice,
  TimeQueue,
} from "@steppe/job-logs";
import { poolsClosedTo } from "@steppe/scheduler";
import { EventLoopSlices, inBackground, namespaceFlag, pause } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Allocation, terminalStatus } from "@steppe/structs";

import { reasonForNoLines } from "./missing-logs.js";
import { type JobLogsRequest, mergesLogs } from "./node-connection.js";
import { type FeedListener, NodeFeed } from "./node-feed.js";

/** How often new nodes are looked for. Nodes hold a line for longer, so a new node's first line is in order. */
const POLL_MS = 250;
/** A job with many allocations is looked at less often. */
const POLL_MS_PER_ALLOCATION = 0.25;
const PROGRESS_MS = 1000;
/** In a cluster of up to so many nodes, all are asked for allocations that the servers have collected. */
const SEARCHED_NODES_MAX = 64;
const NO_RUNS = "it has not run yet, or the nodes have deleted its runs";

/**
 * Merges the lines of all nodes that have allocations of a job, or of its runs. Each node sends its lines in order, so
 * a line is due when every node that answers has reached its time.
 */
export class MergedLogs implements FeedListener {
  readonly #request: JobLogsRequest;
  readonly #signal: AbortSignal;
  readonly #startMs: number;
  readonly #feeds = new Map<string, NodeFeed>();
  #allocations: ReadonlyMap<string, readonly Allocation[]> = new Map();
  /** The nodes that were asked although they have none of `#allocations`. */
  readonly #searched = new Set<string>();
  #messages: (LogNotice | LogFailure)[] = [];
  #hasChanged = false;
  #wake: (() => void) | undefined;
  #nextLookMs = 0;
  #nextProgressMs = 0;
  #hasReportedNone = false;
  #reasonForNone: string | undefined;
  /** Each node sends its own last `lines`. So many of the oldest are not among the last of all nodes. */
  #surplus: number | undefined;

  constructor(request: Omit<JobLogsRequest, "allocationsOn">, signal: AbortSignal) {
    this.#request = { ...request, allocationsOn: (nodeId) => this.#allocations.get(nodeId) ?? [] };
    this.#signal = signal;
    this.#startMs = request.context.clock.nowMs();
  }

  onChange(): void {
    this.#hasChanged = true;
    this.#wake?.();
  }

  onMessage(message: LogNotice | LogFailure): void {
    this.#messages.push(message);
    this.onChange();
  }

  async *batches(): AsyncGenerator<LogFrame[]> {
    const { context, query } = this.#request;
    const slices = new EventLoopSlices(context.clock);
    try {
      this.#findNodes(this.#request);
      if (query.tailBytes === undefined) this.#searchOtherNodes();
      while (!this.#signal.aborted) {
        this.#hasChanged = false;
        // Everything on a node that gets its first allocation later is new.
        if (query.follow && context.clock.monotonicMs() >= this.#nextLookMs)
          this.#findNodes({ ...this.#request, query: { ...query, lines: undefined } });
        const messages = [...this.#messages, ...this.#noneNotice()];
        this.#messages = [];
        yield messages;
        if (messages.some((message) => "Error" in message)) return;
        yield [...this.#takeDue(), ...this.#progress()];
        const isBusy = [...this.#feeds.values()].some((feed) => feed.isAwaited || feed.head);
        if (!query.follow && !isBusy && !this.#hasChanged) return;
        if (slices.isOver()) await slices.next();
        if (!this.#hasChanged) await this.#nextChange();
      }
    } finally {
      for (const feed of this.#feeds.values()) feed.close();
    }
  }

  #nextChange(): Promise<void> {
    const changed = new Promise<void>((resolve) => (this.#wake = resolve));
    return pause(this.#request.context.clock, POLL_MS, this.#signal, changed);
  }

  #findNodes(request: JobLogsRequest): void {
    const { context, namespace, jobId, createIndex, query } = request;
    const { state, clock } = context;
    const runsOf = (id: string): string[] =>
      state
        .byIndex("jobs", "byParent", jobKey(namespace, id))
        .flatMap(({ ID, Periodic }) => (Periodic && id === jobId ? [ID, ...runsOf(ID)] : [ID]));
    const runs = runsOf(jobId);
    const all = [jobId, ...runs].flatMap((id) => state.byIndex("allocations", "byJob", jobKey(namespace, id)));
    const own = all.filter(({ CreateIndex }) => CreateIndex >= createIndex);
    const wanted = own.filter(({ TaskGroup }) => query.group === "" || TaskGroup === query.group);
    if (!this.#hasReportedNone) this.#reasonForNone = reasonForNoLines(own, query);
    this.#allocations = Map.groupBy(wanted, ({ NodeID }) => NodeID);
    this.#nextLookMs = clock.monotonicMs() + Math.max(POLL_MS, (all.length + runs.length) * POLL_MS_PER_ALLOCATION);
    for (const [nodeId, feed] of this.#feeds) {
      const isNeeded = this.#allocations.has(nodeId) || this.#searched.has(nodeId);
      // A feed that is done still has something to report until the merge has begun.
      if (feed.head || (feed.isDone ? this.#surplus === undefined : isNeeded)) continue;
      feed.close();
      this.#feeds.delete(nodeId);
    }
    for (const nodeId of this.#allocations.keys()) if (!this.#feeds.has(nodeId)) this.#open(nodeId, request);
  }

  #open(nodeId: string, request: JobLogsRequest): void {
    const feed = new NodeFeed(nodeId, request, this, this.#signal);
    this.#feeds.set(nodeId, feed);
    inBackground(feed.run());
  }

  /** Nodes keep an allocation's files for longer than the servers keep its row. */
  #searchOtherNodes(): void {
    const { context, namespace, query } = this.#request;
    if (context.state.count("nodes") > SEARCHED_NODES_MAX) {
      const collectedMs = this.#startMs - context.config.settings.eval_gc_threshold;
      if (query.lines === undefined)
        this.#reportStart(collectedMs, "in a cluster of this size, collected allocations are not searched for");
      return;
    }
    // Another team's machine must neither learn of the request nor add lines.
    const closed = poolsClosedTo(context.state, namespace);
    for (const node of context.state.scan("nodes")) {
      if (this.#feeds.has(node.ID) || !mergesLogs(node) || closed.has(node.NodePool)) continue;
      this.#searched.add(node.ID);
      this.#open(node.ID, this.#request);
    }
  }

  /** Call this when all nodes have said what they have. */
  #reportGaps(feeds: readonly NodeFeed[]): void {
    const latest = (field: "deletedThroughMs" | "rotatedThroughMs"): number =>
      feeds.reduce((ms, feed) => Math.max(ms, feed[field]), 0);
    const { lines, tailBytes } = this.#request.query;
    const hasEnough = tailBytes !== undefined || (lines !== undefined && (this.#surplus ?? 0) >= 0);
    const [deletedMs, rotatedMs] = [hasEnough ? 0 : latest("deletedThroughMs"), latest("rotatedThroughMs")];
    if (rotatedMs > deletedMs) this.#reportStart(rotatedMs, "older log files were rotated away");
    else this.#reportStart(deletedMs, "nodes have deleted allocations that ended before");
  }

  #reportStart(startMs: number, reason: string): void {
    if (startMs <= (this.#request.query.sinceMs ?? 0)) return;
    const Notice = `The lines are complete from ${new Date(startMs).toISOString()} on: ${reason}`;
    this.onMessage({ Kind: "removed", Notice });
  }

  #noneNotice(): LogNotice[] {
    const { namespace, jobId } = this.#request;
    const cause = this.#hasReportedNone ? undefined : (this.#reasonForNone ?? this.#reasonForEmptyNodes());
    if (cause === undefined) return [];
    this.#hasReportedNone = true;
    const flag = namespaceFlag(namespace);
    return [{ Kind: "none", Notice: `The job has no logs: ${cause}. See \`steppe job status${flag} ${jobId}\`` }];
  }

  /** Undefined unless every node has said that it has none of the job's allocations. */
  #reasonForEmptyNodes(): string | undefined {
    const { context, namespace, jobId } = this.#request;
    const hasNothing = ([nodeId, feed]: [string, NodeFeed]): boolean =>
      feed.isEmpty || (feed.isDone && !feed.hasResponded && !this.#allocations.has(nodeId));
    if (![...this.#feeds].every(hasNothing)) return undefined;
    // A node may not have heard of its allocation yet.
    if ([...this.#allocations.values()].flat().some(({ ClientStatus }) => ClientStatus === "pending")) return undefined;
    const isPending = context.state.get("jobs", jobKey(namespace, jobId))?.Status === "pending";
    return isPending ? "it has not started yet" : NO_RUNS;
  }

  /** Takes one batch of the lines that no node can still precede. */
  #takeDue(): LogLine[] {
    const feeds = [...this.#feeds.values()];
    const dueMs = feeds.reduce((ms, feed) => (feed.isAwaited ? Math.min(ms, feed.reachedMs) : ms), Infinity);
    // A node sends its count before its first line.
    if (dueMs === -Infinity) return [];
    if (this.#surplus === undefined) {
      this.#surplus = feeds.reduce((sum, { count }) => sum + count, 0) - (this.#request.query.lines ?? Infinity);
      this.#reportGaps(feeds);
    }
    const queue = new TimeQueue<NodeFeed>();
    for (const feed of feeds) if (feed.head && feed.head.orderMs <= dueMs) queue.add(feed.head.orderMs, feed);
    const lines: LogLine[] = [];
    let bytes = 0;
    for (let feed = queue.take(); feed !== undefined && bytes < BATCH_BYTES; feed = queue.take()) {
      for (let head = feed.head; head && head.orderMs <= Math.min(dueMs, queue.earliestMs); head = feed.head) {
        feed.advance();
        bytes += FRAME_BYTES + head.line.Data.length;
        if (this.#surplus > 0) this.#surplus--;
        else if (this.#isWanted(head.line)) lines.push(head.line);
      }
      if (feed.head && feed.head.orderMs <= dueMs) queue.add(feed.head.orderMs, feed);
    }
    this.#hasChanged ||= bytes >= BATCH_BYTES;
    return lines;
  }

  /** A request by `tail` gets only the job's own allocations that have not been replaced. */
  #isWanted({ JobID, AllocID }: LogLine): boolean {
    const { context, jobId, query } = this.#request;
    if (query.tailBytes === undefined) return true;
    const alloc = context.state.get("allocations", AllocID);
    return JobID === jobId && !(alloc?.NextAllocation && terminalStatus(alloc));
  }

  /** A node that does not answer holds this time back, so a client that reconnects still gets that node's lines. */
  #progress(): LogFrame[] {
    const { context, query } = this.#request;
    const { clock } = context;
    if (!query.follow || this.#surplus === undefined || clock.monotonicMs() < this.#nextProgressMs) return [];
    this.#nextProgressMs = clock.monotonicMs() + PROGRESS_MS;
    const throughMs = [...this.#feeds.values()].reduce(
      (ms, { takenMs }) => Math.min(ms, Number.isFinite(takenMs) ? takenMs : this.#startMs),
      clock.nowMs() - POLL_MS,
    );
    return [{ Through: new Date(throughMs).toISOString() }];
  }
}
