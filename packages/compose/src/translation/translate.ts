import { type JobInput, PROJECT_META, REVISION_META, type VolumeBackup } from "@steppe/structs";

import type { LoadedProject } from "../model/load-project.js";
import { FatalProblem, type Problem, Report } from "../model/problems.js";
import { type AnonymousVolume, type Context, digest, type GroupInput, safeName, type Target } from "./context.js";
import { hasStorage, startsFirst, translateGroup } from "./group.js";
import { type PullPolicy, pullPolicyOf } from "./images.js";
import { checkKeys } from "./keys.js";
import { mountsOf, volumeName } from "./mounts.js";
import { aliasesOf, checkNetworks } from "./network.js";
import { prerequisites, type Unit, unitsOf } from "./roles.js";
import { isScheduled, scheduleOf } from "./schedule.js";
import { domainsOf } from "./services.js";
import { type Member, translateTask } from "./task.js";
import { type Traits, traitsOf } from "./traits.js";
import type { Variable } from "./values.js";

/** With this length, the paths of a job's variables stay within their 128 characters. */
const JOB_ID_MAX = 63;
/**
 * Makes a migration an exclusive run: see `isExclusiveRun`. `stop_on_client_after` was rejected, because a long restart
 * of an agent, or a loss of the quorum, would kill a migration in the middle.
 */
export const WITHOUT_SECOND_COPY = { Replace: false };

export type NamedGroup = GroupInput & { Name: string };

export interface ProjectJob {
  readonly job: Omit<JobInput, "TaskGroups"> & { ID: string; Meta: Record<string, string>; TaskGroups: NamedGroup[] };
  readonly variables: readonly Variable[];
}

/** A service that runs once for each change. */
export interface OneShot extends ProjectJob {
  readonly service: string;
  /** The groups of the main job that must have their new version before it runs. */
  readonly needs: readonly string[];
  /** Whether a group of the main job waits for it. */
  readonly isBeforeRelease: boolean;
  /** Whether another service waits for its completion. Otherwise it may never end. */
  readonly mustComplete: boolean;
}

export interface Storage {
  /** The host volumes to create, unless they exist. */
  readonly volumes: readonly string[];
  readonly externalVolumes: readonly string[];
  /** Those of `volumes` that databases get for a data directory at which the file mounts nothing. */
  readonly impliedVolumes: readonly string[];
  /** By the name of the volume. */
  readonly backups: ReadonlyMap<string, VolumeBackup>;
  /** For `Target.anonymous` of the next run. */
  readonly anonymous: readonly AnonymousVolume[];
  /** Whether a service mounts paths of the node. */
  readonly usesNode: boolean;
  /** The groups that wait for the project's node. */
  readonly services: readonly string[];
  /** The name for an empty volume, if the servers are to choose a node for a project without volumes. */
  readonly anchor: string;
}

export interface Translation {
  readonly name: string;
  /** The whole file, if this has only some of its services. A release then removes nothing. */
  readonly whole?: Translation;
  /** Undefined if every service runs once. */
  readonly main: ProjectJob | undefined;
  /** Each after those that it waits for. */
  readonly oneShots: readonly OneShot[];
  /** The periodic jobs of the services with `x-schedule`. */
  readonly schedules: readonly ProjectJob[];
  readonly storage: Storage;
  /** By the name of each group of the main job. */
  readonly traits: ReadonlyMap<string, Traits>;
  /** By task. */
  readonly pullPolicies: ReadonlyMap<string, PullPolicy>;
  /** With the loader's, by file and line. With problems, the jobs must not be used. */
  readonly problems: readonly Problem[];
  readonly warnings: readonly Problem[];
}

