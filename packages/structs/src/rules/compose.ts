import { DATABASE_WAIT_EVENT, type DatabaseFault, type TaskState } from "../objects/allocations/task-state.js";
import type { Job } from "../objects/jobs/job.js";
import { PresentHealth } from "../objects/status.js";

/** Nobody expects a container's files here to last. Images declare them as volumes so that they stay writable. */
export const SCRATCH_DIRECTORY = /^\/(tmp|run|var\/(tmp|run|cache|log))(\/|$)/;

export const databaseFaultsOf = (allocation: {
  readonly TaskStates?: Readonly<Record<string, TaskState | null>> | null | undefined;
}): DatabaseFault[] => Object.values(allocation.TaskStates ?? {}).flatMap((state) => state?.DatabaseFault ?? []);

/** Why the node withholds the copy's health, if it does. */
export function databaseWaitOf({ TaskStates }: Parameters<typeof databaseFaultsOf>[0]): string | undefined {
  return Object.values(TaskStates ?? {})
    .flatMap((state) => (state?.Health === PresentHealth.healthy ? [] : (state?.Events ?? [])))
    .findLast(({ Type }) => Type === DATABASE_WAIT_EVENT)?.DisplayMessage;
}

/** The event of a task with `await_attach` from which on a client can attach. */
export const AWAITING_ATTACH = "Waiting for a client to attach";
/** What that client is told if the container does not start. The task's events have the reason. */
export const FAILED_ATTACHED_START = "the task could not be started";

/** The variables of an exec command, as a JSON list of `NAME=VALUE` in base64. Logs would show them in a URL. */
export const EXEC_ENVIRONMENT_HEADER = "x-steppe-exec-env";

/** The key in a job's `meta` with the service whose one-off command it is. */
export const ONE_OFF_META = "compose_one_off";

/** The key in the `meta` of a one-off command whose caller gets its outcome, and whose caller's end stops it. */
export const ATTACHED_META = "compose_attached";

/** The `secret` block with the words of a one-off command. */
export const COMMAND_SECRET = "command";

/** The key in a batch job's `meta` that changes exactly when the job has to run again. */
export const REVISION_META = "compose_revision";

const FINISHED_REVISIONS_META = "compose_finished_revisions";
const STOPPED_RUN_META = "compose_stopped_run";

/** What a restore of the state keeps in a batch job's `meta` about the runs that began after the snapshot. */
export interface LaterRuns {
  readonly finishedRevisions: readonly string[];
  /** The run that the restore stopped. */
  readonly stopped: { readonly revision: string; readonly allocationID: string } | undefined;
}

export function laterRunsOf(job: Pick<Job, "Meta"> | undefined): LaterRuns {
  const [revision, allocationID = ""] = job?.Meta?.[STOPPED_RUN_META]?.split(" ") ?? [];
  return {
    finishedRevisions: job?.Meta?.[FINISHED_REVISIONS_META]?.split(" ") ?? [],
    stopped: revision === undefined ? undefined : { revision, allocationID },
  };
}

export const laterRunsMeta = ({ finishedRevisions, stopped }: LaterRuns): Record<string, string> => ({
  ...(finishedRevisions.length > 0 && { [FINISHED_REVISIONS_META]: finishedRevisions.join(" ") }),
  ...(stopped && { [STOPPED_RUN_META]: `${stopped.revision} ${stopped.allocationID}` }),
});
