// The first stages, which write nothing. What the running version already does is never refused, so that a project
// from before a rule can still be released.
import {
  AccessMode,
  findGroup,
  HostVolumeState,
  PROJECT_META,
  routesOf,
  type TaskGroup,
  writtenPlaces,
} from "@steppe/structs";

import { printable } from "../model/problems.js";
import { knownImagesOf } from "../translation/images.js";
import { jobsOf, type Translation } from "../translation/translate.js";
import { faultsOf } from "./databases.js";
import { groupsOf, imagesOf, isSameGroup, named, namesOf, nodeOf, repositoryOf, volumesOf } from "./groups.js";
import { missingFile, warnOfOmittedFiles } from "./file-record.js";
import type { Observed, Risk, Step } from "./model.js";
import { ONE_OFF_META } from "./one-off.js";
import { rejectedPassword } from "./password-release.js";
import { removedStorage } from "./removed-storage.js";
import type { Situation, Stage } from "./situation.js";
import { registeredPlaces, registeredServer } from "./storage-places.js";
import { hasVolume, mayHaveData, type Mount, mountsOf, oldDatabasePlaces, oldMounts } from "./storage-record.js";
import { missingVolumes, mountedVolumes } from "./storage.js";

const RENAME = "give the project another `name`, or use -project-name";
/** The servers' warning for a domain of two jobs. */
const SHARED_DOMAIN = /the job "([^"]+)" also has (\S+):/g;

const refuse = (reason: string): Step => ({ kind: "refuse", reason });

/** Why the file would overwrite somebody else's job. */
export function foreignJobReason(translation: Translation, nearJobs: Observed["nearJobs"]): string | undefined {
  const ids = jobsOf(translation).map(({ job }) => job.ID);
  const foreign = nearJobs.find(({ ID, Meta }) => ids.includes(ID) && Meta?.[PROJECT_META] !== translation.name);
  return foreign && `the job "${foreign.ID}" exists, and is no part of this project: ${RENAME}`;
}

/** Whether a release has registered the job, unlike a scheduled launch or a one-off command. */
export const isReleasedJob = ({ Meta, ParentID }: Observed["nearJobs"][number], project: string): boolean =>
  Meta?.[PROJECT_META] === project && !ParentID && Meta[ONE_OFF_META] === undefined;

/** The project's jobs that the file no longer has. A rollback keeps the records of migrations. */
export function removedJobs({ wanted, observed, name }: Situation): string[] {
  if (wanted.translation.whole) return [];
  const ids = jobsOf(wanted.translation).map(({ job }) => job.ID);
  return observed.nearJobs
    .filter((job) => isReleasedJob(job, name) && (wanted.options.rollbackTo === undefined || job.Periodic))
    .flatMap(({ ID }) => (ids.includes(ID) ? [] : ID));
}

/** The other risks show only in later stages. */
type FileRisk = Exclude<Risk, "shared-domain" | "unknown-outcome">;

const RULES: Readonly<Record<FileRisk, (situation: Situation) => string | undefined>> = {
  "other-node": otherNode,
  "unused-volume": unusedVolume,
  "shared-data": sharedData,
  "public-port": publicPort,
  "new-password": rejectedPassword,
  "missing-file": (situation) => missingFile(situation, removalsOf(situation)),
  "lost-writes": (situation) =>
    lostWrites(situation) ?? unkeptVolume(situation) ?? unmountedDatabase(situation) ?? replacedDatabase(situation),
};

const withFlag = (risk: string, reason: string): string => `${reason}. If it is intended, add -allow ${risk}`;

/** What no flag allows. */
export const checkJobs: Stage = (situation) => {
  const { wanted, observed, main, name } = situation;
  const { checkIndex } = wanted.options;
  const index = main.versions[0]?.JobModifyIndex ?? 0;
  const reason =
    foreignJobReason(wanted.translation, observed.nearJobs) ??
    otherProject(situation) ??
    lockedVolume(situation) ??
    removedStorage(situation);
  if (reason !== undefined) return refuse(reason);
  if (checkIndex !== undefined && wanted.translation.main && index !== checkIndex)
    return refuse(`the job "${name}" has the modify index ${index}, not ${checkIndex}: nothing was changed`);
  return undefined;
};

