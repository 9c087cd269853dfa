import type { Target } from "./target.js";

/**
 * Steps that are sent to Steppe and to a real peer. `npm test` runs them on Steppe alone, and `npm run test:release` on
 * the peer too. All scenarios of an API share one agent, so each uses names of its own.
 */
export interface Scenario {
  readonly name: string;
  /** Sends the steps, and returns their outcome by names, without IDs or times. */
  run(target: Target): Promise<unknown>;
  /** The outcome that was judged right. */
  readonly expected: unknown;
  /** Where the peer is wrong: its outcome, and why Steppe does not follow it. */
  readonly peer?: { readonly outcome: unknown; readonly reason: string };
}
