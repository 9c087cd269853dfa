import { type Clock, nowNs, type Random } from "@steppe/shared";
import type { Evaluation, Job } from "@steppe/structs";
import { type IdAndTime, newEvaluation } from "@steppe/scheduler";

/** The source of timestamps and IDs for new rows. */
export interface RowSource {
  readonly clock: Pick<Clock, "nowMs">;
  readonly random: Random;
}

export const newIdAndTime = ({ clock, random }: RowSource): IdAndTime => ({ id: random.uuid(), timeNs: nowNs(clock) });

/** A pending evaluation of a job. */
export function jobEvaluation(
  source: RowSource,
  { Namespace, ID, Priority, Type }: Pick<Job, "Namespace" | "ID" | "Priority" | "Type">,
  triggeredBy: string,
  fields: Partial<Evaluation> = {},
): Evaluation {
  return newEvaluation({ Namespace, JobID: ID, Priority, Type }, triggeredBy, newIdAndTime(source), fields);
}
