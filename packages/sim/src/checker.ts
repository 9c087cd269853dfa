import { appendTo } from "@steppe/shared";
import type { LogConfiguration, LogStore } from "@steppe/storage";
import { decodeCommand, type StateStore } from "@steppe/state";
import { type Entry, type Message, MessageType, type Status } from "raft-ts";

import { overcommitments } from "./capacity.js";
import { Violation } from "./violation.js";

/** An entry that some server has applied. It is therefore committed, and all servers must agree on it. */
interface CommittedEntry {
  readonly term: number;
  readonly data: Buffer;
  readonly result: string;
  readonly hash: string | undefined;
}

/** The outcome of a write as its client saw it. */
export type Outcome = "pending" | "acknowledged" | "refused" | "unknown";

interface ClientWrite {
  outcome: Outcome;
  /** The write's log index once it is applied; 0 before. */
  index: number;
}

/** The last vote and the last acknowledgement that a server has sent. Both must survive a crash. */
interface Commitments {
  readonly vote: { readonly term: number; readonly to: number } | undefined;
  readonly stored: { readonly term: number; readonly index: number } | undefined;
}

/** A key's value from this index on. */
interface Version {
  readonly index: number;
  readonly token: string;
}

/** Observes all servers and clients, and throws a `Violation` when a safety property of Raft or of Steppe is broken. */
export class Checker {
  readonly #committed: CommittedEntry[] = [];
  readonly #leaders = new Map<number, number>();
  readonly #votes = new Map<string, number>();
  readonly #commitments = new Map<number, Commitments>();
  readonly #contents = new Map<string, string>();
  readonly #configurations = new Map<number, string>();
  readonly #writes = new Map<string, ClientWrite>();
  readonly #versions = new Map<string, Version[]>();
  /** The highest index that any client has observed. Later requests must not see an older state. */
  #seenIndex = 0;
  readonly counts = {
    applied: 0,
    elections: 0,
    acknowledged: 0,
    reads: 0,
    staleReads: 0,
    unknown: 0,
    configurations: 0,
    placed: 0,
  };

  readonly #bootstrapCount: number;
  readonly #hashEvery: number;

  /** A hash costs as much as the state is large, so it can be limited to every `hashEvery`th entry. */
  constructor(bootstrapCount: number, hashEvery = 1) {
    this.#hashEvery = hashEvery;
    this.#bootstrapCount = bootstrapCount;
  }

  get lastCommitted(): number {
    return Math.max(0, this.#committed.length - 1);
  }

  // Server events

  /** Called before a message is sent. */
  sent(message: Message): void {
    const { type, reject, from, to, term, entries, logTerm, index } = message;
    const commitments = this.#commitments.get(from) ?? { vote: undefined, stored: undefined };
    if (type === MessageType.msgVoteResp && !reject)
      this.#commitments.set(from, { ...commitments, vote: { term, to } });
    if (type === MessageType.msgAppResp && !reject && index > 0) {
      const before = commitments.stored;
      const most = before?.term === term && before.index > index ? before : { term, index };
      this.#commitments.set(from, { ...commitments, stored: most });
    }
    if (type === MessageType.msgVoteResp && !reject)
      this.#assertSame(this.#votes, `${from} in term ${term}`, to, "one vote a term");
    if (type !== MessageType.msgApp) return;
    this.#checkLogMatching(entries, logTerm);
  }

  /** Checks a server's stored log from entry `first` on. */
  stored(server: string, log: LogStore, first: number): void {
    const from = Math.max(first, log.firstIndex());
    if (from > log.lastIndex()) return;
    const entries = log.entries(from, log.lastIndex() + 1, Infinity);
    const broken = entries.findIndex((entry, i) => i > 0 && entry.term < entries[i - 1]!.term);
    if (broken > 0)
      throw new Violation("log matching", `the log of ${server} goes back to an older term at ${from + broken}`);
    this.#checkLogMatching(entries, log.term(from - 1));
  }

  /** For the only server of a history, before it rewrites its log. */
  forgetEntries(): void {
    this.#contents.clear();
  }

  #checkLogMatching(entries: readonly Entry[], termBefore: number): void {
    let previousTerm = termBefore;
    for (const entry of entries) {
      const content = `${previousTerm} ${entry.type} ${Buffer.from(entry.data).toString("base64")}`;
      this.#assertSame(this.#contents, `entry ${entry.index} of term ${entry.term}`, content, "log matching");
      previousTerm = entry.term;
    }
  }

