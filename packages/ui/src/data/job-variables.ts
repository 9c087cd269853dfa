import type { Job } from "@steppe/structs";

export interface JobVariable {
  readonly path: string;
  /** Which of the job's tasks read it or may read it. */
  readonly use: string;
  /** A template waits until it exists. */
  readonly isNeeded: boolean;
}

/** Finds only literal paths in the job's own namespace. Others are not known until the template is rendered. */
const TEMPLATE_CALL = /\bnomadVar\s+["`]([^"`@]+)["`]/g;

/** The variables that a job's templates name, followed by those that its tasks may read without a policy. */
export function variablesOf(job: Job): JobVariable[] {
  const variables = new Map<string, JobVariable>();
  const add = (path: string, use: string, isNeeded = false): void => {
    if (!variables.has(path)) variables.set(path, { path, use, isNeeded });
  };
  const groups = job.TaskGroups ?? [];
  for (const task of groups.flatMap(({ Tasks }) => Tasks ?? []))
    for (const { EmbeddedTmpl: text } of task.Templates ?? [])
      for (const [, path = ""] of text.matchAll(TEMPLATE_CALL))
        add(path, `Read by a template of task ${task.Name}`, true);
  const own = `nomad/jobs/${job.ParentID || job.ID}`;
  add("nomad/jobs", "For all jobs of the namespace");
  add(own, "For all tasks of this job");
  for (const group of groups) {
    add(`${own}/${group.Name}`, `For the tasks of group ${group.Name}`);
    for (const { Name } of group.Tasks ?? []) add(`${own}/${group.Name}/${Name}`, `For task ${Name}`);
  }
  return [...variables.values()];
}