export const checkFile: Stage = (situation) => {
  const { allows = [] } = situation.wanted.options;
  const refusal = checkJobs(situation);
  if (refusal) return refusal;
  const risks = Object.entries(RULES).flatMap(([risk, rule]) => {
    const found = allows.includes(risk as Risk) ? undefined : rule(situation);
    return found === undefined ? [] : withFlag(risk, found);
  });
  return risks.length === 0 ? undefined : refuse(risks.join("\n"));
};

/** A migration must not run for a release that the servers will refuse, so they check each job first. */
export const checkWithServers: Stage = (situation) => {
  const { own, wanted, response, running } = situation;
  const { dryRun } = response;
  if (dryRun) own.checked = (own.checked ?? 0) + 1;
  for (const [, other, domain = ""] of dryRun?.Warnings.matchAll(SHARED_DOMAIN) ?? []) {
    if (wanted.options.allows?.includes("shared-domain") || (running && routesOf(running).includes(domain))) continue;
    const reason = `the job "${other}" has ${domain}, and this project would get a part of its requests. Choose another domain, or remove it there`;
    return refuse(withFlag("shared-domain", reason));
  }
  const next = jobsOf(wanted.translation)[own.checked ?? 0];
  return next && { kind: "dryRun", job: next.job };
};

/** Also the services of a stopped project, which would silently be missing after its start. */
function removalsOf(situation: Situation): string[] {
  const { main, groups } = situation;
  const services = namesOf(main.versions[0]?.TaskGroups ?? []).filter((name) => !named(groups, name));
  return [...services, ...removedJobs(situation).map((id) => `the job "${id}"`)];
}

/** Says what the release removes, before it changes anything. */
export const announceRemovals: Stage = (situation) => {
  const { running, wanted } = situation;
  const removed = removalsOf(situation);
  if (removed.length > 0)
    situation.say("line", `The file no longer has these, so the release removes them: ${removed.join(", ")}`);
  else warnOfOmittedFiles(situation);
  const mounted = mountedVolumes(wanted.translation.storage);
  for (const id of running || mounted.length === 0 ? [] : situation.commands)
    situation.say(
      "warning",
      `"${id}" still runs, and a service waits if that has its volume. ${situation.command("stop", id)} ends it`,
    );
  for (const name of new Set(oldMounts(situation).map(({ volume }) => volume)))
    if (!mounted.includes(name))
      situation.say("warning", `no service mounts the volume ${name} any more. It stays. ${keepAdvice(name)}`);
  return undefined;
};

const repositoriesOf = (group: TaskGroup): string[] => imagesOf(group).map(repositoryOf);

/** Many directories are called `app` or `deploy`, and many services `web`. */
function otherProject({ wanted, running, groups: own, name }: Situation): string | undefined {
  const whole = wanted.translation.whole?.main;
  const groups = whole ? groupsOf(whole.job) : own;
  const old = running?.TaskGroups ?? [];
  const removed = old.filter(({ Name }) => !named(groups, Name));
  const isRelated = groups.some((group) => {
    const same = named(old, group.Name);
    return same && repositoriesOf(same).some((each) => repositoriesOf(group).includes(each));
  });
  if (!wanted.options.isNamedAfterDirectory || removed.length === 0 || isRelated) return undefined;
  return `the project "${name}" runs only other services (${namesOf(old).join(", ")}). To replace them, add -project-name ${name}. Otherwise ${RENAME}`;
}

function lockedVolume({ wanted, observed }: Situation): string | undefined {
  const mounted = mountedVolumes(wanted.translation.storage);
  const locked = observed.volumes.find(({ Name, State }) => State === HostVolumeState.locked && mounted.includes(Name));
  return (
    locked &&
    `a restore or a move is replacing the volume ${locked.Name}. Run this again when \`steppe backup status\` shows that it has ended`
  );
}

function otherNode(situation: Situation): string | undefined {
  const { wanted, observed, main } = situation;
  const { storage } = wanted.translation;
  const recorded = main.versions[0]?.TaskGroups.map(nodeOf).find(Boolean) ?? observed.state.node;
  const names = mountedVolumes(storage);
  const hasData = storage.usesNode || observed.volumes.some(({ Name }) => names.includes(Name));
  if (recorded === undefined || recorded === wanted.nodeID || !hasData) return undefined;
  const hasFollowed = observed.volumes
    .filter(({ Name }) => names.includes(Name))
    .every(({ NodeID, FormerNodeIDs }) => NodeID === wanted.nodeID && FormerNodeIDs?.includes(recorded));
  const writesElsewhere = situation.groups.flatMap(writtenPlaces).some((place) => !names.includes(place));
  // A restore or a move has brought the data here.
  if (names.length > 0 && hasFollowed && !writesElsewhere) return undefined;
  const [from, to] = [situation.nodeName(recorded), situation.nodeName(wanted.nodeID)];
  return `the project has last used its storage on node ${from}, and would go on with the files on ${to}, which may be older`;
}

