// Decides what becomes of a database server that runs in the wrong directory.
import type { DatabaseFault } from "@steppe/structs";

import type { LocatedServer, Place } from "./places.js";

/** A stop deletes what is outside the volumes. After this time that may be more than an empty database. */
const START_MS_MAX = 5 * 60_000;

export interface Facts {
  readonly server: LocatedServer;
  /** The places of its product that still have data, if no server uses any of them. */
  readonly left: readonly (Place & { readonly directory: string })[];
  /** A Redis that writes no files, or is only a part of an application's container. */
  readonly isCache: boolean;
  readonly isDedicated: boolean;
  readonly hasVolumes: boolean;
  /** False for a task that 0.2.0 has released, and for a server that was left running at its start. */
  readonly mayStop: boolean;
  readonly ageMs: number;
  readonly allowsMove: boolean;
  readonly allowsLoss: boolean;
}

export type Verdict = Pick<DatabaseFault, "Kind" | "Outcome" | "Message">;

export const skippedFileVerdict = (file: string): Verdict => ({
  Kind: "moved",
  Outcome: "stopped",
  Message: `Redis has not loaded its data, which is in ${file}: its image or configuration changes \`appendonly\`, \`dbfilename\` or the name of its log. Set that back. Or let the old version write the new file, and then run the file with -allow unused-volume. \`redis-cli config set appendonly yes\` writes a log; for another \`dbfilename\`, stop its clients, run \`redis-cli save\`, and copy the snapshot`,
});

export const MISSING_SERVER =
  "its database server has not started yet. If the service no longer runs one, run the file with -allow unused-volume";

export const UNPROVEN_SNAPSHOT =
  "Redis does not show whether it has loaded its snapshot. Give the service the variable REDISCLI_AUTH with its password, or let Redis log to stdout at the level notice. If you see that it has its data, run the file with -allow unused-volume";

export function verdictOf(facts: Facts): Verdict | undefined {
  const { server, isCache, hasVolumes, mayStop } = facts;
  const isStarting = facts.ageMs < START_MS_MAX;
  const isUnkept = server.isUnkept && !isCache && (hasVolumes || server.product !== "redis");
  // Files that no server was seen to use may be a dump in a volume for backups.
  const old = facts.left.find(({ user, source }) => user ?? (!isCache && source === server.place?.source));
  if (old && !facts.allowsMove) {
    const flags = isUnkept ? "unused-volume,lost-writes" : "unused-volume";
    const stops = mayStop && (isStarting || (facts.isDedicated && server.place !== undefined));
    return {
      Kind: "moved",
      Outcome: stops ? "stopped" : "reported",
      Message: `the database has started in ${server.directory}, but its data is in ${old.directory}. Set the directory back in its image, configuration or start script, or move the files first. If it is intended, run the file with -allow ${flags}`,
    };
  }
  if (!isUnkept && !(server.isScratchBesideVolume && facts.isDedicated && !isCache)) return undefined;
  return {
    Kind: "unkept",
    Outcome: facts.allowsLoss ? "allowed" : isUnkept && mayStop && isStarting && hasVolumes ? "stopped" : "reported",
    Message: `the database keeps its data in ${server.directory}, which is in no volume, so a restart or a release deletes it. Mount a named volume there, or a \`tmpfs\` if it needs no storage. If it is intended, run the file with -allow lost-writes`,
  };
}
