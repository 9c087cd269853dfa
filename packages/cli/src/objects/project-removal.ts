import { errorMessage, StatusError } from "@steppe/shared";
import { jobValuesPrefix } from "@steppe/structs";

import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";
import { type ProjectJobRow, projectOf, statePath } from "./project-jobs.js";

/** The end of the paths that the translation makes. Somebody else's variable is never deleted. */
const HASHED = /-[0-9a-f]{16}$/;

/** Deletes the job's variables, except those that `isNeeded` says it needs. A token that may not only gets a note. */
export async function deleteValues(
  invocation: Invocation,
  { ID, Namespace: namespace }: NamespacedId,
  isNeeded: (path: string) => boolean = () => false,
): Promise<void> {
  const { api } = invocation;
  try {
    for (const { Path: path } of await api.request("listVariables", {
      query: { namespace, prefix: jobValuesPrefix(ID) },
    }))
      if (HASHED.test(path) && !isNeeded(path)) await api.request("deleteVariable", { path, query: { namespace } });
  } catch (error) {
    if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
    invocation.note(`Warning: old variables of job "${ID}" stay: ${errorMessage(error)}`);
  }
}

/** Its variables go first: after an interruption, only the job would lead to them. */
export async function purgeProjectJob(invocation: Invocation, job: NamespacedId): Promise<void> {
  await deleteValues(invocation, job);
  await invocation.api.request("deregisterJob", byId(job, { purge: true }));
}

/** The part of `job stop PROJECT` that is not about the job of that name, which the caller stops. */
export async function stopProject(invocation: Invocation, jobs: readonly ProjectJobRow[]): Promise<void> {
  const { api, flags } = invocation;
  const [{ Namespace: namespace, ...first } = { Namespace: "" }] = jobs;
  const project = projectOf(first) ?? "";
  const purges = flags.switch("purge");
  // A batch job that has finished is the record that it need not run again, so only a purge removes it.
  for (const job of jobs.filter(({ ID, Status }) => ID !== project && (purges || Status !== "dead"))) {
    await (purges ? purgeProjectJob(invocation, job) : api.request("deregisterJob", byId(job)));
    invocation.note(`Job "${job.ID}" of the project ${purges ? "purged" : "stopped"}`);
  }
  const request = { path: statePath(project), query: { namespace } };
  const state = await api.find("getVariable", request).catch(() => undefined);
  if (purges) await deleteValues(invocation, { ID: project, Namespace: namespace });
  if (state?.Items?.["node"])
    invocation.noteAtEnd(
      `The volumes of "${project}" stay, with their data. \`steppe volume status -type host\` lists them`,
    );
  else if (purges && state && !state.Lock) await api.request("deleteVariable", request).catch(() => undefined);
}