const keepAdvice = (volume: string): string =>
  `To use its data, mount a volume with \`name: ${volume.replace(/@.*/, "")}\``;

/** A service would run without the data that it has now, as after a rename of its volume. */
function unusedVolume(situation: Situation): string | undefined {
  const { groups, wanted, observed } = situation;
  const { storage } = wanted.translation;
  const [before, after] = [oldMounts(situation), mountsOf(groups)];
  const isMounted = ({ volume }: Mount): boolean => after.some((next) => next.volume === volume);
  const created = missingVolumes(observed.volumes, storage);
  for (const next of after.filter(({ volume }) => created.includes(volume))) {
    // The same image stands for a renamed service only if no service keeps the volume.
    const own = before.filter((old) => old.task === next.task || (old.image === next.image && !isMounted(old)));
    // A database whose directory has moved out of its volume gets an implied one, at a path that is new.
    const old =
      own.find(({ target }) => target === next.target) ??
      own.find(({ task }) => task === next.task && storage.impliedVolumes.includes(next.volume));
    if (old)
      return `the empty volume ${next.volume} would replace ${old.volume} at ${next.target}. ${keepAdvice(old.volume)} there`;
  }
  const stays = ({ task }: Mount): boolean => groups.some(({ Tasks }) => Tasks.some(({ Name }) => Name === task));
  const left = before.find((old) => stays(old) && old.writes && !isMounted(old));
  if (left) return `${left.task} would lose the volume ${left.volume} at ${left.target}. ${keepAdvice(left.volume)}`;
  return movedDatabase(situation) ?? abandonedDatabase(situation) ?? otherRedisFile(situation);
}

function otherRedisFile(situation: Situation): string | undefined {
  const { wanted, main } = situation;
  for (const [name, { redisFile, databasePlaces }] of wanted.translation.traits) {
    if (redisFile === undefined) continue;
    const written = (main.versions[0]?.TaskGroups ?? [])
      .filter((old) => writtenPlaces(old).some((place) => databasePlaces.has(place)))
      .flatMap((old) => old.Tasks.flatMap((task) => registeredServer(situation, old, task)?.redis?.writes ?? []));
    if (written.length > 0 && !written.includes(redisFile))
      return `${name} would load ${printable(redisFile)}, which it has not written so far, and start empty. First let the running server write it: a log by \`redis-cli config set appendonly yes\`, or a snapshot by \`redis-cli save\` and a copy`;
  }
  return undefined;
}

const KEEP_DIRECTORY = "Keep its mount and the setting of its directory, such as PGDATA, or move the files first";

function movedDatabase(situation: Situation): string | undefined {
  const { wanted, observed, main } = situation;
  const before = oldDatabasePlaces(situation);
  // 0.2.0 has released the project, and its job has been purged or collected since.
  const isUnrecorded = observed.state.node !== undefined && !observed.state.storage && main.versions.length === 0;
  for (const [name, { databasePlaces }] of wanted.translation.traits)
    for (const [place, path] of databasePlaces) {
      if ((before.get(place) ?? path) !== path)
        return `${name} would look for its data in another directory of ${place}, and start empty.${originText(situation, name)} ${KEEP_DIRECTORY}`;
      if (isUnrecorded && path !== "" && mayHaveData(situation, place))
        return `${name} would look for its data in the directory ${printable(path)} of ${place}, and no record says that it was there. Check that its mount and its PGDATA are those of its last run`;
    }
  return undefined;
}

