import type { VaultRequest } from "@steppe/api/vault";
import type { Clock, Random } from "@steppe/shared";

/** What the token and the secrets of one task share. */
export interface VaultSession {
  /** @throws VaultError */
  readonly request: <T>(request: Omit<VaultRequest, "signal">) => Promise<T>;
  /** Records a task event. */
  readonly notify: (message: string) => void;
  /** Aborted when the task has finished or the agent exits. */
  readonly signal: AbortSignal;
  readonly clock: Clock;
  readonly random: Random;
}

/** Vault shortens renewals as a token or lease nears its maximum lifetime. Below this share it is replaced. */
export const SHORTEST_RENEWAL_SHARE = 1 / 3;
export const RETRY_MS = { minMs: 250, maxMs: 10_000 };
