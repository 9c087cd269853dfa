import { errorMessage, type Logger } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";
import type { CatalogService } from "@steppe/structs";

import type { StoredCheck, UnconfirmedWrite } from "./unconfirmed-writes.js";

export interface StoredRegistrations {
  readonly services: readonly CatalogService[];
  readonly checks: readonly StoredCheck[];
  /** These have the tokens' secrets, without which no server could be asked about them after a restart. */
  readonly unconfirmed?: readonly UnconfirmedWrite[];
}

/** Persists an agent's registrations in one JSON file that is replaced atomically. Rapid writes are coalesced. */
export class RegistrationFile {
  readonly #path: string;
  readonly #logger: Logger;
  #next: (() => StoredRegistrations) | undefined;
  #writing: Promise<void> | undefined;

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
  }

  async read(): Promise<StoredRegistrations> {
    const text = await readIfExists(this.#path);
    return text === undefined ? { services: [], checks: [] } : (JSON.parse(text) as StoredRegistrations);
  }

  /** `collect` is called only when the write begins, because thousands of checks can change at once. */
  write(collect: () => StoredRegistrations): void {
    this.#next = collect;
    this.#writing ??= this.#writeAll().finally(() => (this.#writing = undefined));
  }

  /** Resolves when everything is on disk. */
  async settled(): Promise<void> {
    await this.#writing;
  }

  async #writeAll(): Promise<void> {
    while (this.#next !== undefined) {
      const collect = this.#next;
      this.#next = undefined;
      try {
        await writeDurably(this.#path, JSON.stringify(collect()));
      } catch (error) {
        this.#logger.error(`consul: registrations cannot be stored in ${this.#path}: ${errorMessage(error)}`);
      }
    }
  }
}