/** A database whose directory leaves its mount, or gets another path of the node. */
function abandonedDatabase(situation: Situation): string | undefined {
  const { main, groups, wanted } = situation;
  const { traits } = wanted.translation;
  const old = main.versions[0]?.TaskGroups ?? [];
  const isUsed = (place: string): boolean => [...traits.values()].some((each) => each.databasePlaces.has(place));
  const reason = (name: string, place: string): string =>
    `${name} would no longer look for its data in ${place}, and may start empty.${originText(situation, name)} ${KEEP_DIRECTORY}`;
  // After a purge only the record is left, which has no names of services.
  for (const place of old.length === 0 ? oldDatabasePlaces(situation).keys() : []) {
    const holder = groups.find((group) => traits.get(group.Name)?.hasDatabase && writtenPlaces(group).includes(place));
    if (holder && !isUsed(place)) return reason(holder.Name, place);
  }
  for (const group of old) {
    const isRenamed = (each: TaskGroup): boolean =>
      !named(old, each.Name) && repositoriesOf(each).some((image) => repositoriesOf(group).includes(image));
    const next = named(groups, group.Name) ?? groups.find(isRenamed);
    if (!next || !traits.get(next.Name)?.hasDatabase) continue;
    for (const [place] of registeredPlaces(situation, group))
      if (!isUsed(place) && mayHaveData(situation, place)) return reason(next.Name, place);
  }
  return undefined;
}

/** A staging copy has the data of production in a path of the node, and in a volume with `name` or `external`. */
function foreignData(situation: Situation, name: string, place: string): string | undefined {
  const { wanted, observed } = situation;
  const written = situation.main.versions[0]?.TaskGroups.flatMap(writtenPlaces) ?? [];
  if (written.includes(place) || oldDatabasePlaces(situation).has(place)) return undefined;
  const ids = jobsOf(wanted.translation).map(({ job }) => job.ID);
  const user = observed.dataUsers?.get(place)?.find((id) => !ids.includes(id));
  if (user) return `${name} would keep its data in ${place}, which the job "${user}" uses. Give it a volume of its own`;
  const isNamed = wanted.translation.storage.volumes.includes(place) && !place.startsWith(`${situation.name}_`);
  return isNamed && hasVolume(situation, place)
    ? `${name} would keep its data in ${place}, which exists, and may be another project's. Give the volume another \`name\``
    : undefined;
}

const hasSeveralCopies = (group: TaskGroup | undefined): boolean =>
  group !== undefined && (group.Count > 1 || Boolean(group.Update?.Canary));

function lostWrites({ wanted, main, groups }: Situation): string | undefined {
  const targetsOf = (group: TaskGroup | undefined, kind = "bind"): unknown[] =>
    (group?.Tasks ?? [])
      .flatMap(({ Config }) => (Config?.["mount"] ?? []) as Record<string, unknown>[])
      .flatMap(({ type, target, readonly }) => (type === kind && !readonly ? [target] : []));
  const found = groups.flatMap((group) => {
    const old = findGroup(main.versions[0], group.Name);
    const addsCopy = targetsOf(group).some((target) => !targetsOf(old).includes(target));
    // Of an image that 0.2.0 has released, the VOLUMEs are unknown.
    const images = [...knownImagesOf(old ? [{ TaskGroups: [old] }] : []).values()];
    const hadVolume = (target: string): boolean =>
      old !== undefined &&
      (images.length === 0 ||
        images.some(({ Volumes }) => Volumes.includes(target)) ||
        targetsOf(old, "volume").includes(target));
    return (wanted.translation.traits.get(group.Name)?.unkept ?? [])
      .filter(({ target, isCopy }) => (isCopy ? addsCopy && !targetsOf(old).includes(target) : !hadVolume(target)))
      .map(({ target, isCopy }) => {
        const advice = isCopy ? "add `:ro` if it only reads there" : "mount a `tmpfs` if it has no data there";
        return `each release would delete what ${group.Name} writes to ${printable(target)}. Mount a named volume, or ${advice}`;
      });
  });
  return found.join(".\n") || undefined;
}

/** 0.2.0 has kept an image's VOLUME only in the container, and the volume that takes its place starts empty. */
function unkeptVolume({ running, groups }: Situation): string | undefined {
  const old = running?.TaskGroups ?? [];
  const [known, images] = [knownImagesOf([{ TaskGroups: old }]), knownImagesOf([{ TaskGroups: [...groups] }])];
  const unread = old.flatMap(({ Tasks }) => Tasks).flatMap(({ Name }) => (known.has(Name) ? [] : Name));
  const lost = mountsOf(groups).find(
    ({ task, target }) =>
      unread.includes(task) &&
      images.get(task)?.Volumes.includes(target) &&
      !mountsOf(old).some((each) => each.task === task && each.target === target),
  );
  return (
    lost &&
    `what ${lost.task} has in ${printable(lost.target)} is only in its container, which this run replaces. Copy it out with \`steppe exec\` first. From then on a volume keeps it`
  );
}

