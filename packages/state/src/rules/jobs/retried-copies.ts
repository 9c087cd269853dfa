import { awaitsReschedule, NO_TRANSITION } from "@steppe/structs";
import { type Allocation, type Job, jobKey } from "../../schema/rows.js";
import type { Txn } from "../../txn.js";

/**
 * The job's failed allocations, marked to be rescheduled at once when its release is tried again. A version with the
 * same tasks would otherwise leave them as they are, and try itself on the next copy that still serves.
 */
export const retriedCopies = (read: Pick<Txn, "byIndex">, { Namespace, ID }: Job): Allocation[] =>
  read
    .byIndex("allocations", "byJob", jobKey(Namespace, ID))
    .filter(awaitsReschedule)
    .map((alloc) => ({
      ...alloc,
      DesiredTransition: { ...NO_TRANSITION, ...alloc.DesiredTransition, ForceReschedule: true },
    }));