/** Translates a project into jobs. It reads the files that the project mounts from `directory`, and nothing else. */
export function translateProject(loaded: LoadedProject, directory: string, target: Target): Translation {
  const { project } = loaded;
  const context: Context = { loaded, project, directory, target, report: new Report(), anonymous: [] };
  const { problems, warnings } = context.report;
  const storage = storageOf(context, new Map());
  let jobs: Jobs = {
    main: undefined,
    oneShots: [],
    schedules: [],
    storage,
    traits: new Map(),
    pullPolicies: new Map(),
  };
  try {
    checkProject(context);
    jobs = translateUnits(context, unitsOf(context));
  } catch (error) {
    if (!(error instanceof FatalProblem)) throw error;
    problems.push(error.problem);
  }
  const inOrder = (all: Problem[]): Problem[] => all.sort((a, b) => a.file.localeCompare(b.file) || a.line - b.line);
  return {
    name: project.name,
    ...jobs,
    problems: inOrder([...loaded.problems, ...problems]),
    warnings: inOrder([...loaded.warnings, ...warnings]),
  };
}

export const wholeOf = (translation: Translation): Translation => translation.whole ?? translation;

/** All jobs, in the order in which a release runs them. */
export const jobsOf = ({ main, oneShots, schedules }: Translation): ProjectJob[] => [
  ...oneShots.filter(({ isBeforeRelease }) => isBeforeRelease),
  ...(main ? [main] : []),
  ...oneShots.filter(({ isBeforeRelease }) => !isBeforeRelease),
  ...schedules,
];

type Jobs = Pick<Translation, "main" | "oneShots" | "schedules" | "storage" | "traits" | "pullPolicies">;

function checkProject(context: Context): void {
  const { loaded, project, report } = context;
  if (Object.keys(project.services).length === 0 && loaded.problems.length === 0)
    report.refuse(loaded.locate(["services"]), "No service is active. Add one, or choose a profile with -profile.");
  if (project.name.length > JOB_ID_MAX)
    report.refuse(
      loaded.locate(["name"]),
      `The project's name has more than ${JOB_ID_MAX} characters. Set a shorter \`name\`.`,
    );
  checkKeys(context);
  checkNetworks(context);
}

function translateUnits(context: Context, units: readonly Unit[]): Jobs {
  const { name } = context.project;
  const domains = new Set<string>();
  const members = new Map(units.map((unit) => [unit, membersOf(unit, domains)]));
  const aliases = aliasesOf(units);
  const sharedVolumes = sharedVolumesOf(members);
  const awaitedAs = (unit: Unit): string[] => units.flatMap(({ awaits }) => awaits.get(unit) ?? []);
  const jobOf = (ID: string, Type: string, own: readonly Unit[]): ProjectJob => {
    const parts = own.map((unit) => {
      const all = members.get(unit) ?? [];
      const tasks = all.map((member) => translateTask(member, unit, ID));
      return { unit, members: all, tasks, aliases: aliases.get(unit) ?? [], sharedVolumes, awaitedAs: awaitedAs(unit) };
    });
    const TaskGroups = parts.map(translateGroup).sort((a, b) => (a.Name < b.Name ? -1 : 1));
    return {
      job: { ID, Name: ID, Namespace: context.target.namespace, Type, Meta: { [PROJECT_META]: name }, TaskGroups },
      variables: parts.flatMap(({ tasks }) => tasks.flatMap(({ variables }) => variables)),
    };
  };
  const services = units.filter(({ runsOnce }) => !runsOnce);
  const beforeRelease = new Set(services.flatMap((unit) => [...prerequisites(unit)]));
  const batch = units.filter(({ runsOnce, owner }) => runsOnce && owner.replicas > 0);
  const schedules = batch
    .filter(({ owner }) => isScheduled(owner))
    .map((unit) => {
      // A job cannot become periodic, so the ID differs from that of a service that runs once.
      const { job, variables } = jobOf(safeName(`${name}-${unit.owner.name}-schedule`, JOB_ID_MAX), "batch", [unit]);
      job.Periodic = scheduleOf(unit.owner, traitsOf(unit, members.get(unit) ?? []).databasePlaces.size > 0);
      job.Meta[REVISION_META] = digest(JSON.stringify(job), 16);
      return { job, variables };
    });
  const oneShots = batch
    .filter(({ owner }) => !isScheduled(owner))
    .map((unit): OneShot => {
      const service = unit.owner.name;
      const { job, variables } = jobOf(safeName(`${name}-${service}`, JOB_ID_MAX), "batch", [unit]);
      const needs = [...prerequisites(unit)];
      // A database on a new volume has lost what the last run did.
      const volumes = [unit, ...needs].flatMap((each) => volumeUses(members.get(each) ?? []));
      const volumeIDs = [...new Set(volumes.map((use) => context.target.volumes.get(use.name) ?? ""))].sort();
      job.Meta[REVISION_META] = digest(JSON.stringify([job, volumeIDs]), 16);
      const mustComplete = awaitedAs(unit).includes("service_completed_successfully");
      // Not a part of the revision, because it is no reason to run again. Any other run may be meant to last.
      if (mustComplete) for (const group of job.TaskGroups) group.Disconnect = WITHOUT_SECOND_COPY;
      return {
        job,
        variables,
        service,
        needs: needs.filter(({ runsOnce }) => !runsOnce).map((each) => each.name),
        isBeforeRelease: beforeRelease.has(unit),
        mustComplete,
      };
    });
  const main = services.length === 0 ? undefined : jobOf(name, "service", services);
  const traits = new Map(services.map((unit) => [unit.name, traitsOf(unit, members.get(unit) ?? [])]));
  const subjects = units.flatMap((unit) => unit.members);
  const pullPolicies = new Map(subjects.map((subject) => [subject.taskName, pullPolicyOf(subject)]));
  return { main, oneShots, schedules, storage: storageOf(context, members), traits, pullPolicies };
}

