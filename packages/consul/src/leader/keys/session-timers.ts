import type { ServerContext } from "@steppe/server-context";
import { Deadlines, type LoopQueue, type Pace, type Reconciler } from "@steppe/leader";
import { MonotonicDeadline, NS_PER_MS, parseDuration } from "@steppe/shared";
import type { Change } from "@steppe/state";
import { LOCK_DELAY_MAX_MS, type Session } from "@steppe/structs";

/**
 * A session expires twice its TTL after its last renewal. The documentation guarantees only one TTL, but clients rely
 * on the doubling and request half of the time they need. An earlier expiry would let two of them hold one lock.
 */
const GRACE = 2;
const SESSIONS_PER_COMMAND = 64;
const COLLECT_INTERVAL_MS = 30_000;
/** How long watchers of a prefix can see that a key was deleted. */
const TOMBSTONE_MS = 15 * 60_000;

/**
 * Expires sessions on the leader. Renewals are held only in memory. A new leader restarts every session's timer, so
 * that a failover never expires one early.
 */
export class SessionTimers implements Reconciler {
  readonly name = "consul-sessions";
  readonly pace: Pace = { intervalMs: COLLECT_INTERVAL_MS };
  readonly #context: ServerContext;
  readonly #deadlines: Deadlines;
  /** When each lock delay ends at the latest, by key. */
  #lockDelays = new Map<string, MonotonicDeadline>();

  constructor(context: ServerContext) {
    this.#context = context;
    this.#deadlines = new Deadlines(context, {
      action: "end expired Consul sessions",
      resolutionMs: 10,
      batchSize: SESSIONS_PER_COMMAND,
      expire: (ids) => context.propose("sessionDestroy", { ids, nowMs: context.clock.nowMs() }),
    });
  }

  start(queue: LoopQueue): void {
    this.#deadlines.start(queue);
    for (const session of this.#context.state.scan("sessions")) this.#arm(session);
  }

  observe(changes: readonly Change[]): void {
    const { clock } = this.#context;
    for (const change of changes) {
      if (change.table === "keyLockDelays" && change.after)
        this.#lockDelays.set(change.key, new MonotonicDeadline(clock, change.after.UntilMs, LOCK_DELAY_MAX_MS));
      if (change.table !== "sessions") continue;
      if (change.after === undefined) this.#deadlines.delete(change.key);
      else if (change.before === undefined) this.#arm(change.after);
    }
  }

  stop(): void {
    this.#lockDelays.clear();
    this.#deadlines.stop();
  }

  /** Restarts the session's timer. Returns false if its expiry has already been proposed. */
  renew(session: Session): boolean {
    if (this.#deadlines.isExpiring(session.ID)) return false;
    this.#arm(session);
    return true;
  }

  #arm(session: Session): void {
    const ttlNs = parseDuration(session.TTL) ?? 0;
    if (ttlNs > 0) this.#deadlines.set(session.ID, (ttlNs / NS_PER_MS) * GRACE);
  }

  /**
   * The time of day up to which lock delays have ended. A delay that began while the wall clock was ahead has a stored
   * end that is too late. It is deleted once it has had its time, and so have all delays that end before it.
   */
  #lockDelaysEndMs(nowMs: number): number {
    const { state, clock } = this.#context;
    const known = this.#lockDelays;
    this.#lockDelays = new Map();
    for (const { Key, UntilMs } of state.scan("keyLockDelays")) {
      const old = known.get(Key);
      const delay = old?.dueAtMs === UntilMs ? old : new MonotonicDeadline(clock, UntilMs, LOCK_DELAY_MAX_MS);
      this.#lockDelays.set(Key, delay);
    }
    let endMs = nowMs;
    for (const delay of [...this.#lockDelays.values()].sort((a, b) => a.dueAtMs - b.dueAtMs)) {
      if (!delay.hasPassed) break;
      endMs = Math.max(endMs, delay.dueAtMs);
    }
    return endMs;
  }

  /** Deletes old tombstones, and lock delays that have ended. */
  async reconcile(): Promise<void> {
    const { state, clock, propose } = this.#context;
    if (state.count("keyTombstones") === 0 && state.count("keyLockDelays") === 0) return;
    const nowMs = clock.nowMs();
    await propose("keyValueCollect", { deletedBeforeMs: nowMs - TOMBSTONE_MS, nowMs: this.#lockDelaysEndMs(nowMs) });
  }
}
