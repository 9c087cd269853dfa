import { VaultError, type VaultRequest } from "@steppe/api/vault";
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

/** Tells the user if the token's policies deny a renewal. Vault says "invalid token" for a revoked token instead. */
export function reportDeniedRenewal({ notify }: VaultSession, error: unknown, what: string, path: string): void {
  if (!(error instanceof VaultError) || error.status !== 403 || error.message.includes("invalid token")) return;
  notify(
    `Cannot renew ${what}, so it is replaced: ${error.message}. Allow "update" on ${path} in a policy of the role`,
  );
}