function membersOf({ members, owner, runsOnce }: Unit, taken: Set<string>): Member[] {
  return members.map((subject) => {
    for (const key of ["x-http", "x-port"] as const)
      if (subject.service[key] !== undefined) subject.warn([key], `\`${key}\` has no effect. Write \`${key}s\`.`);
    if (subject.service["x-backup"] !== undefined)
      subject.warn(["x-backup"], "`x-backup` has no effect in a service. Give it to a volume of the file's `volumes`.");
    const domains = domainsOf(subject, taken);
    if (domains.size > 0 && (runsOnce || owner.service.network_mode === "none"))
      subject.refuse(["x-https"], "`x-https` is for a service that keeps running, and has a network.");
    return { subject, mounts: mountsOf(subject, runsOnce), domains };
  });
}

const volumeUses = (members: readonly Member[]): Member["mounts"]["volumes"] =>
  members.flatMap(({ mounts }) => mounts.volumes);

function sharedVolumesOf(members: ReadonlyMap<Unit, readonly Member[]>): Set<string> {
  const [written, shared] = [new Set<string>(), new Set<string>()];
  for (const [unit, own] of members)
    for (const name of new Set(volumeUses(own).flatMap((use) => (use.readOnly ? [] : [use.name])))) {
      if (written.has(name) || unit.owner.replicas > 1 || startsFirst(unit.owner)) shared.add(name);
      written.add(name);
    }
  return shared;
}

function storageOf(context: Context, members: ReadonlyMap<Unit, readonly Member[]>): Storage {
  const all = [...members.values()].flat();
  const names = (isExternal: boolean): string[] =>
    [...new Set(volumeUses(all).flatMap((use) => (use.isExternal === isExternal ? [use.name] : [])))].sort();
  return {
    volumes: names(false),
    externalVolumes: names(true),
    impliedVolumes: all.flatMap(({ mounts }) => mounts.impliedVolume ?? []),
    backups: new Map(volumeUses(all).flatMap(({ name, backup }) => (backup ? [[name, backup]] : []))),
    anonymous: context.anonymous,
    usesNode: all.some(({ mounts }) => mounts.usesNode),
    services: [...members].flatMap(([unit, own]) => (hasStorage(own) ? [unit.name] : [])),
    anchor: volumeName(context, `${context.project.name}_.node`),
  };
}
