import type { CatalogCheck, CatalogService } from "@steppe/structs";

import type { CheckDefinition } from "./check-definition.js";

export interface StoredCheck {
  readonly row: CatalogCheck;
  readonly definition: CheckDefinition;
}

/** One version of a service or of a check. */
export type Registration = { readonly service: CatalogService } | StoredCheck;

/** A change of a service or a check, with a token about which no leader could be asked. */
export interface UnconfirmedWrite {
  /** A TTL check's status is a kind of its own, so that a permitted update confirms no change of the definition. */
  readonly kind: "service" | "check" | "status";
  readonly id: string;
  readonly token: string;
  /** Absent if the write has created the service or the check. */
  readonly before?: Registration | undefined;
}

/**
 * Remembers how to undo what callers have changed in an outage. The agent syncs with its own token, so a token that was
 * deleted meanwhile would otherwise still write to the catalog.
 */
export class UnconfirmedWrites {
  /** The writes of each service and check, oldest first. */
  readonly #writes = new Map<string, UnconfirmedWrite[]>();
  #token: string | undefined;

  get isEmpty(): boolean {
    return this.#writes.size === 0;
  }

  /** Those of one service or check are in their order. */
  get all(): UnconfirmedWrite[] {
    return [...this.#writes.values()].flat();
  }

  hasStatusOf(checkID: string): boolean {
    return this.#writes.has(`status ${checkID}`);
  }

  /** Records the changes that the synchronous function `write` makes. */
  record<T>(token: string, write: () => T): T {
    this.#token = token;
    try {
      return write();
    } finally {
      this.#token = undefined;
    }
  }

  /** Call this before each change. It does nothing outside of `record`. */
  note(kind: UnconfirmedWrite["kind"], id: string, before: Registration | undefined): void {
    if (this.#token !== undefined) this.add({ kind, id, token: this.#token, before });
  }

  add(write: UnconfirmedWrite): void {
    const key = `${write.kind} ${write.id}`;
    const writes = this.#writes.get(key) ?? [];
    // Only a token's last version can stay, so a caller that repeats its write does not lengthen the list.
    const own = writes.findIndex(({ token }) => token === write.token);
    const [earlier] = own < 0 ? [] : writes.splice(own, 1);
    const next = writes[own];
    if (earlier && next) writes[own] = { ...next, before: earlier.before };
    this.#writes.set(key, [...writes, earlier && !next ? earlier : write]);
  }

  /** Forgets all writes, and returns those of each service, then of each check, and then of each status. */
  takeAll(): UnconfirmedWrite[][] {
    const lists = [...this.#writes.values()];
    this.#writes.clear();
    return ["service", "check", "status"].flatMap((kind) => lists.filter(([first]) => first?.kind === kind));
  }
}
