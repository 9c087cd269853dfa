import { unreleasedSchedules } from "@steppe/compose/servers";
import { jobKey, type ReadView, versionsOf } from "@steppe/state";
import { type Job, PROJECT_META } from "@steppe/structs";

/**
 * The IDs of the schedules that the current release of a project's main job has not reached. One that has changed since
 * the release is left out, because a user has chosen its version.
 */
export function schedulesBehind(view: ReadView, job: Job): string[] {
  if (job.Meta?.[PROJECT_META] !== job.ID) return [];
  const versions = versionsOf(view, jobKey(job.Namespace, job.ID));
  const ids = new Set(versions.flatMap(({ ComposeRelease }) => Object.keys(ComposeRelease?.Schedules ?? {})));
  const rows = [...ids].flatMap((id) => view.get("jobs", jobKey(job.Namespace, id)) ?? []);
  return unreleasedSchedules(versions, rows).filter(
    (id) => !rows.some(({ ID, JobModifyIndex }) => ID === id && JobModifyIndex > job.JobModifyIndex),
  );
}
