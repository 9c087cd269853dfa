import { awaitsReschedule, NO_TRANSITION } from "@steppe/structs";
import { type Allocation, type Job, jobKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

/**
 * The job's failed allocations, marked to be rescheduled at once when its release is tried again. The scheduler
 * replaces them by itself only in a group that still has copies with other tasks, so a group whose only copy has failed
 * would not be tried again.
 */
export const retriedCopies = (read: Pick<Txn, "byIndex">, { Namespace, ID }: Job): Allocation[] =>
  read
    .byIndex("allocations", "byJob", jobKey(Namespace, ID))
    .filter(awaitsReschedule)
    .map((alloc) => ({
      ...alloc,
      DesiredTransition: { ...NO_TRANSITION, ...alloc.DesiredTransition, ForceReschedule: true },
    }));
