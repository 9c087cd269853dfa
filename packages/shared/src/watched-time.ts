/** A longer time between two looks at the cluster was an outage of the servers. */
const ROUND_MAX_MS = 5000;

/** The part of the time between two looks that counts towards a command's time limits. */
export const watchedPartMs = (roundMs: number): number => Math.min(roundMs, ROUND_MAX_MS);
