import type { Evaluation } from "../objects/evaluation.js";
import { EvalStatus } from "../objects/status.js";

/** What a new row gets from outside: everything else about it follows from other rows. */
export interface Birth {
  readonly id: string;
  readonly timeNs: number;
}

/** An evaluation of a job that waits for a scheduler, unless `fields` say otherwise. */
export function newEvaluation(
  of: Pick<Evaluation, "Namespace" | "JobID" | "Priority" | "Type">,
  triggeredBy: string,
  { id, timeNs }: Birth,
  fields: Partial<Evaluation> = {},
): Evaluation {
  return {
    ID: id,
    Namespace: of.Namespace,
    Priority: of.Priority,
    Type: of.Type,
    TriggeredBy: triggeredBy,
    JobID: of.JobID,
    Status: EvalStatus.pending,
    CreateIndex: 0,
    ModifyIndex: 0,
    CreateTime: timeNs,
    ModifyTime: timeNs,
    ...fields,
  };
}

/** An evaluation that goes on where another one ends. */
export function nextEvaluation(
  of: Evaluation,
  triggeredBy: string,
  birth: Birth,
  fields: Partial<Evaluation> = {},
): Evaluation {
  const version = of.JobModifyIndex ? { JobModifyIndex: of.JobModifyIndex } : {};
  return newEvaluation(of, triggeredBy, birth, { ...version, PreviousEval: of.ID, ...fields });
}
