import { unmetReason } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import { type Dependency, dependencyCycle, formatErrors, hasDependencies, type Job } from "@steppe/structs";

import type { ParsedRequest } from "@steppe/pipeline";
import { errors } from "../errors.js";

/**
 * Validates a job's `depends_on`, and returns warnings for the conditions that are not met now.
 * @throws 403 for a job in a namespace that the caller may not read, or 400 for a dependency cycle
 */
export function checkDependencies(state: ReadView, request: ParsedRequest, job: Job): string[] {
  if (!hasDependencies(job)) return [];
  const all = [job, ...job.TaskGroups].flatMap(({ DependsOn }) => DependsOn ?? []);
  for (const { Namespace } of all) {
    if (Namespace !== job.Namespace && !request.identity.allows("read-job", Namespace)) throw errors.permissionDenied();
  }
  const cycle = dependencyCycle(job, (namespace, id) => state.get("jobs", jobKey(namespace, id)));
  if (cycle !== undefined)
    throw errors.invalidJob({
      text: formatErrors([`depends_on has a cycle, so nothing would start: ${cycle}`]),
    });
  return all
    .filter(({ Job: id, Namespace }) => id !== job.ID || Namespace !== job.Namespace)
    .flatMap((dependency) => warning(state, dependency));
}

function warning(state: ReadView, dependency: Dependency): string[] {
  const reason = unmetReason(state, dependency);
  const group = dependency.Group === "" ? "" : ` group "${dependency.Group}"`;
  return reason === undefined
    ? []
    : [`waits for job "${dependency.Job}"${group} to be ${dependency.Condition}: ${reason}`];
}
