import type { LogConfiguration, LogStore } from "@steppe/storage";
import { decodeCommand, type StateStore } from "@steppe/state";
import { type Entry, type Message, MessageType, type Status } from "raft-ts";

import { overcommitments } from "./capacity.js";
import { Violation } from "./violation.js";

/** What is known of an entry that some server has applied: it is committed, for ever and for all. */
interface CommittedEntry {
  readonly term: number;
  readonly data: Buffer;
  readonly result: string;
  readonly hash: string;
}

/** What a client was told of its write. */
export type Outcome = "pending" | "acknowledged" | "refused" | "unknown";

interface ClientWrite {
  outcome: Outcome;
  /** Where it stands in the log, once it is applied. */
  index: number;
}

/** What a server has said, and must know again after a crash. */
interface Promises {
  readonly vote: { readonly term: number; readonly to: number } | undefined;
  readonly stored: { readonly term: number; readonly index: number } | undefined;
}

/** What a key's row was from this index on. */
interface Version {
  readonly index: number;
  readonly token: string;
}

/** Watches all servers at once, and knows what no single one of them can know: whether a promise of Raft's or of ours is broken. */
export class Checker {
  readonly #committed: CommittedEntry[] = [];
  readonly #leaders = new Map<number, number>();
  readonly #votes = new Map<string, number>();
  readonly #promises = new Map<number, Promises>();
  readonly #contents = new Map<string, string>();
  readonly #configurations = new Map<number, string>();
  readonly #writes = new Map<string, ClientWrite>();
  readonly #versions = new Map<string, Version[]>();
  /** Everything up to here was seen by a client: later requests must not see less. */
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

  readonly #founders: number;

  constructor(founders: number) {
    this.#founders = founders;
  }

  get lastCommitted(): number {
    return Math.max(0, this.#committed.length - 1);
  }

  // What servers do

  /** Before a message leaves. */
  sent(message: Message): void {
    const { type, reject, from, to, term, entries, logTerm, index } = message;
    const promises = this.#promises.get(from) ?? { vote: undefined, stored: undefined };
    if (type === MessageType.msgVoteResp && !reject) this.#promises.set(from, { ...promises, vote: { term, to } });
    if (type === MessageType.msgAppResp && !reject && index > 0) {
      const before = promises.stored;
      const most = before?.term === term && before.index > index ? before : { term, index };
      this.#promises.set(from, { ...promises, stored: most });
    }
    if (type === MessageType.msgVoteResp && !reject)
      this.#same(this.#votes, `${from} in term ${term}`, to, "one vote a term");
    if (type !== MessageType.msgApp) return;
    this.#matches(entries, logTerm);
  }

  /** What a server's disk holds from entry `first` on. */
  stored(server: string, log: LogStore, first: number): void {
    const from = Math.max(first, log.firstIndex());
    if (from > log.lastIndex()) return;
    const entries = log.entries(from, log.lastIndex() + 1, Infinity);
    const broken = entries.findIndex((entry, i) => i > 0 && entry.term < entries[i - 1]!.term);
    if (broken > 0)
      throw new Violation("log matching", `the log of ${server} goes back to an older term at ${from + broken}`);
    this.#matches(entries, log.term(from - 1));
  }

  #matches(entries: readonly Entry[], termBefore: number): void {
    let previousTerm = termBefore;
    for (const entry of entries) {
      const content = `${previousTerm} ${entry.type} ${Buffer.from(entry.data).toString("base64")}`;
      this.#same(this.#contents, `entry ${entry.index} of term ${entry.term}`, content, "log matching");
      previousTerm = entry.term;
    }
  }

  /** A server reads its disk again: what it promised must be there. */
  restarted(id: number, name: string, log: LogStore): void {
    this.stored(name, log, 1);
    const { vote, stored } = this.#promises.get(id) ?? {};
    const { hardState } = log.initialState();
    if (
      vote !== undefined &&
      (hardState.term < vote.term || (hardState.term === vote.term && hardState.vote !== vote.to))
    )
      throw new Violation("promises survive", `${name} has forgotten its vote in term ${vote.term}`);
    if (stored === undefined) return;
    // In a later term a new leader may have had some of it replaced.
    if (hardState.term < stored.term || (hardState.term === stored.term && log.lastIndex() < stored.index))
      throw new Violation(
        "promises survive",
        `${name} acknowledged entry ${stored.index} in term ${stored.term}, and its log ends at ${log.lastIndex()}`,
      );
  }

  /** A server has just become leader, as far as is known; `termAt` reads its log. */
  elected(status: Status, termAt: (index: number) => number | undefined): void {
    const { id, term, lastIndex } = status;
    if (!this.#leaders.has(term)) this.counts.elections++;
    this.#same(this.#leaders, term, id, "election safety");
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
    const seen = { term, data: Buffer.from(entry.data), result: outcomeText(result), hash: state.hash() };
    const known = this.#committed[index];
    if (known === undefined) {
      this.#commit(index, seen);
      return this.#capacity(state);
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

  /** A server's state as it stands: after an entry, a snapshot, or a start. */
  state(server: string, state: StateStore, hash = state.hash()): void {
    const known = this.#committed[state.appliedIndex];
    if (known !== undefined && known.hash !== hash)
      throw new Violation(
        "state machine safety",
        `the state of ${server} at entry ${state.appliedIndex} is not that of others`,
      );
  }

  /** A server's membership as it has stored it. */
  configuration({ index, confState }: LogConfiguration): void {
    // Founders know all of each other from the start; whoever comes later gets to know them one by one.
    if (index <= this.#founders) return;
    if (!this.#configurations.has(index)) this.counts.configurations++;
    this.#same(this.#configurations, index, JSON.stringify(confState), "membership");
  }

  /** A server that has applied a change of the membership has it on its disk: it will not be told again. */
  knowsMembership(server: string, configurationIndex: number, appliedIndex: number): void {
    for (const index of this.#configurations.keys()) {
      if (index <= appliedIndex && index > configurationIndex)
        throw new Violation(
          "membership",
          `${server} stands at ${appliedIndex}, and has not stored the membership of ${index}`,
        );
    }
  }

  /** No node has given out more than it has, in a state that is committed. */
  #capacity(state: StateStore): void {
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
    const versions = this.#versions.get(payload.key) ?? [];
    this.#versions.set(payload.key, versions);
    versions.push({ index, token: payload.value });
  }

  // What clients see

  /** A client sends a request: what was seen until now must be seen by it. */
  begin(): number {
    return this.#seenIndex;
  }

  writing(token: string): void {
    this.#writes.set(token, { outcome: "pending", index: 0 });
  }

  /** A write's fate as the client was told. `bound` is what `begin` returned. */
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

  /** A read's answer: the state's index, and the row's token. Stale reads only have to be true of some moment. */
  read(mode: string, key: string, answer: { index: number; token: string | undefined }, bound: number): void {
    const { index, token } = answer;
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

  #same<K, V>(seen: Map<K, V>, key: K, value: V, rule: string): void {
    const known = seen.get(key);
    if (known === undefined) seen.set(key, value);
    else if (known !== value) throw new Violation(rule, `${String(key)} is ${String(known)} and ${String(value)}`);
  }
}

/** A command's result as it can be compared. */
function outcomeText(result: unknown): string {
  return result instanceof Error ? JSON.stringify({ error: result.message }) : JSON.stringify(result ?? null);
}
