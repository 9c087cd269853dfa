import {
  AllocDesiredStatus,
  awaitsReschedule,
  isRolloutCoordinated,
  jobSpecEqual,
  JobType,
  NO_TRANSITION,
} from "@steppe/structs";
import { type Allocation, type Job, jobKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

const AWAITS_TURN = "alloc is replaced when the deployment begins in this region";

/**
 * The job's failed allocations, marked to be rescheduled at once when its release is tried again. The scheduler
 * replaces them by itself only in a group that still has copies with other tasks, so a group whose only copy has failed
 * would not be tried again.
 */
export const retriedCopies = (read: Pick<Txn, "byIndex">, job: Job): Allocation[] =>
  read
    .byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID))
    .filter(awaitsReschedule)
    .map((alloc) =>
      needsTurn(job, alloc)
        ? { ...alloc, DesiredStatus: AllocDesiredStatus.stop, DesiredDescription: AWAITS_TURN }
        : { ...alloc, DesiredTransition: { ...NO_TRANSITION, ...alloc.DesiredTransition, ForceReschedule: true } },
    );

/**
 * Whether a replacement would start an unproven version before its region's turn. The scheduler reschedules copies
 * while a deployment is pending, but adds none, so such a copy is stopped instead.
 */
const needsTurn = (job: Job, alloc: Allocation): boolean =>
  isRolloutCoordinated(job) &&
  job.Type === JobType.service &&
  alloc.DeploymentStatus?.Healthy !== true &&
  jobSpecEqual(alloc.Job, job);
