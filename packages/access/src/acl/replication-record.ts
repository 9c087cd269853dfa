// What a region remembers of its replication, in the table `meta`.
import { authoritativeRegion, followedRegion, type PipelineContext } from "@steppe/pipeline";
import type { ReadView } from "@steppe/state";
import type { ReplicationStatus } from "@steppe/structs";

import { describeRow, REPLICATED_TABLES, type Row } from "./replicated-tables.js";

export const REPLICATION_KEY = "replication";
export const REPLICATION_HEALTH_KEY = "replication-health";

export interface ReplicationRecord {
  /** The origin of the state that this region copies. Empty while it writes these tables itself. */
  readonly SourceID: string;
  /** For each table, the index up to which it has the writes of its source, and of that one's predecessors. */
  readonly Seen: Readonly<Record<string, Readonly<Record<string, number>>>>;
  /** This region's own index at its last copy. It has written later rows itself. */
  readonly CopiedUntil: number;
  /** For each table, the keys that replication leaves alone until they are equal, or an operator gives them up. */
  readonly Kept: Readonly<Record<string, readonly string[]>>;
}

/** It is stored when it changes, so that every server can report it, and an election does not reset the lag. */
export interface ReplicationHealth extends Pick<ReplicationStatus, "Error" | "FailingSinceMs" | "LastErrorMs"> {
  readonly SourceRegion: string;
}

type View = Pick<ReadView, "get">;

export const replicationRecord = (view: View): ReplicationRecord =>
  (view.get("meta", REPLICATION_KEY)?.Value ?? { SourceID: "", Seen: {}, CopiedUntil: 0, Kept: {} }) as never;

/** Undefined until the first copy from that region has ended or failed. */
export function replicationHealth(view: View, region: string | undefined): ReplicationHealth | undefined {
  const health = view.get("meta", REPLICATION_HEALTH_KEY)?.Value as ReplicationHealth | undefined;
  return health?.SourceRegion === region ? health : undefined;
}

export function replicationStatus(
  context: Pick<PipelineContext, "acl" | "config" | "state">,
  view: View = context.state,
): ReplicationStatus {
  const followed = followedRegion(context);
  const health = replicationHealth(view, followed);
  const { Kept } = replicationRecord(view);
  const kept = Object.entries(REPLICATED_TABLES).flatMap(([name, replicated]) =>
    (Kept[name] ?? []).map((key) => {
      const row = view.get(replicated.table, key) as Row | undefined;
      return describeRow(replicated, key, row) + (row ? "" : ", which was deleted here");
    }),
  );
  return {
    Region: context.config.region,
    AuthoritativeRegion: authoritativeRegion(context),
    UpToDate: followed === undefined || health?.Error === "",
    Error: health?.Error ?? "",
    FailingSinceMs: health?.FailingSinceMs ?? 0,
    LastErrorMs: health?.LastErrorMs ?? 0,
    Kept: followed === undefined ? [] : kept,
  };
}
