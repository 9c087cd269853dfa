// Finds the project that a `steppe compose` command means, and its services in the cluster.
import { existsSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";

import {
  DEFAULT_FILE_NAMES,
  isReleasedJob,
  listedFiles,
  type LoadOptions,
  loadProject,
  loadProjectName,
  taskNameOf,
} from "@steppe/compose";
import { type Job, nameIndex, type Task, type TaskGroup } from "@steppe/structs";

import { errors } from "../../errors.js";
import type { Invocation } from "../../invocation.js";
import { jobsNear, type ProjectJobRow, projectOf } from "../../objects/project-jobs.js";
import { loadOptionsOf, problemLine } from "./project.js";

/** The files that Docker Compose would read, apart from an override that nobody has named. Empty if there are none. */
export function findFiles({ flags }: Invocation): readonly string[] {
  if (flags.has("file")) return flags.list("file");
  const envFiles = flags.list("env-file").map((path) => resolve(path));
  for (let directory = process.cwd(); ; directory = dirname(directory)) {
    const listed = listedFiles({ directory, environment: process.env, envFiles });
    const files =
      listed.length > 0 ? listed : DEFAULT_FILE_NAMES.filter((name) => existsSync(join(directory, name))).slice(0, 1);
    if (files.length > 0 || directory === dirname(directory))
      return files.map((file) => relative("", resolve(directory, file)));
  }
}

export function requireFiles(invocation: Invocation, files = findFiles(invocation)): readonly string[] {
  if (files.length > 0) return files;
  throw errors.invalid({ reason: "no compose.yaml is in this directory or above it: go to the project, or add -file" });
}

/** The shell's project name also holds in the directory of a tool's file, where the flag is typed for one command. */
const meansFiles = ({ flags }: Invocation): boolean =>
  !flags.has("project-name") || flags.has("file") || Boolean(process.env["COMPOSE_FILE"]);

function identify(invocation: Invocation, changesAll: boolean): { name: string; options?: LoadOptions } {
  const given = invocation.flags.text("project-name") ?? (process.env["COMPOSE_PROJECT_NAME"] || undefined);
  if (given === "") throw errors.emptyArgument();
  if (given !== undefined && !(changesAll && meansFiles(invocation))) return { name: given };
  const files = findFiles(invocation);
  if (given !== undefined)
    return { name: given, ...(files.length > 0 && { options: loadOptionsOf(invocation.with(files)) }) };
  const options = loadOptionsOf(invocation.with(requireFiles(invocation, files)));
  const { name, problems } = loadProjectName(options);
  if (problems.length === 0) return { name, options };
  const lines = ["cannot read the project's name. Add -project-name, or correct:", ...problems.map(problemLine)];
  throw errors.invalid({ reason: lines.join("\n") });
}

export interface ReleasedService {
  readonly job: Job;
  readonly group: TaskGroup;
  readonly task: Task;
}

export interface ReleasedProject {
  readonly name: string;
  /** Also the launches of its schedules, and its one-off commands. */
  readonly rows: readonly ProjectJobRow[];
  readonly services: readonly ReleasedService[];
}

interface Purpose {
  /** The command stops or replaces services. With `all`, Docker Compose would change only those of the files. */
  readonly changes?: "some" | "all";
}

/** @throws if the namespace has no such project */
export async function findReleased(invocation: Invocation, purpose: Purpose = {}): Promise<ReleasedProject> {
  const project = await readProject(invocation, purpose);
  if (project.rows.length === 0) throw noProject(invocation, project.name);
  return project;
}

export const noProject = ({ api }: Invocation, name: string): Error =>
  errors.invalid({
    reason: `the namespace "${api.namespace}" has no project "${name}": run \`steppe compose up\`, or add -namespace`,
  });

/** Like `findReleased`, but the project may have no job. */
export async function readProject(invocation: Invocation, { changes }: Purpose): Promise<ReleasedProject> {
  const { api } = invocation;
  const { name, options } = identify(invocation, changes === "all");
  api.namespace ??= "default";
  if (api.namespace === "*") throw errors.invalid({ reason: "a project is in one namespace: name it with -namespace" });
  const rows = (await jobsNear(api, name)).filter((row) => projectOf(row) === name);
  if (rows.length === 0) return { name, rows, services: [] };
  const released = rows.filter((row) => isReleasedJob(row, name));
  const jobs = await Promise.all(released.map(({ ID }) => api.request("getJob", { id: ID })));
  const project = { name, rows, services: jobs.flatMap(servicesOf) };
  if (changes && options) refuseOtherProject(project, options, changes === "all");
  return project;
}

/**
 * Many directories are called `app` or `deploy`, and colleagues share a namespace. And Docker Compose acts only on the
 * services of the files, so a caller who names a file with a tool does not mean the site.
 */
function refuseOtherProject(project: ReleasedProject, options: LoadOptions, changesAll: boolean): void {
  const { removed, isNamedAfterDirectory } = compareWithFile(project, options);
  // A file for production often adds only a schedule, and `down` without that file still means the project.
  const lacksService = removed.length === project.services.length || removed.some(({ job }) => job.Type === "service");
  if (removed.length === 0 || !(isNamedAfterDirectory || (changesAll && lacksService))) return;
  const [name, others] = [project.name, removed.map(({ task }) => task.Name).join(", ")];
  const risk = changesAll ? "and this command acts on all" : "so the file may be another project's";
  const reason = `the project "${name}" has services that ${options.file} lacks (${others}), ${risk}. If that is intended, give -project-name ${name} and no file${process.env["COMPOSE_FILE"] ? ", also not in COMPOSE_FILE" : ""}`;
  throw errors.invalid({ reason });
}

/** `removed` are the released services that the file has in none of its profiles. */
export function compareWithFile(
  { services }: ReleasedProject,
  options: LoadOptions,
): { removed: ReleasedService[]; isNamedAfterDirectory: boolean } {
  const { project, isNamedAfterDirectory } = loadProject({ ...options, profiles: ["*"] });
  const written = Object.keys(project.services).map(taskNameOf);
  return { removed: services.filter(({ task }) => !written.includes(task.Name)), isNamedAfterDirectory };
}

export const servicesOf = (job: Job): ReleasedService[] =>
  job.TaskGroups.flatMap((group) => group.Tasks.map((task) => ({ job, group, task })));

export const findService = (services: readonly ReleasedService[], name: string): ReleasedService | undefined =>
  services.find(({ task }) => task.Name === taskNameOf(name));

export function requireService({ name, services }: ReleasedProject, service: string): ReleasedService {
  const found = findService(services, service);
  if (found) return found;
  const names = services.map(({ task }) => task.Name).sort();
  throw errors.invalid({ reason: `the project "${name}" has no service "${service}". It has: ${names.join(", ")}` });
}

/** Compose counts the copies from 1. */
export const copyNumber = (allocation: Parameters<typeof nameIndex>[0]): number => nameIndex(allocation) + 1;
