import { IMAGE_RECORDS_LOG_VERSION, type ImageRecord } from "@steppe/structs";
import { changedSince, type LeaderDecision } from "../rules/retention.js";
import { type Evaluation, jobKeyOf } from "../schema/rows.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";

export interface EvalUpsertPayload {
  evaluations: Evaluation[];
}

export interface EvalDeletePayload extends LeaderDecision {
  evalIDs: string[];
  allocIDs: string[];
  /** The records that change, because they take over what these allocations show. */
  imageRecords?: ImageRecord[];
}

/** Writes evaluations. The state takes ownership of the objects. */
export function putEvaluations(txn: Txn, evaluations: readonly Evaluation[] | null | undefined): void {
  for (const evaluation of evaluations ?? []) txn.put("evaluations", evaluation);
}

export const evalUpsert = command<EvalUpsertPayload, { index: number }>({
  apply: (txn, { evaluations }) => {
    putEvaluations(txn, evaluations);
    return { index: txn.index };
  },
});

/** Deletes evaluations and allocations for the garbage collector. Missing rows are ignored. */
export const evalDelete = command<EvalDeletePayload, { index: number; count: number }>({
  fieldsSince: { decidedAt: 3, imageRecords: IMAGE_RECORDS_LOG_VERSION },
  apply: (txn, { evalIDs, allocIDs, decidedAt, imageRecords = [] }) => {
    const remove = (table: "evaluations" | "allocations", id: string): boolean =>
      !changedSince(txn.get(table, id), decidedAt) && txn.delete(table, id);
    let count = 0;
    for (const id of evalIDs) if (remove("evaluations", id)) count++;
    for (const id of allocIDs) remove("allocations", id);
    for (const record of imageRecords) {
      // The job may have been purged since the decision, and another one may have its name.
      const job = txn.get("jobs", jobKeyOf(record));
      if (job && job.CreateIndex <= (decidedAt ?? Infinity)) txn.put("imageRecords", record);
    }
    return { index: txn.index, count };
  },
});
