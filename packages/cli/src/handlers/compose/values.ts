// The variables of a project's jobs. Each is written once, and stays as long as a version of its job names it.
import {
  earlierPasswords,
  jobsOf,
  mayRunDatabase,
  type Observed,
  type ProjectJob,
  type Translation,
  type Variable,
  variablePathsOf,
  wholeOf,
} from "@steppe/compose";
import { type Job, jobValuesPrefix, type Task, writtenPlaces } from "@steppe/structs";

import type { Connection } from "../../connection.js";
import type { Invocation } from "../../invocation.js";
import { deleteValues } from "../../objects/project-removal.js";

export async function missingValues({ api }: Invocation, { job, variables }: ProjectJob): Promise<Variable[]> {
  const stored = await api.request("listVariables", { query: { prefix: jobValuesPrefix(job.ID) } });
  return variables.filter(({ path }) => !stored.some(({ Path }) => Path === path));
}

export async function storeValues(invocation: Invocation, job: ProjectJob): Promise<void> {
  // The path follows from the items, so the write can be repeated.
  for (const { path, items } of await missingValues(invocation, job))
    await invocation.api.request("putVariable", { path, body: { Items: items } });
}

/** The variables of the job's groups with storage, with copied files only of databases. `known` is a cache. */
export async function readStorageValues(
  { api }: Invocation,
  job: Job | undefined,
  known: readonly Variable[],
): Promise<Variable[]> {
  const tasks = (job?.TaskGroups ?? [])
    .filter((group) => writtenPlaces(group).length > 0)
    .flatMap((group) => group.Tasks.map((task) => (mayRunDatabase(group, task) ? task : { ...task, Templates: null })));
  return job ? readValues(api, job.ID, tasks, known) : [];
}

/** See `Observed.values`. `known` is a cache. */
export async function readReleaseValues(
  invocation: Invocation,
  translation: Translation,
  jobs: Observed["jobs"],
  known: readonly Variable[],
): Promise<Variable[]> {
  const versions = jobs.get(translation.name)?.versions ?? [];
  const own = jobsOf(translation).flatMap(({ variables }) => variables);
  let values = await readStorageValues(invocation, versions[0], known);
  for (const version of versions.slice(1))
    values = values.concat(await readStorageValues(invocation, version, [...known, ...values, ...own]));
  if (earlierPasswords(translation, versions, values).length === 0) return values;
  for (const id of [translation.name, ...wholeOf(translation).schedules.map(({ job }) => job.ID)]) {
    const tasks = jobs.get(id)?.versions[0]?.TaskGroups.flatMap(({ Tasks }) => Tasks) ?? [];
    values = values.concat(await readValues(invocation.api, id, tasks, [...known, ...values, ...own]));
  }
  return values;
}

/** The variables of a job that these tasks read. */
export async function readValues(
  api: Connection,
  jobID: string,
  tasks: readonly Task[],
  known: readonly Variable[] = [],
): Promise<Variable[]> {
  const variables: Variable[] = [];
  for (const path of variablePathsOf(tasks).filter((each) => each.startsWith(jobValuesPrefix(jobID)))) {
    const items = known.find((each) => each.path === path)?.items ?? (await api.find("getVariable", { path }))?.Items;
    variables.push({ path, items: items ?? {} });
  }
  return variables;
}

/** Deletes what neither a kept version names, nor an allocation, whose replacement can have the same version. */
export async function deleteUnusedValues(invocation: Invocation, ID: string, Namespace: string): Promise<void> {
  const { api } = invocation;
  const query = { stale: undefined };
  const versions: Job[] = (await api.find("listJobVersions", { id: ID, query }))?.Versions ?? [];
  for (const { ID: id, JobVersion } of await api.request("listJobAllocations", { id: ID, query })) {
    const allocation = versions.some(({ Version }) => Version === JobVersion)
      ? undefined
      : await api.find("getAllocation", { id, query });
    if (allocation) versions.push(allocation.Job);
  }
  const text = JSON.stringify(versions);
  await deleteValues(invocation, { ID, Namespace }, (path) => text.includes(path));
}

/** For each task, the names of the hidden values that differ from those of the running version. */
export async function changedValues(
  { api }: Invocation,
  { job, variables }: ProjectJob,
  current: Job | undefined,
): Promise<Map<string, string[]>> {
  const changes = new Map<string, string[]>();
  const oldTasks = current?.TaskGroups.flatMap(({ Tasks }) => Tasks) ?? [];
  for (const task of job.TaskGroups.flatMap(({ Tasks }) => Tasks ?? [])) {
    const old = oldTasks.find(({ Name }) => Name === task.Name);
    if (old === undefined || variablePathsOf(old).sort().join() === variablePathsOf(task).sort().join()) continue;
    const [before, after]: [Record<string, string>, Record<string, string>] = [{}, {}];
    for (const path of variablePathsOf(old)) Object.assign(before, (await api.find("getVariable", { path }))?.Items);
    for (const { path, items } of variables) if (variablePathsOf(task).includes(path)) Object.assign(after, items);
    changes.set(
      old.Name,
      Object.keys({ ...before, ...after })
        .filter((name) => before[name] !== after[name])
        .sort(),
    );
  }
  return changes;
}
