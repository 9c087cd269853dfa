import { errorMessage, type Logger } from "@steppe/shared";

import type { Hook, HookChange, StopReason } from "../hooks/hook.js";

/** The hooks of one allocation or one task. Calls them in order, and stops them in reverse. */
export class HookSequence<H extends Hook> {
  readonly all: readonly H[];
  readonly #logger: Logger;
  readonly #fields: Readonly<Record<string, string>>;
  /** Once this is set, a `prepare` or `restore` that is still pending does not go on to the next hook. */
  #stopped = false;

  /** `fields` identify the allocation or task in the log. */
  constructor(hooks: readonly H[], logger: Logger, fields: Readonly<Record<string, string>>) {
    this.all = hooks;
    this.#logger = logger;
    this.#fields = fields;
  }

  /** Resolves with the first failure, after which no further hook is prepared. Never rejects. */
  prepare(): Promise<{ hook: H; error: unknown } | undefined> {
    return this.#run("prepare");
  }

  /** Never rejects. */
  async restore(): Promise<void> {
    const failure = await this.#run("restore");
    if (failure) this.#warn("cannot restore a hook", failure.hook, failure.error);
  }

  update(change: HookChange): void {
    for (const hook of this.all) hook.update?.(change);
  }

  /** Never rejects. */
  async stop(reason: StopReason): Promise<void> {
    this.#stopped = true;
    for (const hook of [...this.all].reverse()) {
      try {
        // Synchronous hooks are not awaited, so that none of their timers or callbacks runs in between.
        const stopping = hook.stop?.(reason);
        if (stopping) await stopping;
      } catch (error) {
        this.#warn("cannot stop a hook", hook, error);
      }
    }
  }

  async #run(step: "prepare" | "restore"): Promise<{ hook: H; error: unknown } | undefined> {
    for (const hook of this.all) {
      if (this.#stopped) break;
      try {
        if (hook[step]) await hook[step]();
      } catch (error) {
        return { hook, error };
      }
    }
    return undefined;
  }

  #warn(text: string, hook: H, error: unknown): void {
    this.#logger.warn(text, { ...this.#fields, hook: hook.name, error: errorMessage(error) });
  }
}
