import type { AllocNetworkStatus } from "@steppe/structs";

import type { AllocationContext, AllocationHook, HookProvider, TaskContext, TaskHook } from "../hooks/hook.js";
import { NO_ADDRESS } from "../network/no-address.js";
import type { CheckResult } from "../tasks/check-result.js";
import { HookSequence, type HookSequenceOptions } from "./hook-sequence.js";

/** The hooks of one allocation. Merges what they report, and creates the hooks of its tasks. */
export class AllocationHooks extends HookSequence<AllocationHook> {
  /** For each provider, the object whose `forTask` creates its task hook. */
  readonly #taskHookSources: readonly Pick<HookProvider, "forTask">[];

  constructor(
    providers: readonly HookProvider[],
    context: AllocationContext,
    options: Pick<HookSequenceOptions, "clock" | "random" | "logger">,
  ) {
    const hooks = providers.map((provider) => provider.forAllocation?.(context));
    super(
      hooks.filter((hook) => hook !== undefined),
      {
        ...options,
        signal: context.signal,
        emit: (draft) => context.emit(draft),
        save: () => Promise.resolve(),
        fields: { allocation: context.allocation.ID },
      },
    );
    this.#taskHookSources = providers.map((provider, i) => (hooks[i]?.forTask ? hooks[i] : provider));
  }

  get networkStatus(): AllocNetworkStatus {
    return this.all.find((hook) => hook.networkStatus)?.networkStatus ?? NO_ADDRESS;
  }

  get waitedMs(): number {
    return this.all.reduce((sum, hook) => sum + (hook.waitedMs ?? 0), 0);
  }

  get healthy(): boolean {
    return this.all.every((hook) => hook.healthy !== false);
  }

  /** Null if no check is running. */
  get checkResults(): Record<string, CheckResult> | null {
    const results = this.all.flatMap((hook) => Object.entries(hook.checkResults ?? {}));
    return results.length === 0 ? null : Object.fromEntries(results);
  }

  forTask(context: TaskContext): TaskHook[] {
    return this.#taskHookSources.flatMap((source) => source.forTask?.(context) ?? []);
  }
}
