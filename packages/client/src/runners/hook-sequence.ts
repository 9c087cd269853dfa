import { errorMessage, type Logger } from "@steppe/shared";

import { type Hook, type HookChange, NotReady, type StopReason } from "../hooks/hook.js";
import { waitUnlessAborted } from "../tasks/abortable-wait.js";
import { HookStep, type HookStepOptions } from "./hook-step.js";

export interface HookSequenceOptions extends HookStepOptions {
  readonly logger: Logger;
  /** They identify the allocation or task in the log. */
  readonly fields: Readonly<Record<string, string>>;
}

/** The hooks of one allocation or one task. Ensures them in order, and stops them in reverse. */
export class HookSequence<H extends Hook> {
  readonly all: readonly H[];
  readonly #steps: readonly HookStep<H>[];
  readonly #options: HookSequenceOptions;

  constructor(hooks: readonly H[], options: HookSequenceOptions) {
    this.all = hooks;
    this.#steps = hooks.filter((hook) => hook.ensure !== undefined).map((hook) => new HookStep(hook, options));
    this.#options = options;
  }

  /**
   * Before a start: ensures one hook after the other. Resolves with the first failure, which may be the abort. A hook
   * that is not ready fails only once `mayWait` returns false.
   */
  async ensureInOrder(mayWait = (): boolean => true): Promise<{ hook: H; error: unknown } | undefined> {
    const isFinal = (error: unknown): boolean => !(error instanceof NotReady && mayWait());
    for (const step of this.#steps) {
      try {
        await waitUnlessAborted(this.#options.signal, () => step.ensure(isFinal));
      } catch (error) {
        return { hook: step.hook, error };
      }
    }
    return undefined;
  }

  /** While a task runs: ensures the hooks side by side, so that none holds up another, and retries every failure. */
  async ensureEach(hooks: readonly H[] = this.all): Promise<void> {
    const steps = this.#steps.filter(({ hook }) => hooks.includes(hook));
    await Promise.all(steps.map((step) => step.ensure(() => false)));
  }

  schedule(hook: Hook, delayMs?: number): void {
    this.#steps.find((step) => step.hook === hook)?.schedule(delayMs);
  }

  update(change: HookChange): void {
    for (const hook of this.all) hook.update?.(change);
  }

  /** Call this after the signal was aborted. Never rejects. */
  async stop(reason: StopReason): Promise<void> {
    const { logger, fields } = this.#options;
    const attempts = new Map(this.#steps.map((step) => [step.hook, step.close()]));
    for (const hook of [...this.all].reverse()) {
      try {
        // What an attempt opens or writes must not follow the cleanup. Synchronous hooks are not awaited, so that none
        // of their timers or callbacks runs in between.
        const attempt = attempts.get(hook);
        if (attempt) await attempt;
        const stopping = hook.stop?.(reason);
        if (stopping) await stopping;
      } catch (error) {
        logger.warn("cannot stop a hook", { ...fields, hook: hook.name, error: errorMessage(error) });
      }
    }
  }
}
