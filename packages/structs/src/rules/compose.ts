import type { DatabaseFault, TaskState } from "../objects/allocations/task-state.js";

/** Nobody expects a container's files here to last. Images declare them as volumes so that they stay writable. */
export const SCRATCH_DIRECTORY = /^\/(tmp|run|var\/(tmp|run|cache|log))(\/|$)/;

export const databaseFaultsOf = (allocation: {
  readonly TaskStates?: Readonly<Record<string, TaskState | null>> | null | undefined;
}): DatabaseFault[] => Object.values(allocation.TaskStates ?? {}).flatMap((state) => state?.DatabaseFault ?? []);
