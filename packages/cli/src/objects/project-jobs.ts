// How the jobs and the state of a Compose project are found in a cluster.
import type { RowOf } from "@steppe/api";
import { StatusError } from "@steppe/shared";
import type * as structs from "@steppe/structs";

import type { Connection } from "../connection.js";

export type ProjectJobRow = RowOf<"listJobs">;

/** Only the type is imported, so that `job stop` does not load the package. */
const PROJECT_META: typeof structs.PROJECT_META = "compose_project";
/** The ID of a batch job begins with at least so much of its project's name. */
const PREFIX_LENGTH = 56;

/** The variable with a project's key, its node, and the lock that one run at a time holds. */
export const statePath: typeof structs.projectStatePath = (project) => `nomad/jobs/${project}/~compose`;

export const projectOf = (job: Pick<ProjectJobRow, "Meta">): string | undefined => job.Meta?.[PROJECT_META];

/** The jobs whose IDs could be those of the project. */
export const jobsNear = (api: Connection, project: string): Promise<ProjectJobRow[]> =>
  api.request("listJobs", { query: { prefix: project.slice(0, PREFIX_LENGTH), meta: true } });

/** The project's jobs. None, if the name is no project's, is that of several, or the token cannot list jobs. */
export async function findProject(api: Connection, project: string): Promise<ProjectJobRow[]> {
  const near = await jobsNear(api, project).catch((error: unknown) => {
    if (error instanceof StatusError && error.statusCode === 403) return [];
    throw error;
  });
  const jobs = near.filter((job) => projectOf(job) === project);
  return jobs.every(({ Namespace }) => Namespace === jobs[0]?.Namespace) ? jobs : [];
}
