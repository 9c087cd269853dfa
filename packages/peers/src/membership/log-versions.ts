import type { ReadView } from "@steppe/state";

export const LOG_VERSIONS_KEY = "log-versions";

/** Servers of this log version and later ones name their version when they connect. */
const NAMES_VERSION_SINCE = 6;

/** The version of the log that each server, by ID, could apply when a leader last heard from it. */
export const rememberedLogVersions = (view: Pick<ReadView, "get">): Readonly<Record<string, number>> =>
  (view.get("meta", LOG_VERSIONS_KEY)?.Value ?? {}) as Record<string, number>;

/**
 * The log version that all servers of the region have reached. The log and the state may use all of it, and a server
 * of an older release would misread them without an error. So this number never falls, and such a server is refused.
 */
export function requiredLogVersion(view: Pick<ReadView, "get">): number {
  const [lowest = 1] = Object.values(rememberedLogVersions(view)).sort((a, b) => a - b);
  return lowest;
}

/**
 * Why a server may not connect, if its release is too old. `named` is the version in its hello frame, and `gossiped`
 * the one that gossip has reported.
 */
export function versionRefusal(
  view: Pick<ReadView, "get">,
  { named, gossiped }: { named: number | undefined; gossiped: number | undefined },
): string | undefined {
  const version = named ?? Math.min(gossiped ?? Infinity, NAMES_VERSION_SINCE - 1);
  if (version >= requiredLogVersion(view)) return undefined;
  return "a server cannot go back to an older release once all servers of its region have been upgraded: install the newer release on it again";
}
