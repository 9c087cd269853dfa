import { APPROVED_VERSIONS_LOG_VERSION, IMAGE_RECORDS_LOG_VERSION, JOB_HISTORY_LOG_VERSION } from "@steppe/structs";
import type { Template } from "../collections/encoded-texts.js";
import { errors } from "../errors.js";
import type { StagedSnapshot } from "../persistence/replacement.js";
import { PACKED_ALLOCATIONS_LOG_VERSION } from "../schema/packed-allocations.js";
import type { ReadView } from "../schema/read-view.js";
import { type RestorePart, restorePartKey } from "../schema/rows.js";
import type { TableName } from "../schema/tables.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";

const JOB_HISTORY_TABLES: readonly string[] = ["jobRuns", "runMarks", "collectedEvents", "versionSubmitters"];

interface PartPayload {
  restoreID: string;
  /** 0, 1, 2, ... Part 0 deletes the parts of any other restore. */
  number: number;
}

export interface RestoreStageRowsPayload extends PartPayload {
  table: TableName;
  /** The rows exactly as they will be stored. */
  rows: readonly object[];
  /** Set if the rows are those of `packAllocations`. */
  templates?: readonly Template[];
}

/**
 * Stores one part of a snapshot. Parts are ordinary state: they are replicated and survive restarts. They hold parsed
 * rows, which the restored tables then share, so a restore keeps two copies of the state in memory and not three.
 */
export const restoreStageRows = command<RestoreStageRowsPayload, { index: number }>({
  since: 4,
  bulk: true,
  needs: ({ table, templates }) => {
    if (templates) return { name: "packed allocations", since: PACKED_ALLOCATIONS_LOG_VERSION };
    if (table === "approvedVersions")
      return { name: "a snapshot with the approved versions of jobs", since: APPROVED_VERSIONS_LOG_VERSION };
    if (table === "imageRecords")
      return { name: "a snapshot with the nodes that have run images", since: IMAGE_RECORDS_LOG_VERSION };
    return JOB_HISTORY_TABLES.includes(table)
      ? { name: "a snapshot with the history of jobs", since: JOB_HISTORY_LOG_VERSION }
      : undefined;
  },
  apply: (txn, { restoreID, number, table, rows, templates }) =>
    putPart(txn, {
      RestoreID: restoreID,
      Number: number,
      Table: table,
      Rows: rows,
      ...(templates && { Templates: templates }),
    }),
});

export interface RestoreCommitPayload extends RestoreSnapshotPayload {
  /** The index that the state jumps to. The staged rows carry it as their ModifyIndex. */
  index: number;
}

/** Replaces the whole state by the staged rows, in one step on every server. The leader has validated them. */
export const restoreCommit = command<RestoreCommitPayload, { index: number }>({
  since: 4,
  apply: (txn, payload) => {
    if (!stagedRows(txn, payload)) throw errors.restoreIncomplete();
    return { index: Math.max(txn.index, payload.index) };
  },
  replacement: stagedRows,
});

function stagedRows(read: Pick<ReadView, "get">, payload: RestoreCommitPayload): StagedSnapshot | undefined {
  const parts = storedParts(read, payload).filter((part) => "Rows" in part);
  return parts.length === payload.parts ? { parts, index: payload.index } : undefined;
}

/** Deletes the parts of a restore that has failed. */
export const restoreAbandon = command<{ restoreID: string }, { index: number }>({
  apply: (txn, { restoreID }) => {
    deleteParts(txn, `${restoreID}\0`);
    return { index: txn.index };
  },
});

export interface RestoreStagePayload extends PartPayload {
  /** Whole lines of the snapshot, each with its newline. */
  lines: string;
}

/** The predecessor of `restoreStageRows`, for old logs and for regions that still have a server of an older version. */
export const restoreStage = command<RestoreStagePayload, { index: number }>({
  apply: (txn, { restoreID, number, lines }) => putPart(txn, { RestoreID: restoreID, Number: number, Lines: lines }),
});

export interface RestoreSnapshotPayload {
  restoreID: string;
  /** How many parts were staged. */
  parts: number;
}

/** The predecessor of `restoreCommit`. It cannot raise the index, so it suits only the cluster's own snapshots. */
export const restoreSnapshot = command<RestoreSnapshotPayload, { index: number }>({
  apply: (txn, payload) => {
    if (!stagedText(txn, payload)) throw errors.restoreIncomplete();
    return { index: txn.index };
  },
  replacement: stagedText,
});

function stagedText(read: Pick<ReadView, "get">, payload: RestoreSnapshotPayload): StagedSnapshot | undefined {
  const texts = storedParts(read, payload).flatMap((part) => ("Lines" in part ? [part.Lines] : []));
  return texts.length === payload.parts ? { texts } : undefined;
}

/** The parts in order, without those that are missing. */
function storedParts(read: Pick<ReadView, "get">, { restoreID, parts }: RestoreSnapshotPayload): RestorePart[] {
  const keys = Array.from({ length: parts }, (_, number) => restorePartKey(restoreID, number));
  return keys.flatMap((key) => read.get("restoreParts", key) ?? []);
}

function putPart(txn: Txn, part: RestorePart): { index: number } {
  if (part.Number === 0) deleteParts(txn, "");
  txn.put("restoreParts", part);
  return { index: txn.index };
}

function deleteParts(txn: Txn, prefix: string): void {
  for (const part of txn.list("restoreParts", { prefix }))
    txn.delete("restoreParts", restorePartKey(part.RestoreID, part.Number));
}
