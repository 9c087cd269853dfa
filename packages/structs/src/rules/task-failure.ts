import type { JobTaskFailure } from "../api/jobs/job-responses.js";
import type { Allocation } from "../objects/allocations/allocation.js";
import type { TaskEvent, TaskState } from "../objects/allocations/task-state.js";
import { EVICTION_EVENT } from "./disk-pressure.js";

export type TaskFailure = JobTaskFailure;

/** The last event of Compose work that has ended while no agent ran, and may have finished. */
export const UNKNOWN_OUTCOME_EVENT = "Outcome Unknown";

/** The event of an interrupted task that starts when its `depends_on` is met. */
export const DEPENDENCY_WAIT_EVENT = "Waiting for Dependency";
/** The event of a task that has crashed while a dependency was down, once that is healthy again. */
export const DEPENDENCY_RECOVERY_EVENT = "Dependency Recovered";

/** How the message begins of a task with `end_on_success` that has finished. The task stays pending. */
export const FINISHED_MESSAGE = "Exited with 0, and is not restarted";

/** The most recent task failure in the allocations, or undefined. A task that the cluster stopped has not failed. */
export function lastFailure(allocations: readonly Allocation[]): TaskFailure | undefined {
  let last: TaskFailure | undefined;
  for (const alloc of allocations) {
    for (const [task, state] of Object.entries(alloc.TaskStates ?? {})) {
      const event = state === null ? undefined : failureIn(state);
      if (event === undefined || state === null || event.Time <= (last?.Time ?? 0)) continue;
      last = {
        AllocID: alloc.ID,
        AllocName: alloc.Name,
        Task: task,
        Time: event.Time,
        ExitCode: event.ExitCode,
        Signal: event.Signal,
        OOMKilled: isOutOfMemory(event),
        Message: describeFailure(task, event),
        Restarts: state.Restarts,
      };
    }
  }
  return last;
}

export const isOutOfMemory = (event: TaskEvent): boolean => event.Details?.["oom_killed"] === "true";

/** After one of these, the task's next exit was requested, and is not a failure. */
const REQUESTED_STOP_EVENTS: ReadonlySet<string> = new Set([
  "Killing",
  "Restart Signaled",
  "Waiting for shutdown delay",
]);

/** The task's last failure among its retained events. */
export function failureIn({ Events }: TaskState): TaskEvent | undefined {
  return Events?.[markFailures(Events).lastIndexOf(true)];
}

/** The beginnings of the drivers' errors `imageFailed` and `noRoomForImage`, which all releases of the node report. */
const IMAGE_ERROR = /^(Failed to pull|No room for) `/;

const hasImageError = (state: TaskState): boolean => IMAGE_ERROR.test(failureIn(state)?.DriverError ?? "");

/** Whether tasks have failed, and each because its node could not get its image. With `force_pull` it may have run. */
export function failedForImages(states: readonly TaskState[]): boolean {
  const failed = states.filter(({ Failed }) => Failed);
  return failed.length > 0 && failed.every(hasImageError);
}

/** Whether the task has never run, because its node could not get its image. That says nothing about its program. */
export const lacksImage = (state: TaskState): boolean => !state.StartedAt && hasImageError(state);

/** For each of a task's events, whether it is a failure. A node decides their number, so the time must stay linear. */
export function markFailures(events: readonly TaskEvent[]): boolean[] {
  const eviction = events.findIndex(({ Type }) => Type === EVICTION_EVENT);
  let before: TaskEvent | undefined;
  return events.map((event, at) => {
    const isFailure = isFailureAt(events, at, eviction, before);
    // Templates, checks and deployments go on reporting while the task is being stopped.
    const isStopping = REQUESTED_STOP_EVENTS.has(before?.Type ?? "") && !["Terminated", "Started"].includes(event.Type);
    if (!isStopping && event.Type !== "Restart Waiting" && event.Type !== DEPENDENCY_RECOVERY_EVENT) before = event;
    return isFailure;
  });
}

function isFailureAt(events: readonly TaskEvent[], at: number, eviction: number, before?: TaskEvent): boolean {
  const event = events[at];
  if (event === undefined) return false;
  if (event.DriverError || event.SetupError || event.DownloadError || event.ValidationError) return true;
  if (event.Type === UNKNOWN_OUTCOME_EVENT) return true;
  // The signal that ends an evicted task is not the cause.
  if (eviction >= 0 && at >= eviction) return at === eviction;
  if (event.Type === "Restart Signaled") return event.RestartReason?.startsWith("healthcheck:") === true;
  if (event.Type !== "Terminated") return false;
  if (REQUESTED_STOP_EVENTS.has(before?.Type ?? "") || before?.Type === "Signaling") return false;
  // Only the newest events are kept, so the request may be gone. Only a restart by the restart policy has a reason.
  const next = events[at + 1];
  if (before === undefined && next?.Type === "Restarting" && next.RestartReason === "") return false;
  if (event.ExitCode !== 0 || event.Signal !== 0 || isOutOfMemory(event)) return true;
  return isEarlyExit(event.Time - (before?.Time ?? 0), next);
}

/** Some workers exit after a number of requests or an hour, in order to be restarted. */
const BRIEF_RUN_NS = 60e9;

/** Whether an exit with code 0 keeps a service down. */
function isEarlyExit(ranNs: number, next: TaskEvent | undefined): boolean {
  if (next?.Type !== "Restarting" || !next.RestartReason) return false;
  return ranNs < BRIEF_RUN_NS || next.RestartReason.startsWith("Exceeded");
}

export function describeFailure(task: string, event: TaskEvent): string {
  if (event.Type !== "Terminated") return `${task}: ${event.DisplayMessage || event.Type}`;
  if (isOutOfMemory(event)) return `${task} exceeded its memory limit, and was killed`;
  if (event.Signal !== 0) return `${task} was ended by signal ${event.Signal}`;
  return `${task} exited with code ${event.ExitCode}`;
}
