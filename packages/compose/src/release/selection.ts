// `steppe compose up SERVICE`: the release of a file in which every other service is what runs now.
import { deploymentActive, findGroup, type Job, type TaskGroup, writtenPlaces } from "@steppe/structs";

import type { Project } from "../model/project.js";
import { taskNameOf } from "../translation/context.js";
import { NO_TRAITS, type Traits } from "../translation/traits.js";
import type { NamedGroup, ProjectJob, Storage, Translation } from "../translation/translate.js";
import { areFailing, copiesOf, deploymentOf, hasPassed, isStranded, lacksCopies } from "./copies.js";
import {
  combine,
  groupsOf,
  hasSameTasks,
  isSameGroup,
  named,
  namesOf,
  nodeOf,
  volumesOf,
  withSharedVolumes,
} from "./groups.js";
import { fallbackOf, lastWorking } from "./history.js";
import type { Observed, ObservedJob, Wanted } from "./model.js";
import { releaseOf } from "./releases.js";
import type { Situation, Stage } from "./situation.js";
import { registeredPlaces, registeredServer } from "./storage-places.js";
import { WAIT } from "./watch.js";

/** With the default settings, a node is down 22 seconds after its agent's stop. */
const NODE_VERDICT_MS = 30_000;

/** The named services, those that share a group with them, and with `withDependencies` those that they depend on. */
export function selectedServices({ services }: Project, names: readonly string[], withDependencies: boolean): string[] {
  const joins = (one: string, other: string): boolean => services[one]?.network_mode === `service:${other}`;
  const selected = new Set(names);
  for (const name of selected) {
    const needed = withDependencies ? Object.keys(services[name]?.depends_on ?? {}) : [];
    for (const other of Object.keys(services))
      if (needed.includes(other) || joins(name, other) || joins(other, name)) selected.add(other);
  }
  return [...selected];
}

/** Translating only these services would give other groups, because a group depends on who awaits it. */
export function selectServices(whole: Translation, services: readonly string[]): Translation {
  const { main, storage } = whole;
  const names = services.map(taskNameOf);
  const isSelected = ({ Name }: NamedGroup): boolean => names.includes(Name);
  const hasSelected = ({ job }: ProjectJob): boolean => job.TaskGroups.some(isSelected);
  const TaskGroups = main?.job.TaskGroups.filter(isSelected) ?? [];
  const [oneShots, schedules] = [whole.oneShots.filter(hasSelected), whole.schedules.filter(hasSelected)];
  const groups = [...TaskGroups, ...[...oneShots, ...schedules].flatMap(({ job }) => job.TaskGroups)];
  const isMounted = (volume: string): boolean => groups.some(({ Volumes }) => Volumes?.[volume]);
  return {
    ...whole,
    whole,
    main: main && hasSelected(main) ? { ...main, job: { ...main.job, TaskGroups } } : undefined,
    oneShots,
    schedules,
    traits: new Map([...whole.traits].filter(([name]) => names.includes(name))),
    storage: {
      ...storage,
      volumes: storage.volumes.filter(isMounted),
      externalVolumes: storage.externalVolumes.filter(isMounted),
      anonymous: storage.anonymous.filter(({ volume }) => isMounted(volume)),
      services: storage.services.filter((name) => names.includes(name)),
    },
  };
}

/** Adds the groups that a selection leaves as they are. In a stopped project they keep their mounts, with no copy. */
export function withOtherServices(wanted: Wanted, observed: Observed): Wanted {
  const { translation } = wanted;
  const { whole, main, storage } = translation;
  if (!whole) return wanted;
  const job = observed.jobs.get(translation.name);
  const versions = job?.versions ?? [];
  const [current] = versions;
  const release = current && releaseOf(versions, current);
  const own = main ? groupsOf(main.job) : [];
  const others = (current?.TaskGroups ?? [])
    .filter(({ Name }) => !named(own, Name))
    .map((group) => (job ? withoutStrandedChange(job, group) : group))
    .map((group) => ({
      ...group,
      Count: current?.Stop ? 0 : group.Count,
      Update: group.Update && { ...group.Update, AutoRevert: !release?.PauseOnFailure?.includes(group.Name) },
    }));
  const down = job ? namesOf(others).filter((name) => isDown(job, name)) : [];
  const independent = own.map((group) => withoutDependencies(group, down));
  const all = combine(independent, others, namesOf(others), () => false);
  const shared = withSharedVolumes(all, [{ ID: translation.name, Meta: {}, TaskGroups: all }]);
  const TaskGroups = all.map((group) => named(shared, group.Name) ?? group);
  const file = main ?? (current?.Stop === false ? whole.main : undefined);
  const earlier = (JSON.parse(observed.state.anonymous ?? "[]") as Storage["anonymous"]).filter(({ volume }) =>
    storage.anonymous.every((each) => each.volume !== volume),
  );
  const traits = others.map((group) => [group.Name, traitsOf(group, observed, release)] as const);
  const completed = {
    ...translation,
    main: file && { ...file, job: { ...file.job, TaskGroups } },
    traits: new Map([...translation.traits, ...traits]),
    storage: {
      ...storage,
      externalVolumes: [...storage.externalVolumes, ...others.flatMap(volumesOf).map(({ Source }) => Source)],
      anonymous: [...storage.anonymous, ...earlier],
    },
  };
  // Without storage of its own, a selection has not looked for the project's node.
  const nodeID = storage.services.length > 0 ? undefined : (others.map(nodeOf).find(Boolean) ?? observed.state.node);
  return { ...wanted, nodeID: nodeID ?? wanted.nodeID, translation: completed, unnamed: namesOf(others) };
}

