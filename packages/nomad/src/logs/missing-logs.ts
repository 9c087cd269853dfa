import type { LogQuery } from "@steppe/job-logs";
import { type Allocation, failureIn, findGroup } from "@steppe/structs";

/** Why these allocations can have no line for the query, if their rows show that. */
export function reasonForNoLines(allocations: readonly Allocation[], { group, task }: LogQuery): string | undefined {
  if (allocations.length === 0) return undefined;
  const tasks = allocations
    .filter(({ TaskGroup }) => group === "" || TaskGroup === group)
    .flatMap(({ Job, TaskGroup, TaskStates }) =>
      (findGroup(Job, TaskGroup)?.Tasks ?? [])
        .filter(({ Name }) => task === "" || Name === task)
        .map(({ Name, LogConfig }) => ({ isDisabled: LogConfig.Disabled, state: TaskStates?.[Name] })),
    );
  if (tasks.length === 0) return "none of its allocations has that group or task";
  if (tasks.every(({ isDisabled }) => isDisabled)) return "`logs { disabled = true }` turns them off";
  const couldNotStart = tasks.every(({ state }) => state && !state.StartedAt && failureIn(state));
  return couldNotStart ? "its tasks could not be started" : undefined;
}