function unmountedDatabase(situation: Situation): string | undefined {
  for (const [name, { unmountedDirectories }] of situation.wanted.translation.traits) {
    const old = findGroup(situation.main.versions[0], name);
    const isNew = (directory: string): boolean =>
      !old?.Tasks.some((task) => registeredServer(situation, old, task)?.directory === directory);
    const directory = unmountedDirectories.find(isNew);
    if (directory !== undefined)
      return `${name} would keep its data in ${printable(directory)}, where nothing is mounted, so each restart would delete it.${originText(situation, name)} Mount a named volume there, or a \`tmpfs\` if it needs no storage`;
  }
  return undefined;
}

/** The node has found that a running database has its files only in its container, although it has a volume. */
function replacedDatabase({ running, groups, main, wanted }: Situation): string | undefined {
  const found = groups.find((group) => {
    const old = findGroup(running, group.Name);
    const isAccepted = wanted.translation.traits.get(group.Name)?.unmountedDirectories.length;
    if (!old || isAccepted || isSameGroup(group, old) || writtenPlaces(old).length === 0) return false;
    return faultsOf(main, group.Name).some(({ Kind, Outcome }) => Kind === "unkept" && Outcome === "reported");
  });
  return (
    found &&
    `the data of ${found.Name} is only in its container, which this run replaces. Copy it out with \`steppe exec\` first`
  );
}

/** For a refusal, if a copied file chooses the directory. */
function originText({ wanted }: Situation, name: string): string {
  const file = wanted.translation.traits.get(name)?.directoryFile;
  return file === undefined ? "" : ` The copied file ${printable(file)} sets the directory.`;
}

function sharedData(situation: Situation): string | undefined {
  const { groups, running, wanted } = situation;
  const writes = (group: TaskGroup | undefined, place: string): boolean =>
    group !== undefined && group.Count > 0 && writtenPlaces(group).includes(place);
  for (const [name, { databasePlaces }] of wanted.translation.traits)
    for (const place of databasePlaces.keys()) {
      const writers = groups.filter((group) => writes(group, place));
      const foreign = named(writers, name) && foreignData(situation, name, place);
      if (foreign) return foreign;
      const old = findGroup(running, name);
      if (hasSeveralCopies(named(writers, name)) && !(hasSeveralCopies(old) && writes(old, place)))
        return `two copies of the database ${name} would write to ${place}. Remove \`replicas\` and \`start-first\``;
      const other = writers.find(({ Name }) => Name !== name);
      const isNew = writers.some(({ Name }) => !writes(findGroup(running, Name), place));
      if (other && isNew && named(writers, name))
        return `${other.Name} would write to ${place}, which has the data of ${name}, and two writers can destroy a database. Give it a volume of its own, or add \`:ro\``;
      // The node lets a writer wait for the one before only if both have the volume to themselves.
      const isAlone = (group: TaskGroup): boolean =>
        volumesOf(group).some((each) => each.Source === place && each.AccessMode === AccessMode.singleWriter);
      const before = running?.TaskGroups.find((each) => writes(each, place) && !named(groups, each.Name));
      if (before && !writes(old, place) && ![before, ...writers].every(isAlone))
        return `${name} would start on ${place} while ${before.Name} still writes to it. Run ${situation.command("stop")} first`;
    }
  return undefined;
}

/** Files for development publish the ports of their databases, which on a server opens them to the internet. */
function publicPort({ groups, running, wanted }: Situation): string | undefined {
  const publicPorts = (group: TaskGroup | undefined): number[] =>
    (group?.Networks ?? [])
      .flatMap(({ ReservedPorts, DynamicPorts }) => [...(ReservedPorts ?? []), ...(DynamicPorts ?? [])])
      .flatMap(({ To = 0, HostNetwork }) => (HostNetwork === "default" ? To : []));
  for (const group of groups) {
    const unasked = wanted.translation.traits.get(group.Name)?.databasePortsWithoutAddress ?? [];
    const open = publicPorts(findGroup(running, group.Name));
    const port = publicPorts(group).find((each) => unasked.includes(each) && !open.includes(each));
    if (port !== undefined)
      return `the port ${port} of the database ${group.Name} would be open on all addresses of its node, public ones too. The other services need no \`ports\` to reach it. Remove them, add \`x-ports: private\`, or begin the port with 127.0.0.1 or 0.0.0.0`;
  }
  return undefined;
}
