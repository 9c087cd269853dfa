import type { ServerContext } from "@steppe/server-context";
import { errorMessage, inBackground, type Timer } from "@steppe/shared";

import { SERVERS_TOKEN_KEY } from "../acl/agent-tokens.js";

const RETRY_MS = 500;

/** A leader loop that creates the servers' shared token if ACLs are on and it does not exist yet. */
export class ServersToken {
  readonly #context: ServerContext;
  #timer: Timer | undefined;
  #unsubscribe: () => void = () => undefined;
  #leading = false;

  constructor(context: ServerContext) {
    this.#context = context;
  }

  start(): void {
    if (!this.#context.acl.enabled) return;
    this.#leading = true;
    // A restored snapshot may lack the token.
    this.#unsubscribe = this.#context.state.onRestore(() => inBackground(this.#ensure()));
    inBackground(this.#ensure());
  }

  stop(): void {
    this.#leading = false;
    this.#unsubscribe();
    this.#timer?.clear();
  }

  async #ensure(): Promise<void> {
    const { state, random, clock, logger } = this.#context;
    if (!this.#leading || state.get("meta", SERVERS_TOKEN_KEY) !== undefined) return;
    try {
      await this.#context.propose("metaSet", { key: SERVERS_TOKEN_KEY, value: random.uuid(), onlyIfMissing: true });
    } catch (error) {
      logger.debug(`consul: cannot create the servers' token yet: ${errorMessage(error)}`);
      this.#timer = clock.after(RETRY_MS, () => inBackground(this.#ensure()), true);
    }
  }
}
