import type { Random } from "@steppe/shared";

/** The longest heartbeat TTL that servers with default settings give to a fleet of up to 450 nodes. */
const SMALL_FLEET_TTL_MS = 20_000;
/** The TTL grows by 44 ms for each node. With this share of it, about 700 nodes come back each second. */
const SPREAD_PER_TTL = 1 / 30;
const SPREAD_MAX_MS = 30_000;
/** The delay then stays below a third of the TTL, so several attempts still fit. */
const DOUBLINGS_MAX = 3;

/**
 * A random delay after a failure, so that the nodes of a large fleet do not all return at the same moment. A node knows
 * the size of its fleet from its heartbeat TTL. In a small fleet the delay is 0.
 *
 * It doubles with each of the `earlierFailures`. Heartbeats that are retried much faster than they are normally sent
 * keep the listen queue of an overloaded server full.
 */
export function reconnectDelayMs(heartbeatTtlMs: number, random: Pick<Random, "next">, earlierFailures = 0): number {
  if (heartbeatTtlMs <= SMALL_FLEET_TTL_MS) return 0;
  const spreadMs = Math.min(SPREAD_MAX_MS, (heartbeatTtlMs - SMALL_FLEET_TTL_MS) * SPREAD_PER_TTL);
  return spreadMs * 2 ** Math.min(earlierFailures, DOUBLINGS_MAX) * random.next();
}
