// How the servers find the jobs of a Compose project.
import { jobKey, type ReadView } from "@steppe/state";
import { type Job, PROJECT_META } from "@steppe/structs";

/** The ID of each job of a project begins with at least so much of the project's name. */
const PROJECT_PREFIX_LENGTH = 56;

export const isSameProject = (a: Job, b: Job): boolean =>
  a.Namespace === b.Namespace && a.Meta?.[PROJECT_META] === b.Meta?.[PROJECT_META];

/** The jobs of the project that `member` belongs to. A purged job stays in `allocJobs` while it has allocations. */
export function projectJobsIn(view: ReadView, table: "jobs" | "allocJobs", member: Job): Job[] {
  const prefix = jobKey(member.Namespace, member.Meta?.[PROJECT_META]?.slice(0, PROJECT_PREFIX_LENGTH) ?? "");
  return [...view.withPrefix(table, prefix)].filter((job) => isSameProject(member, job));
}
