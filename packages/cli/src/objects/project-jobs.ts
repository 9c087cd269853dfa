// How the jobs and the state of a Compose project are found in a cluster. The servers know nothing of projects.
import type { RowOf } from "@steppe/api";

import type { Connection } from "../connection.js";

export type ProjectJobRow = RowOf<"listJobs">;

/** `PROJECT_META` of @steppe/compose, which `job stop` must not have to load. */
const PROJECT_META = "compose_project";
/** The ID of a batch job begins with at least so much of its project's name. */
const PREFIX_LENGTH = 56;

/** The variable with a project's key, its node, and the lock that one run at a time holds. */
export const statePath = (project: string): string => `nomad/jobs/${project}/~compose`;

export const projectOf = ({
  Meta,
}: {
  Meta?: Readonly<Record<string, string>> | null | undefined;
}): string | undefined => Meta?.[PROJECT_META];

/** The jobs whose IDs could be those of the project. */
export const jobsNear = (api: Connection, project: string): Promise<ProjectJobRow[]> =>
  api.request("listJobs", { query: { prefix: project.slice(0, PREFIX_LENGTH), meta: true } });

/** The project's jobs. None, if the name is no project's, or that of projects in several namespaces. */
export async function findProject(api: Connection, project: string): Promise<ProjectJobRow[]> {
  const jobs = (await jobsNear(api, project)).filter((job) => projectOf(job) === project);
  return jobs.every(({ Namespace }) => Namespace === jobs[0]?.Namespace) ? jobs : [];
}
