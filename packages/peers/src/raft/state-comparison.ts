import { BACKGROUND, type Clock, errorMessage, type Logger, type Timer } from "@steppe/shared";
import { commandVersion, encodeCommand, type StateStore, type TableChecksums } from "@steppe/state";

import { type CallPeer, peerRequest, textResponse } from "../rpc/peer-requests.js";
import type { RpcResponse } from "../rpc/types.js";
import type { RaftDriver } from "./driver.js";
import { raftIdOf } from "./raft-id.js";

/** A change of the checksum's algorithm needs a new path, so that servers compare only like with like. */
export const STATE_COMPARISON_PATH = "/checksums/1";
/** The checksums are computed in time slices with pauses between them: 5% of a core while the computation runs. */
const SLICE_MS = 2;
const PAUSE_MS = 38;
/** The leader waits this many times its computing time before the next round, so large states cost 1% of a core. */
const REST_FACTOR = 100;
/** A round writes to every disk, so a state that was equal and has had no entry since leaves out this many. */
const IDLE_ROUNDS_SKIPPED = 2;
const RESTART_CHECK_MS = 1000;
const RESEND_MS = 2000;

interface Report {
  /** The server's UUID. */
  readonly server: string;
  readonly index: number;
  readonly tables: TableChecksums;
}

export interface StateComparisonOptions {
  /** This server's UUID. */
  readonly id: string;
  readonly state: Pick<StateStore, "appliedIndex" | "subscribe" | "onRestore" | "checksumsInSteps">;
  readonly raft: Pick<RaftDriver, "isLeader" | "configuration" | "propose" | "transferLeadership">;
  readonly call: CallPeer;
  readonly clock: Clock;
  readonly logger: Logger;
  /** The shortest time between two rounds. With 0 this server starts none. */
  readonly intervalMs: number;
  /**
   * One text for each follower that has caught up, which changes when the follower restarts. The leader compares the
   * state of a restarted follower at once, because a state is most likely to differ when it has just been loaded.
   */
  readonly followerRuns?: () => readonly string[];
}

interface ComparisonResult {
  /** The log index of the last comparison with another server; 0 before the first. */
  readonly index: number;
  /** The names of the servers whose state differed from this one's at their last comparison. */
  readonly differingServers: readonly string[];
  /** A majority of the servers differs from this one. */
  readonly diverged: boolean;
}

/**
 * Compares this server's state with the other servers' in the background.
 *
 * 1. The leader proposes a `noop` entry, which every version can apply.
 * 2. Each server computes a checksum per table of its state at exactly that entry.
 * 3. Each server sends its checksums to the others. The response carries the receiver's if it has finished too, so of
 *    each pair the slower server completes the exchange.
 *
 * Only checksums of the same index are compared. A server that is too old, or that is unreachable or lags until the
 * next round, is left out, so none of these causes a false alarm.
 */
export class StateComparison {
  readonly #options: StateComparisonOptions;
  /** The UUIDs of the servers that differed at their last comparison. */
  readonly #differing = new Set<string>();
  /** The UUIDs of the servers that `#own` has not reached. Links to a restarted server take a while to connect. */
  readonly #unreached = new Set<string>();
  #own: Report | undefined;
  #comparedIndex = 0;
  #computing = false;
  #restUntilMs = 0;
  #skippedRounds = 0;
  #timers: Timer[] = [];
  /** The `followerRuns` at the start of the last round. */
  #comparedRuns: readonly string[] = [];
  #sliceTimer: Timer | undefined;
  #subscriptions: (() => void)[] = [];

  constructor(options: StateComparisonOptions) {
    this.#options = options;
  }

