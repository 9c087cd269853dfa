import { assert, errorMessage, type Logger, must } from "@steppe/shared";
import type { LogConfiguration, LogStore } from "@steppe/storage";
import { type ConfState, type HardState, type Message, MessageType, newMessage, type SnapshotMetadata } from "raft-ts";

import type { Members } from "./members.js";
import type { SnapshotFiles } from "./snapshot-files.js";
import type { RaftStateMachine } from "./state-machine.js";
import type { RaftTransport } from "./transport.js";

/** Sent before the chunks. */
interface SnapshotHeader {
  readonly term: number;
  readonly index: number;
  readonly indexTerm: number;
  readonly configuration: LogConfiguration;
}

export interface SnapshotsOptions {
  readonly log: LogStore;
  readonly stateMachine: RaftStateMachine;
  readonly members: Members;
  readonly transport: RaftTransport;
  readonly logger: Logger;
  /** Stores a snapshot between its arrival and its installation. */
  readonly files: SnapshotFiles;
  readonly report: (peer: number, ok: boolean) => void;
  /** Passes a received snapshot to Raft. */
  readonly step: (message: Message) => void;
}

/**
 * Sends and receives snapshots. The sender streams its current state. The receiver writes it to a file, and passes it
 * to Raft only when it is complete.
 */
export class Snapshots {
  readonly #options: SnapshotsOptions;
  readonly #sending = new Map<number, number>();
  /** Files that Raft has accepted and that wait to be installed. */
  readonly #received = new Map<string, LogConfiguration>();
  readonly #accepted = new Set<string>();
  #counter = 0;

  constructor(options: SnapshotsOptions) {
    this.#options = options;
  }

  /** Removes the files of an earlier process. */
  start(): Promise<void> {
    return this.#options.files.clear();
  }

  /** The index of the oldest snapshot that is being sent. The receiver will need the entries after it. */
  get oldestSending(): number {
    return [...this.#sending.values()].reduce((least, each) => Math.min(least, each), Infinity);
  }

  /**
   * Handles a msgSnap by sending the current state. That is newer than Raft requested, which is safe because all of it
   * is committed, and it saves storing an older snapshot.
   */
  send(message: Message): void {
    const { log, stateMachine, members, transport, report, logger } = this.#options;
    const chunks = stateMachine.snapshotChunks();
    const index = stateMachine.appliedIndex;
    const header: SnapshotHeader = {
      term: message.term,
      index,
      indexTerm: log.term(index),
      configuration: members.configuration,
    };
    const peer = message.to;
    this.#sending.set(peer, index);
    logger.info(`raft: sending a snapshot at entry ${index} to server ${peer}`);
    transport.sendSnapshot(peer, header, chunks).then(
      () => {
        this.#sending.delete(peer);
        logger.info(`raft: server ${peer} has the snapshot at entry ${index}`);
        report(peer, true);
      },
      (error: unknown) => {
        this.#sending.delete(peer);
        logger.warn(`raft: sending a snapshot to server ${peer} failed: ${errorMessage(error)}`);
        report(peer, false);
      },
    );
  }

  /** Receives a snapshot, and passes it to Raft once it is complete. */
  async receive(self: number, from: number, header: unknown, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const { term, index, indexTerm, configuration } = checkHeader(header);
    const { files } = this.#options;
    const file = String(++this.#counter);
    try {
      await files.write(file, chunks);
      this.#received.set(file, configuration);
      const metadata: SnapshotMetadata = { index, term: indexTerm, confState: configuration.confState };
      const snapshot = { data: Buffer.from(file), metadata };
      this.#options.step(newMessage(MessageType.msgSnap, self, { from, term, snapshot }));
    } finally {
      if (!this.#accepted.has(file)) {
        this.#received.delete(file);
        await files.remove(file);
      }
    }
  }

  /** Raft has accepted the snapshot of this msgStorageAppend; `install` will follow. */
  accept(message: Message): void {
    this.#accepted.add(fileOf(message));
  }

  /**
   * Replaces the state machine and the log. The order makes a crash harmless: first the log records the pending
   * restore, then the state is replaced, then the log. See `recoverRestore`.
   */
  async install(message: Message, hardState: HardState | undefined): Promise<void> {
    const { log, stateMachine, members, logger, files } = this.#options;
    const { metadata } = must(message.snapshot, "no snapshot to install");
    const file = fileOf(message);
    const configuration = must(this.#received.get(file), "a snapshot that was not received");
    await log.append({ pendingRestore: { metadata, configuration } });
    await stateMachine.restore(files.read(file));
    assert(
      stateMachine.appliedIndex === metadata.index,
      `the snapshot at entry ${metadata.index} restored to entry ${stateMachine.appliedIndex}`,
    );
    await log.append({ hardState, snapshot: metadata, configuration, pendingRestore: null, entries: message.entries });
    members.replace(configuration);
    this.#accepted.delete(file);
    this.#received.delete(file);
    await files.remove(file);
    logger.info(`raft: restored a snapshot at entry ${metadata.index}`);
  }
}

/**
 * Resolves a restore that was interrupted. If the state has been replaced, the log is replaced too. Otherwise both stay
 * as they were.
 */
export async function recoverRestore(log: LogStore, durableIndex: number): Promise<void> {
  const pending = log.pendingRestore;
  if (pending === undefined) return;
  const { metadata, configuration } = pending;
  if (durableIndex < metadata.index) return log.append({ pendingRestore: null });
  const { hardState } = log.initialState();
  // The leader's term may not have been stored yet. In that case this server has not voted in it either.
  const newer = hardState.term < metadata.term;
  const term = newer ? metadata.term : hardState.term;
  await log.append({
    hardState: { term, vote: newer ? 0 : hardState.vote, commit: metadata.index },
    snapshot: metadata,
    configuration,
    pendingRestore: null,
  });
}

function fileOf(message: Message): string {
  return Buffer.from(must(message.snapshot, "no snapshot").data).toString();
}

/** Checks a header that came from the network. */
function checkHeader(header: unknown): SnapshotHeader {
  const { term, index, indexTerm, configuration } = (header ?? {}) as Partial<SnapshotHeader>;
  const numbers = [term, index, indexTerm, configuration?.index];
  const confState: Partial<ConfState> | undefined = configuration?.confState;
  const valid =
    numbers.every((number) => Number.isSafeInteger(number) && number! >= 0) &&
    [confState?.voters, confState?.learners, confState?.votersOutgoing, confState?.learnersNext].every(Array.isArray) &&
    Array.isArray(configuration?.context);
  if (!valid) throw new RangeError("not the header of a snapshot");
  return header as SnapshotHeader;
}
