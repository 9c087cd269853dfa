import type { Raft } from "@steppe/peers";
import { BACKGROUND, type Clock, errorMessage, type Timer } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

const NEVER = "never";
const CHECK_MS = 100;

type Progress = Pick<Raft, "isLeader" | "hasLease" | "lastContactMs">;

export interface FirstCatchUpOptions {
  readonly path: string;
  readonly state: { readonly appliedIndex: number };
  readonly warn: (text: string) => void;
}

/**
 * Knows whether a server has ever had all of the state. The log of a new server fills from the cluster's first entry,
 * so having entries does not show that. A file holds the index at which it first caught up, rather than a flag, because
 * a crash can take the state back behind that index. The data of an older release has no file, and counts as complete.
 */
export class FirstCatchUp {
  readonly #options: FirstCatchUpOptions;
  #index: number;
  #raft: Progress | undefined;
  #timer: Timer | undefined;
  #written: Promise<void> | undefined;

  private constructor(options: FirstCatchUpOptions, index: number) {
    this.#options = options;
    this.#index = index;
  }

  /** Call it before the log gets its first entry. */
  static async open(options: FirstCatchUpOptions, isLogEmpty: boolean): Promise<FirstCatchUp> {
    if (isLogEmpty) await writeDurably(options.path, `${NEVER}\n`);
    const text = ((await readIfExists(options.path)) ?? "0").trim();
    return new FirstCatchUp(options, /^\d+$/.test(text) ? Number(text) : Infinity);
  }

  /** Records the catch-up also on a server that gets no requests. */
  watch(raft: Progress, clock: Clock): void {
    this.#raft = raft;
    this.#timer = clock.every(CHECK_MS, () => void (this.isDone() && this.#timer?.clear()), BACKGROUND);
  }

  readonly isDone = (): boolean => {
    const { path, state, warn } = this.#options;
    if (state.appliedIndex >= this.#index) return true;
    const raft = this.#raft;
    if (raft === undefined || !(raft.isLeader() ? raft.hasLease() : raft.lastContactMs() !== undefined)) return false;
    this.#index = state.appliedIndex;
    this.#written = writeDurably(path, `${this.#index}\n`).catch((error: unknown) =>
      warn(`${path} cannot be written, so after a restart stale reads need a leader: ${errorMessage(error)}`),
    );
    return true;
  };

  async close(): Promise<void> {
    this.#raft = undefined;
    this.#timer?.clear();
    await this.#written;
  }
}
