import type { MultiregionChange } from "@steppe/structs";
import { imageKeysOf } from "./image-tables.js";
import { type Evaluation, type Job, jobKey, jobKeyOf, type JobSubmission } from "./rows.js";
import { table } from "./table-spec.js";

/** A region's admitted copy of a multiregion job. Nothing runs it before its coordinator has committed the change. */
export interface PreparedJob {
  ChangeID: string;
  /** The region that has received the user's request. */
  Coordinator: string;
  Job: Job;
  Evaluation: Evaluation | null;
  Submission: JobSubmission | null;
  /** Names the caller. Empty without ACLs. */
  Submitter: string;
  IsCallerGlobal: boolean;
  /** The `JobModifyIndex` of the version whose failed release the caller wants to try again. */
  RetriedIndex?: number;
  CreateIndex: number;
  ModifyIndex: number;
}

export const changeKey = (row: Pick<MultiregionChange, "Namespace" | "JobID" | "ID">): string =>
  `${jobKeyOf(row)}\0${row.ID}`;

/** Both tables are empty unless a multiregion job is being changed. */
export const multiregionTables = {
  multiregionChanges: table("multiregionChanges", (row: MultiregionChange) => changeKey(row), {}, { addedLater: true }),
  preparedJobs: table(
    "preparedJobs",
    ({ Job: job }: PreparedJob) => jobKey(job.Namespace, job.ID),
    { byImage: { value: (row: PreparedJob) => imageKeysOf(row.Job), addedLater: true } },
    { addedLater: true },
  ),
} as const;
