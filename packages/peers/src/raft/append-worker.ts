import type { LogStore } from "@steppe/storage";
import type { Entry, HardState, Message } from "raft-ts";

export interface AppendWorkerOptions {
  readonly log: LogStore;
  /** Delivers the responses to a write, in order, to the local node or to peers. */
  readonly deliver: (responses: readonly Message[]) => void;
  /** Installs the snapshot of a message, before its entries are written. */
  readonly install: (message: Message, hardState: HardState | undefined) => Promise<void>;
  readonly fail: (error: unknown) => void;
  /** Called when the queue has drained. */
  readonly settled: () => void;
}

/**
 * Raft's append thread: persists msgStorageAppend messages in order, and only then delivers their responses. All
 * messages that arrive during one write share the next one (group commit).
 */
export class AppendWorker {
  readonly #options: AppendWorkerOptions;
  #queue: Message[] = [];
  #running: Promise<void> | undefined;
  #writing: Promise<unknown> | undefined;
  /** The latest hard state received. A change of only the commit index is not stored until the next write. */
  #hardState: HardState | undefined;

  constructor(options: AppendWorkerOptions) {
    this.#options = options;
  }

  push(message: Message): void {
    this.#queue.push(message);
    this.#running ??= this.#run();
  }

  /** Whether a write is in progress, so that new proposals will share the next one. */
  get busy(): boolean {
    return this.#running !== undefined;
  }

  /** Identifies the log write in progress. Snapshot installation, which can take long, does not count. */
  get writing(): object | undefined {
    return this.#writing;
  }

  /** Resolves when nothing waits to be written. */
  async idle(): Promise<void> {
    while (this.#running !== undefined) await this.#running;
  }

  /** The newest hard state. Its commit index may not be stored yet. */
  get hardState(): HardState {
    return this.#hardState ?? this.#options.log.initialState().hardState;
  }

  async #run(): Promise<void> {
    try {
      while (this.#queue.length > 0) {
        const messages = this.#takeBatch();
        const message = messages[0]!;
        if (message.snapshot === undefined) await this.#write(messages);
        else await this.#options.install(message, this.#adoptHardState(message) ? this.hardState : undefined);
        for (const { responses } of messages) if (responses !== undefined) this.#options.deliver(responses);
      }
    } catch (error) {
      this.#queue = [];
      this.#options.fail(error);
    } finally {
      this.#running = undefined;
      this.#options.settled();
    }
  }

  /** The next batch: all messages before a snapshot, or the one message with the snapshot. */
  #takeBatch(): Message[] {
    const end = this.#queue.findIndex(({ snapshot }) => snapshot !== undefined);
    return this.#queue.splice(0, end === 0 ? 1 : end < 0 ? this.#queue.length : end);
  }

  async #write(messages: readonly Message[]): Promise<void> {
    const before = this.hardState;
    let entries: readonly Entry[] = [];
    for (const message of messages) {
      this.#adoptHardState(message);
      entries = joinEntries(entries, message.entries);
    }
    const hardState = this.hardState;
    const { term, vote } = hardState;
    // The commit index need not be durable, so it is stored with the next entries.
    if (entries.length === 0 && term === before.term && vote === before.vote) return;
    await (this.#writing = this.#options.log.append({ hardState, entries }));
    this.#writing = undefined;
  }

  #adoptHardState({ term, vote, commit }: Message): boolean {
    if (term === 0 && vote === 0 && commit === 0) return false;
    this.#hardState = { term, vote, commit };
    return true;
  }
}

/** Appends `next` to `entries`, replacing the entries that it overlaps. */
function joinEntries(entries: readonly Entry[], next: readonly Entry[]): readonly Entry[] {
  if (next.length === 0) return entries;
  if (entries.length === 0) return next;
  const kept = next[0]!.index - entries[0]!.index;
  return kept <= 0 ? next : entries.slice(0, kept).concat(next);
}
