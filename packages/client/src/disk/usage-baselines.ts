import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import type { Baseline } from "./eviction-choice.js";

interface Stored {
  readonly diskUsed: number;
  /** Null for an allocation that ran before the first measurement, and has not been measured yet. */
  readonly allocations: Record<string, Baseline | null>;
}

/**
 * What the allocations held when a file system last had room. One system call can fill it, and only this shows whose
 * files have grown. It is stored, because the disk can also fill while the agent is down.
 */
export class UsageBaselines {
  readonly #file: string;
  #stored: Stored | undefined;

  private constructor(file: string, stored: Stored | undefined) {
    this.#file = file;
    this.#stored = stored;
  }

  /** Without a readable file, growth counts from the first measurement. */
  static async open(file: string): Promise<UsageBaselines> {
    const stored = await readIfExists(file)
      .then((text) => JSON.parse(text ?? "") as Partial<Stored> | null)
      .catch(() => undefined);
    const { diskUsed, allocations } = stored ?? {};
    return new UsageBaselines(
      file,
      typeof diskUsed === "number" && allocations ? { diskUsed, allocations } : undefined,
    );
  }

  /** The use of the file system at the last `renew`. */
  get diskUsed(): number | undefined {
    return this.#stored?.diskUsed;
  }

  /** Begins a measurement of these allocations. One that starts later has held nothing. */
  renew(ids: readonly string[], diskUsed: number): void {
    this.#stored = { diskUsed, allocations: Object.fromEntries(ids.map((id) => [id, this.#of(id)])) };
  }

  /** Returns the allocation's baseline, which this sample becomes if the disk has room or none is known. */
  add(id: string, { ephemeral, diskUsed }: Baseline, hasRoom: boolean): Baseline {
    const baseline = (hasRoom ? null : this.#of(id)) ?? { ephemeral, diskUsed };
    if (this.#stored) this.#stored.allocations[id] = baseline;
    return baseline;
  }

  async save(): Promise<void> {
    await writeDurably(this.#file, JSON.stringify(this.#stored));
  }

  #of(id: string): Baseline | null {
    if (!this.#stored) return null;
    const known = this.#stored.allocations[id];
    return known === undefined ? { ephemeral: 0, diskUsed: this.#stored.diskUsed } : known;
  }
}
