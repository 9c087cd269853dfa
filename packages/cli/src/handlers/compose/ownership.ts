import type { Translation } from "@steppe/compose";

import { errors } from "../../errors.js";
import { jobsNear, type ProjectJobRow, projectOf } from "../../objects/project-jobs.js";
import { jobsOf, type Project } from "./project.js";

const RENAME = "give the project another `name`, or use -project-name";

/** Resolves with the project's jobs that the file no longer has. @throws if it would overwrite somebody else's job */
export async function checkOwnership(project: Project, translation: Translation): Promise<ProjectJobRow[]> {
  const { name, invocation } = project;
  const ids = jobsOf(translation).map(({ job }) => job.ID);
  const near = await jobsNear(invocation.api, name);
  const foreign = near.find((job) => ids.includes(job.ID) && projectOf(job) !== name);
  if (foreign)
    throw errors.invalid({ reason: `the job "${foreign.ID}" exists, and is no part of this project: ${RENAME}` });
  const own = near.filter((job) => projectOf(job) === name);
  // Many directories are called `app` or `deploy`.
  const running = Object.keys(own.find(({ ID, Stop }) => ID === name && !Stop)?.JobSummary?.Summary ?? {});
  if (
    project.isNamedAfterDirectory &&
    running.length > 0 &&
    !translation.main?.job.TaskGroups.some(({ Name }) => running.includes(Name))
  )
    throw errors.invalid({
      reason: `the project "${name}" runs only other services (${running.join(", ")}). To replace them, add -project-name ${name}. Otherwise ${RENAME}`,
    });
  return own.filter(({ ID }) => !ids.includes(ID));
}