  /** Checks that a restarted server's disk still has its vote and its acknowledged entries. */
  restarted(id: number, name: string, log: LogStore): void {
    this.stored(name, log, 1);
    const { vote, stored } = this.#commitments.get(id) ?? {};
    const { hardState } = log.initialState();
    if (
      vote !== undefined &&
      (hardState.term < vote.term || (hardState.term === vote.term && hardState.vote !== vote.to))
    )
      throw new Violation("promises survive", `${name} has forgotten its vote in term ${vote.term}`);
    if (stored === undefined) return;
    // In a later term, a new leader may have overwritten some of the acknowledged entries.
    if (hardState.term < stored.term || (hardState.term === stored.term && log.lastIndex() < stored.index))
      throw new Violation(
        "promises survive",
        `${name} acknowledged entry ${stored.index} in term ${stored.term}, and its log ends at ${log.lastIndex()}`,
      );
  }

  /** Checks a newly elected leader. `termAt` reads its log. */
  elected(status: Status, termAt: (index: number) => number | undefined): void {
    const { id, term, lastIndex } = status;
    if (!this.#leaders.has(term)) this.counts.elections++;
    this.#assertSame(this.#leaders, term, id, "election safety");
    const last = this.lastCommitted;
    if (lastIndex < last)
      throw new Violation(
        "leader completeness",
        `the leader of term ${term} ends at ${lastIndex}, but ${last} is committed`,
      );
    const found = termAt(last);
    const committed = this.#committed[last];
    if (found !== undefined && committed !== undefined && found !== committed.term)
      throw new Violation(
        "leader completeness",
        `the leader of term ${term} has an entry ${last} of term ${found}; that of term ${committed.term} is committed`,
      );
  }

  /** A server has applied an entry. */
  applied(
    server: string,
    entry: { index: number; term: number; data: Uint8Array },
    result: unknown,
    state: StateStore,
  ): void {
    const { index, term } = entry;
    const hash = index % this.#hashEvery === 0 ? state.hash() : undefined;
    const seen = { term, data: Buffer.from(entry.data), result: outcomeText(result), hash };
    const known = this.#committed[index];
    if (known === undefined) {
      this.#commit(index, seen);
      return this.#checkCapacity(state);
    }
    if (known.term !== term || !known.data.equals(seen.data))
      throw new Violation(
        "state machine safety",
        `${server} applied another entry ${index} (term ${term}, not ${known.term})`,
      );
    if (known.result !== seen.result)
      throw new Violation(
        "state machine safety",
        `entry ${index} gave ${seen.result} on ${server}, and ${known.result} elsewhere`,
      );
    this.state(server, state, seen.hash);
  }

  /** Checks a server's state hash after an entry, a snapshot or a restart. */
  state(server: string, state: StateStore, hash?: string): void {
    const known = this.#committed[state.appliedIndex];
    if (known?.hash !== undefined && known.hash !== (hash ?? state.hash()))
      throw new Violation(
        "state machine safety",
        `the state of ${server} at entry ${state.appliedIndex} is not that of others`,
      );
  }

  /** Checks a server's stored Raft configuration. */
  configuration({ index, confState }: LogConfiguration): void {
    // Bootstrap servers know each other from the start, while later ones learn of them one entry at a time.
    if (index <= this.#bootstrapCount) return;
    if (!this.#configurations.has(index)) this.counts.configurations++;
    this.#assertSame(this.#configurations, index, JSON.stringify(confState), "membership");
  }

  /** A server must have stored every configuration change that it has applied, because it will not be replayed. */
  knowsMembership(server: string, configurationIndex: number, appliedIndex: number): void {
    for (const index of this.#configurations.keys()) {
      if (index <= appliedIndex && index > configurationIndex)
        throw new Violation(
          "membership",
          `${server} stands at ${appliedIndex}, and has not stored the membership of ${index}`,
        );
    }
  }

  /** Checks that no node is overcommitted in a committed state. */
  #checkCapacity(state: StateStore): void {
    if (state.count("allocations") === 0 || state.tableIndex("allocations", "nodes") < state.appliedIndex) return;
    this.counts.placed = state.count("allocations");
    const [first] = overcommitments(state.scan("nodes"), state.scan("allocations"));
    if (first !== undefined) throw new Violation("no node overfull", `after entry ${state.appliedIndex}, ${first}`);
  }

  #commit(index: number, entry: CommittedEntry): void {
    if (index !== this.#committed.length && this.#committed.length > 0)
      throw new Violation(
        "state machine safety",
        `entry ${index} was applied, but ${this.#committed.length} by nobody`,
      );
    this.#committed[index] = entry;
    this.counts.applied++;
    if (entry.data.byteLength === 0) return;
    const { payload } = decodeCommand(entry.data) as { payload: { key?: string; value?: string } };
    if (typeof payload.value !== "string" || payload.key === undefined) return;
    const write = this.#writes.get(payload.value);
    if (write === undefined) return;
    if (write.index > 0)
      throw new Violation("at most once", `the write ${payload.value} was applied at ${write.index} and at ${index}`);
    if (write.outcome === "refused")
      throw new Violation(
        "no write that was refused",
        `${payload.value} was applied at ${index}, but was said to be refused`,
      );
    write.index = index;
    if (!(JSON.parse(entry.result) as { updated?: boolean }).updated) return;
    appendTo(this.#versions, payload.key, { index, token: payload.value });
  }

  // Client events

  /** Called when a client sends a request. Returns the lowest index that the request may observe. */
  begin(): number {
    return this.#seenIndex;
  }

  writing(token: string): void {
    this.#writes.set(token, { outcome: "pending", index: 0 });
  }

  /** Checks the outcome that a client received for a write. `bound` is what `begin` returned. */
  wrote(token: string, outcome: Outcome, index: number, bound: number): void {
    const write = this.#writes.get(token)!;
    write.outcome = outcome;
    if (outcome === "unknown") this.counts.unknown++;
    if (outcome === "refused" && write.index > 0)
      throw new Violation(
        "no write that was refused",
        `${token} was applied at ${write.index}, but is said to be refused`,
      );
    if (outcome !== "acknowledged") return;
    this.counts.acknowledged++;
    if (write.index !== index)
      throw new Violation(
        "no acknowledged write lost",
        `${token} was acknowledged at ${index}, but stands at ${write.index}`,
      );
    if (index <= bound)
      throw new Violation(
        "linearizable",
        `${token} was put at ${index}, though ${bound} had been seen before it was sent`,
      );
    this.#seenIndex = Math.max(this.#seenIndex, index);
  }

  /** Checks a read's response: the state's index and the row's token. A stale read need only match some past state. */
  read(mode: string, key: string, response: { index: number; token: string | undefined }, bound: number): void {
    const { index, token } = response;
    const expected = this.#versions.get(key)?.findLast((version) => version.index <= index)?.token;
    if (token !== expected)
      throw new Violation("linearizable", `a ${mode} read of ${key} at ${index} saw ${token}, not ${expected}`);
    if (mode === "stale") {
      this.counts.staleReads++;
      return;
    }
    this.counts.reads++;
    if (index < bound)
      throw new Violation(
        "linearizable",
        `a ${mode} read saw the state of ${index}, though ${bound} had been seen before it was sent`,
      );
    this.#seenIndex = Math.max(this.#seenIndex, index);
  }

  #assertSame<K, V>(seen: Map<K, V>, key: K, value: V, rule: string): void {
    const known = seen.get(key);
    if (known === undefined) seen.set(key, value);
    else if (known !== value) throw new Violation(rule, `${String(key)} is ${String(known)} and ${String(value)}`);
  }
}

/** A command's result as comparable text. */
function outcomeText(result: unknown): string {
  return result instanceof Error ? JSON.stringify({ error: result.message }) : JSON.stringify(result ?? null);
}