/** The groups that the command does not name, and whose nodes do not respond. */
const strandedGroups = ({ wanted, main }: Situation): string[] =>
  (wanted.unnamed ?? []).filter((name) => isStranded(main, name));

/** A release is not judged by those, nor by an unnamed group that is down and has no version to return to. */
export function unjudgedGroups(situation: Situation): string[] {
  const { wanted, main, running } = situation;
  const neverWorking = (running?.TaskGroups ?? []).filter(
    (group) =>
      wanted.unnamed?.includes(group.Name) &&
      isDown(main, group.Name) &&
      running &&
      !lastWorking(main, running, group, false),
  );
  return [...strandedGroups(situation), ...namesOf(neverWorking)];
}

/**
 * A change that waits for the group's node is taken back where that is safe, as the revert of its own release would.
 * Otherwise it would start on the node's return, when no release judges it any more.
 */
function withoutStrandedChange(main: ObservedJob, group: TaskGroup): TaskGroup {
  const [current] = main.versions;
  if (!current?.ComposeRelease || current.Stop || !isStranded(main, group.Name)) return group;
  const earlier = fallbackOf({ main, release: current.ComposeRelease }, current, group, false);
  return earlier.Name === group.Name && !hasSameTasks(earlier, group) ? earlier : group;
}

const isDown = (job: ObservedJob, name: string): boolean =>
  !job.versions[0]?.Stop && (lacksCopies(job, name) || areFailing(copiesOf(job, name)));

/** Only `-no-deps` leaves a dependency out of a selection, and it must not wait for one that is down. */
function withoutDependencies(group: TaskGroup, names: readonly string[]): TaskGroup {
  const kept = group.DependsOn?.filter(({ Group }) => !names.includes(Group)) ?? [];
  return kept.length === (group.DependsOn?.length ?? 0)
    ? group
    : { ...group, DependsOn: kept.length > 0 ? kept : null };
}

/**
 * The release would answer for another service's unfinished change, and be reverted if that one's node has just left.
 * The servers know of that only after a while.
 */
export const awaitOtherChanges: Stage = (situation) => {
  const { main, running, wanted } = situation;
  const deployment = running && deploymentOf(main, running);
  if (!running || !deployment || !deploymentActive(deployment)) return undefined;
  const stable = main.versions.find(({ Stable }) => Stable);
  const unjudged = unjudgedGroups(situation);
  const isUndecided = (name: string): boolean =>
    !isSameGroup(findGroup(running, name), findGroup(stable, name)) &&
    !hasPassed(main, running, name) &&
    !unjudged.includes(name);
  const name = wanted.unnamed?.find(isUndecided);
  if (name === undefined || situation.lastedMs("other change", true) > NODE_VERDICT_MS) return undefined;
  const text = `Waiting up to ${NODE_VERDICT_MS / 1000} s for the unfinished change of ${name}`;
  situation.showProgress(`${name} unfinished`, text);
  return WAIT;
};

export const announceStrandedChanges: Stage = (situation) => {
  const stranded = strandedGroups(situation);
  for (const group of situation.groups.filter(({ Name }) => stranded.includes(Name)))
    if (!hasSameTasks(group, findGroup(situation.running, group.Name) ?? group))
      situation.say("line", `The unfinished change of ${group.Name} is taken back, because its node does not respond`);
  return undefined;
};

export const announceSkippedDependencies: Stage = (situation) => {
  const file = situation.wanted.translation.whole?.main;
  for (const { Name, DependsOn } of file ? groupsOf(file.job) : []) {
    const group = named(situation.groups, Name);
    for (const { Group } of DependsOn ?? [])
      if (group && isDown(situation.main, Group) && !group.DependsOn?.some((each) => each.Group === Group))
        situation.say("line", `${Group} is down, so ${Name} does not depend on it until its next release`);
  }
  return undefined;
};

function traitsOf(group: TaskGroup, observed: Observed, release: Job["ComposeRelease"]): Traits {
  const known = { observed, groups: [] };
  return {
    ...NO_TRAITS,
    asksForRollback: release?.RollBackOnFailure?.includes(group.Name) === true,
    hasDatabase: writtenPlaces(group).length > 0 && group.Tasks.some((task) => registeredServer(known, group, task)),
    databasePlaces: new Map(registeredPlaces(known, group)),
  };
}