  start(): void {
    const { state, clock, intervalMs } = this.#options;
    this.#subscriptions = [
      state.subscribe((_changes, _index, command) => {
        if (command !== "noop") return;
        // A restarted server applies the entries of earlier rounds first. The others keep only the newest checksums.
        this.#sliceTimer?.clear();
        this.#computing = true;
        this.#scheduleSlice(state.checksumsInSteps(), state.appliedIndex, 0);
      }),
      state.onRestore(() => this.#reset()),
    ];
    this.#timers = [clock.every(RESEND_MS, () => this.#sendToUnreached(), BACKGROUND)];
    if (intervalMs === 0) return;
    this.#timers.push(
      clock.every(intervalMs, () => this.#startRoundUnlessIdle(), BACKGROUND),
      clock.every(RESTART_CHECK_MS, () => this.#startRoundAfterRestart(), BACKGROUND),
    );
  }

  stop(): void {
    for (const timer of this.#timers.splice(0)) timer.clear();
    for (const unsubscribe of this.#subscriptions.splice(0)) unsubscribe();
    this.#reset();
  }

  result(): ComparisonResult {
    const servers = this.#options.raft.configuration();
    const differingServers = servers.filter(({ id }) => this.#differing.has(id)).map(({ name }) => name);
    return { index: this.#comparedIndex, differingServers, diverged: differingServers.length > servers.length / 2 };
  }

  /** Every stale read calls this, so the usual case does no work. */
  readonly hasDiverged = (): boolean => this.#differing.size > 0 && this.result().diverged;

  /** Whether the server's state differed from this one's at their last comparison. */
  differs(id: string): boolean {
    return this.#differing.has(id);
  }

  /** Handles another server's checksums. */
  respond(body: unknown): RpcResponse {
    const own = this.#compare(body as Report);
    return own ? textResponse(200, JSON.stringify(own)) : textResponse(409, "no checksums at this index");
  }

  /** Results about a state that has been replaced say nothing about the new one. */
  #reset(): void {
    this.#sliceTimer?.clear();
    this.#computing = false;
    this.#own = undefined;
    this.#differing.clear();
  }

  #startRoundUnlessIdle(): void {
    const isSettled = this.#differing.size === 0 && this.#unreached.size === 0;
    const isIdle = isSettled && this.#own?.index === this.#options.state.appliedIndex;
    if (isIdle && this.#skippedRounds++ < IDLE_ROUNDS_SKIPPED) return;
    this.#skippedRounds = 0;
    this.#startRound();
  }

  #startRoundAfterRestart(): void {
    if (this.#options.followerRuns?.().some((run) => !this.#comparedRuns.includes(run))) this.#startRound();
  }

  #startRound(): void {
    const { raft, clock, logger } = this.#options;
    if (!raft.isLeader() || raft.configuration().length < 2) return;
    if (this.#computing || clock.monotonicMs() < this.#restUntilMs) return;
    this.#comparedRuns = this.#options.followerRuns?.() ?? [];
    raft.propose(encodeCommand("noop", {}, commandVersion("noop"))).catch((error: unknown) => {
      this.#comparedRuns = [];
      logger.debug(`raft: cannot start a comparison of states: ${errorMessage(error)}`);
    });
  }

  #scheduleSlice(steps: Generator<void, TableChecksums>, index: number, spentMs: number): void {
    const { clock, id } = this.#options;
    const slice = (): void => {
      const startMs = clock.monotonicMs();
      let step = steps.next();
      while (!step.done && clock.monotonicMs() - startMs < SLICE_MS) step = steps.next();
      const totalMs = spentMs + clock.monotonicMs() - startMs;
      if (!step.done) return this.#scheduleSlice(steps, index, totalMs);
      this.#computing = false;
      this.#restUntilMs = clock.monotonicMs() + totalMs * REST_FACTOR;
      this.#publish({ server: id, index, tables: step.value });
    };
    this.#sliceTimer = clock.after(PAUSE_MS, slice, BACKGROUND);
  }

  #publish(own: Report): void {
    this.#own = own;
    for (const { id } of this.#options.raft.configuration()) if (id !== own.server) this.#unreached.add(id);
    this.#sendToUnreached();
  }

  #sendToUnreached(): void {
    const { raft, call, logger } = this.#options;
    const own = this.#own;
    if (own === undefined) return;
    for (const { id, name } of raft.configuration()) {
      if (!this.#unreached.delete(id)) continue;
      call(raftIdOf(id), peerRequest(STATE_COMPARISON_PATH, own))
        .then(({ status, body }) => {
          if (status === 200 && typeof body === "string") this.#compare(JSON.parse(body) as Report);
        })
        .catch((error: unknown) => {
          this.#unreached.add(id);
          logger.debug(`raft: cannot compare states with ${name}: ${errorMessage(error)}`);
        });
    }
  }

  /** Returns this server's report if it is of the same index. */
  #compare(other: Report): Report | undefined {
    const { raft, logger } = this.#options;
    const own = this.#own;
    const server = raft.configuration().find(({ id }) => id === other.server);
    if (own === undefined || own.index !== other.index || server === undefined) return undefined;
    this.#comparedIndex = own.index;
    const tables = Object.keys({ ...own.tables, ...other.tables });
    const different = tables.filter((table) => own.tables[table] !== other.tables[table]);
    if (different.length === 0) {
      if (this.#differing.delete(server.id)) logger.info(`raft: the state equals that of ${server.name} again`);
      return own;
    }
    if (!this.#differing.has(server.id))
      logger.error(
        `raft: the state differs from that of ${server.name} at entry ${own.index}, in ${different.join(", ")}: ` +
          'see "The state differs" in docs/operating/on-call.md',
      );
    this.#differing.add(server.id);
    if (raft.isLeader() && this.result().diverged) this.#stepDown();
    return own;
  }

  /**
   * A leader serves the default reads and sends its state to new servers, so a diverged one must not stay in office.
   */
  #stepDown(): void {
    const { raft, logger } = this.#options;
    logger.warn("raft: transferring leadership, because this server's state differs from the majority's");
    raft.transferLeadership().catch((error: unknown) => logger.warn(`raft: ${errorMessage(error)}`));
  }
}
