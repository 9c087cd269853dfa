import { LOG_VERSIONS_KEY, type Membership, type Raft, rememberedLogVersions, requiredLogVersion } from "@steppe/peers";
import { errorMessage, inBackground, type Timer } from "@steppe/shared";
import { deepEqual } from "@steppe/structs";
import type { LeaderContext, LeaderLoop } from "./leader-context.js";

const INTERVAL_MS = 1000;

/**
 * Records the servers' log versions in the state. Otherwise a leader that starts while a server is down would have to
 * assume that the server runs the oldest release, and refuse every newer command until it returns. No version is
 * recorded below `requiredLogVersion`: a server that has fallen below it gets no entries.
 */
export class LogVersions implements LeaderLoop {
  readonly #context: LeaderContext;
  readonly #raft: Pick<Raft, "configuration">;
  readonly #membership: Pick<Membership, "logVersionOf">;
  #timer: Timer | undefined;
  #busy = false;

  constructor(context: LeaderContext, raft: Pick<Raft, "configuration">, membership: Pick<Membership, "logVersionOf">) {
    this.#context = context;
    this.#raft = raft;
    this.#membership = membership;
  }

  start(): void {
    this.#timer = this.#context.clock.every(INTERVAL_MS, () => inBackground(this.#record()), true);
    inBackground(this.#record());
  }

  stop(): void {
    this.#timer?.clear();
  }

  async #record(): Promise<void> {
    const { state, propose, logger } = this.#context;
    const servers = this.#raft.configuration();
    if (this.#busy) return;
    const [remembered, required] = [rememberedLogVersions(state), requiredLogVersion(state)];
    const value: Record<string, number> = {};
    for (const { id } of servers)
      value[id] = Math.max(required, this.#membership.logVersionOf(id) ?? remembered[id] ?? 1);
    if (deepEqual(value, remembered)) return;
    this.#busy = true;
    try {
      await propose("metaSet", { key: LOG_VERSIONS_KEY, value });
    } catch (error) {
      logger.debug(`cannot record the servers' versions yet: ${errorMessage(error)}`);
    } finally {
      this.#busy = false;
    }
  }
}
