// How the jobs and the state of a Compose project are found in a cluster.
import type { ResponseOf, RowOf } from "@steppe/api";
import type * as structs from "@steppe/structs";

import type { Connection } from "../connection.js";
import type { NamespacedId } from "../request.js";
import { undefinedIfDenied } from "./resolve.js";

export type ProjectJobRow = RowOf<"listJobs">;

/** Only the type is imported, so that `job stop` does not load the package. */
const PROJECT_META: typeof structs.PROJECT_META = "compose_project";
/** The ID of a batch job begins with at least so much of its project's name. */
const PREFIX_LENGTH = 56;

/** The variable with a project's key, its node, and the lock that one run at a time holds. */
export const statePath: typeof structs.projectStatePath = (project) => `nomad/jobs/${project}/~compose`;

/** A run that has only taken the lock has made the variable without items. */
export const hasItems = (state: Pick<ResponseOf<"getVariable">, "Items"> | undefined): boolean =>
  Object.keys(state?.Items ?? {}).length > 0;

export const projectOf = (job: Pick<ProjectJobRow, "Meta">): string | undefined => job.Meta?.[PROJECT_META];

/** The jobs whose IDs could be those of the project. */
export const jobsNear = (api: Connection, project: string): Promise<ProjectJobRow[]> =>
  api.request("listJobs", { query: { prefix: project.slice(0, PREFIX_LENGTH), meta: true } });

/** The project's jobs. None, if the name is no project's, is that of several, or the token cannot list jobs. */
export const findProject = async (api: Connection, project: string): Promise<ProjectJobRow[]> =>
  (await lookUpProject(api, project))?.jobs ?? [];

/** Like `findProject`, with the namespace. A name that no job has can be that of a project without jobs. */
export async function lookUpProject(
  api: Connection,
  ID: string,
): Promise<{ project: NamespacedId; jobs: ProjectJobRow[] } | undefined> {
  const near = await jobsNear(api, ID).catch(undefinedIfDenied);
  if (near === undefined) return undefined;
  const jobs = near.filter((job) => projectOf(job) === ID);
  const Namespace = jobs[0]?.Namespace ?? (api.namespace || "default");
  const isFree = ID !== "" && Namespace !== "*" && !near.some((job) => job.ID === ID);
  const isProject = jobs.length > 0 ? jobs.every((job) => job.Namespace === Namespace) : isFree;
  return isProject ? { project: { ID, Namespace }, jobs } : undefined;
}
