import { must } from "@steppe/shared";
import {
  type Allocation,
  AllocClientStatus,
  type DesiredUpdates,
  findGroup,
  type Job,
  PROJECT_META,
  type TaskGroup,
  writtenPlaces,
} from "@steppe/structs";
import { areInterchangeable, DisruptionBudget, dueForReplacement, stopsFirst } from "../availability.js";
import { type CanaryGroup, separateCanaries } from "./canaries.js";
import { type ClassifiedAllocations, isOfVersion, needsStop } from "./classification.js";
import { holdsBack, type Rollout } from "./deployments.js";
import { hasSlot } from "./displaced-copies.js";
import { byName, CopyNames, newestByName, splitByCount } from "./names.js";
import { type Handover, resolveReconnects } from "./reconnects.js";
import { runsAlike } from "./reverts.js";
import { chooseStandIns, outdatedCopies, spareCopies } from "./stand-ins.js";
import { isReleased, separateSucceeded, succeeds, updatedHandovers } from "./start-first.js";
import { StopReason } from "./stop-reasons.js";
import { needsReplacement } from "./task-changes.js";
import { splitUpdates, type UpdateClassifier } from "./update-kinds.js";
import { PLACEMENTS_PER_BATCH } from "../placement-batches.js";

export interface Stop {
  readonly alloc: Allocation;
  readonly reason: string;
  /** Set if no client will report the exit. */
  readonly clientStatus?: string;
}

/** An allocation to be placed. Its predecessor, if any, is stopped only if a node is found. */
export interface Placement {
  readonly name: string;
  readonly previous: Allocation | null;
  readonly cause: "missing" | "lost" | "migrate" | "reschedule" | "update" | "disconnect" | "canary";
  readonly canary?: boolean;
  /** An older version to place, while the new one is unpromoted, waits for its dependencies, or has failed. */
  readonly job?: Job;
}

/** The changes that one group needs. */
export interface GroupChanges {
  readonly stops: Stop[];
  /** Surplus allocations that are not stopped yet: see stand-ins.ts. */
  standIns: Allocation[];
  /** Copies beyond a lower count that awaits its promotion. The last stops first if a canary needs the room. */
  spare: Allocation[];
  readonly inPlace: Allocation[];
  readonly placements: Placement[];
  /**
   * How many further allocations, which replace none, are to be placed. `nextMissing` creates them one at a time,
   * because the count can be too large to hold in memory.
   */
  missing: number;
  nextMissing: () => Placement;
  readonly later: { alloc: Allocation; atMs: number }[];
  /** Allocations on disconnected nodes, to be marked unknown. */
  readonly disconnects: Allocation[];
  /** Allocations that keep running after their node has reconnected. */
  readonly reconnects: Allocation[];
  /** Reconnected allocations that keep running until their replacements serve. */
  readonly handovers: Handover[];
  readonly updates: DesiredUpdates;
  /** How many canaries the deployment requires. */
  desiredCanaries: number;
  /** How many outdated allocations wait for a later step of the rolling update. */
  waiting: number;
  /** How many failed allocations of an older version stay as they are, because the update is in place. */
  skipped: number;
}

export interface EarlierVersions {
  /** The version that the group stays on while the job's version waits for its dependencies. */
  readonly keptVersion?: Job | undefined;
  /** The last version that has taken the group over. */
  readonly approved?: Job | undefined;
  /** The last count that has taken effect. */
  readonly approvedCount?: number | undefined;
  /** How many copies stay if the group is in its canary phase. */
  readonly countBehindCanaries?: number;
  /** The group takes the place of one that the job no longer has. */
  readonly isRegrouped?: boolean;
  /** The copies that a failed deployment has left, and that count as down. */
  readonly unproven?: ReadonlySet<Allocation>;
  /** By name: the stopped allocation that has the sticky disk of a missing copy, or must end before it starts. */
  readonly stopped?: ReadonlyMap<string, Allocation>;
}

export function noUpdates(): DesiredUpdates {
  return {
    Ignore: 0,
    Place: 0,
    Migrate: 0,
    Stop: 0,
    InPlaceUpdate: 0,
    DestructiveUpdate: 0,
    Canary: 0,
    Preemptions: 0,
    Disconnect: 0,
    Reconnect: 0,
    RescheduleNow: 0,
    RescheduleLater: 0,
  };
}

function noChanges(): GroupChanges {
  return {
    stops: [],
    standIns: [],
    spare: [],
    inPlace: [],
    placements: [],
    missing: 0,
    nextMissing: () => must<Placement>(undefined, "Nothing is missing."),
    later: [],
    disconnects: [],
    reconnects: [],
    handovers: [],
    updates: noUpdates(),
    desiredCanaries: 0,
    waiting: 0,
    skipped: 0,
  };
}

/** Stops all allocations of a group, because the job is stopped or purged or no longer has the group. */
export function stopGroup(allocs: readonly Allocation[]): GroupChanges {
  const changes = noChanges();
  for (const alloc of allocs) if (needsStop(alloc)) changes.stops.push({ alloc, reason: StopReason.notNeeded });
  changes.updates.Stop = changes.stops.length;
  return changes;
}

/** A group without allocations, canaries or a predecessor has nothing to compare: all its copies are missing. */
export function startGroup(job: Job, group: TaskGroup): GroupChanges {
  const [changes, names] = [noChanges(), new CopyNames(job, group, [])];
  changes.missing = changes.updates.Place = group.Count;
  changes.nextMissing = () => missingCopy(names.next(), {});
  return changes;
}

/**
 * Compares a group with its allocations. Names stay dense where possible: `splitByCount` chooses those that are kept,
 * and the lowest free ones are given out first. With `keptVersion`, nothing is updated, and the group is filled up
 * with that version.
 */
export function* reconcileGroup(
  job: Job,
  group: TaskGroup,
  lists: ClassifiedAllocations,
  rollout: Rollout,
  classifyUpdate: UpdateClassifier,
  earlier: EarlierVersions,
): Generator<void, GroupChanges> {
  const { keptVersion, approved } = earlier;
  const changes = noChanges();
  resolveReconnects(lists, changes);
  const succeeded = separateSucceeded(lists);
  const canaries = separateCanaries(lists, rollout);
  for (const alloc of canaries.stale) if (needsStop(alloc)) changes.stops.push({ alloc, reason: StopReason.notNeeded });
  stopLost([...lists.lost, ...lists.stopping, ...canaries.lost], changes);
  for (const alloc of canaries.disconnecting) changes.disconnects.push(alloc);
  const slots = withSlots(job, group, lists, rollout, earlier);
  const mayWait = rollout.isUnfinished && keptVersion === undefined;
  const { kept, excess, replaced } = yield* keepAndReplace(job, slots, lists, { succeeded, mayWait }, changes);
  const names = new CopyNames(job, group, kept);
  if (slots !== group && rollout.mayPlace) changes.spare = spareCopies(job, group, kept, lists);
  // A halted deployment adds no copies, but one that only lacked room comes back.
  const returning = displacedWithSlot(job, lists, [...kept, ...replaced], rollout.hasFailed ? slots : group);
  for (const alloc of returning) replaced.add(alloc);
  yield;
  const migrating = new Set(lists.migrating);
  const moved = kept.filter((alloc) => migrating.has(alloc));
  const updatable = withoutStopping(kept, lists).filter((alloc) => !migrating.has(alloc) && !lists.awaited.has(alloc));
  const outdated = splitUpdates(job, group, updatable, rollout, classifyUpdate);
  const waits = keptVersion !== undefined;
  // A deployment that another group begins must plan canaries also for old copies that are only now replaced.
  const willBeOutdated = waits && needsReplacement(keptVersion, job, group.Name);
  const away = [...replaced, ...moved, ...kept.filter((alloc) => lists.awaited.has(alloc))];
  const hasOutdated = willBeOutdated || outdated.hasChanges || replacesOldCopy(job, away, rollout);
  const canarying = inCanaryPhase(group, canaries, rollout, hasOutdated || earlier.isRegrouped === true);
  changes.desiredCanaries = canarying ? rollout.canaries : 0;
  const versionOf = (previous: Allocation): Job | undefined => {
    const isHalted = holdsBack(rollout, previous) && needsReplacement(previous.Job, job, group.Name);
    if (!(canarying || waits || isHalted) || isOfVersion(previous, job)) return undefined;
    const version = withoutRejected(previous, approved);
    // After a revert, the approved version would need an update in place, for which no evaluation is planned.
    return waits || !runsAlike(version, job, group.Name) ? version : undefined;
  };
  replace({ lists, replaced, moved, names, versionOf }, changes);
  const fillsUp = waits || (rollout.mayPlace && !canarying);
  const missing = fillsUp ? Math.max(group.Count - kept.length - replaced.size, 0) : 0;
  // Added allocations count against `max_parallel`: they try the new version before a working allocation is stopped.
  const limit = canarying || waits ? 0 : Math.max(rollout.replacements - missing - returning.length, 0);
  const due = dueForReplacement(outdated.destructive, (alloc) => alloc, {
    budget: () => budgetOf(job, group, lists, kept, earlier),
    most: limit,
    maxParallel: group.Update?.MaxParallel ?? 0,
  });
  const taken = due.length === 0 ? undefined : namesNotOutdated(kept, outdated.destructive);
  for (const previous of due) {
    // If the count has grown, an old allocation can outlast the promotion of the canary that has its name.
    const name = (taken?.has(previous.Name) ? undefined : names.inherited(previous)) ?? names.next();
    changes.placements.push({ name, previous, cause: "update" });
  }
  for (const alloc of updatedHandovers(group, succeeded, due))
    changes.stops.push({ alloc, reason: StopReason.migrating });
  changes.skipped = outdated.skipped.length;
  changes.waiting = outdated.destructive.length - due.length + (waits ? outdated.inPlace.length : 0);
  if (!waits) for (const each of outdated.inPlace) changes.inPlace.push(each);
  if (canarying && !waits)
    placeCanaries({ canaries, rollout, outdated: [...outdated.destructive, ...away], names }, changes);
  changes.missing = missing;
  changes.nextMissing = () => missingCopy(names.next(), earlier);
  const staying = new Set([...kept, ...canaries.own]);
  for (const alloc of due) staying.delete(alloc);
  for (const each of lists.later.filter(({ alloc }) => staying.has(alloc))) changes.later.push(each);
  stopSurplus(job, group, { lists, kept, staying, excess: withoutStopping(excess, lists), canaries, mayWait }, changes);
  countUpdates({ kept, replaced, moved, due, missing, lists }, changes);
  return changes;
}

/** The plan marks those as lost. After any other stop, a successor would not wait for `stop_on_client_after`. */
function withoutStopping(allocs: readonly Allocation[], lists: ClassifiedAllocations): Allocation[] {
  const stopping = new Set(lists.stopping);
  return allocs.filter((alloc) => !stopping.has(alloc));
}

function missingCopy(name: string, { stopped, keptVersion }: EarlierVersions): Placement {
  return { name, previous: stopped?.get(name) ?? null, cause: "missing", ...(keptVersion && { job: keptVersion }) };
}

/** The group with the number of copies that may stay. A lower count waits for the promotion of its release. */
function withSlots(
  job: Job,
  group: TaskGroup,
  { live, migrating, lost, rescheduled, failed, displaced, disconnecting, unknown }: ClassifiedAllocations,
  rollout: Rollout,
  { countBehindCanaries: Count = group.Count, keptVersion }: EarlierVersions,
): TaskGroup {
  if (Count === group.Count || keptVersion) return group;
  const copies = [live, migrating, lost, rescheduled, failed, displaced, disconnecting, unknown].flat();
  return rollout.canarying || replacesOldCopy(job, copies, rollout) ? { ...group, Count } : group;
}

interface Surplus {
  readonly lists: ClassifiedAllocations;
  readonly kept: readonly Allocation[];
  readonly staying: ReadonlySet<Allocation>;
  readonly excess: readonly Allocation[];
  readonly canaries: CanaryGroup;
  readonly mayWait: boolean;
}

/** A group whose copies have their own data cannot choose which to keep, so it needs stand-ins. */
function stopSurplus(job: Job, group: TaskGroup, surplus: Surplus, changes: GroupChanges): void {
  const { lists, kept, staying, excess, canaries, mayWait } = surplus;
  if (excess.length + canaries.finished.length === 0) return;
  if (mayWait && !areInterchangeable(job, group)) {
    const names = new Set(kept.map(({ Name }) => Name));
    // What a canary writes is lost, so it does not go on in place of a copy that has failed.
    const hasFailed = [...kept, ...lists.rescheduled].some(
      (one) => isOfVersion(one, job) && one.DeploymentStatus?.Healthy === false,
    );
    const candidates = [...excess.filter(({ Name }) => !names.has(Name)), ...(hasFailed ? [] : canaries.finished)];
    const copies = kept.filter((alloc) => staying.has(alloc));
    changes.standIns = chooseStandIns(candidates, copies, group.Count, lists.silent);
  }
  const standIns = new Set(changes.standIns);
  for (const alloc of [...excess, ...canaries.finished])
    if (needsStop(alloc) && !standIns.has(alloc)) changes.stops.push({ alloc, reason: StopReason.notNeeded });
}

function budgetOf(
  job: Job,
  group: TaskGroup,
  lists: ClassifiedAllocations,
  kept: readonly Allocation[],
  { approvedCount, unproven }: EarlierVersions,
): DisruptionBudget {
  const unreachable = new Set([...lists.disconnecting, ...lists.stopping]);
  const reachable = kept.filter((alloc) => !unreachable.has(alloc));
  return new DisruptionBudget(job, group.Name, reachable, { approvedCount, unproven });
}

/** The displaced copies that the group lacks. */
function displacedWithSlot(
  job: Job,
  lists: ClassifiedAllocations,
  present: readonly Allocation[],
  group: TaskGroup,
): Allocation[] {
  if (lists.displaced.length === 0) return [];
  const taken = new Set(present.map(({ Name }) => Name));
  const lacking = lists.displaced.filter(({ Name }) => !taken.has(Name));
  return byName(lacking, job).slice(0, Math.max(group.Count - present.length, 0));
}

function namesNotOutdated(kept: readonly Allocation[], outdated: readonly Allocation[]): Set<string> {
  const old = new Set(outdated);
  return new Set(kept.filter((alloc) => !old.has(alloc)).map(({ Name }) => Name));
}

/** Whether the group is in its canary phase, which lasts until promotion. */
function inCanaryPhase(group: TaskGroup, canaries: CanaryGroup, rollout: Rollout, hasOutdated: boolean): boolean {
  if (rollout.canaries === 0 || rollout.promoted || group.Count === 0) return false;
  return rollout.canarying || canaries.own.length > 0 || hasOutdated;
}

/** Whether a release begins while an older copy is away or gets a replacement. It needs a canary like any other. */
function replacesOldCopy(job: Job, leaving: readonly Allocation[], rollout: Rollout): boolean {
  if (rollout.canaries === 0 || rollout.deploymentID !== undefined || rollout.hasFailed) return false;
  return leaving.some((one) => needsReplacement(one.Job, job, one.TaskGroup));
}

/**
 * The allocation's version, unless its deployment has found it unhealthy and a version before it is approved. A Compose
 * service with storage keeps it, because an older image must not open data that a newer one has changed.
 */
function withoutRejected({ Job: own, TaskGroup: name, DeploymentStatus }: Allocation, approved: Job | undefined): Job {
  if (!approved || approved.Version >= own.Version || DeploymentStatus?.Healthy !== false) return own;
  const group = own.Meta?.[PROJECT_META] === undefined ? undefined : findGroup(own, name);
  return group && writtenPlaces(group).length > 0 ? own : approved;
}

/** Decides which allocations keep their slot and which are replaced, up to the group's count and by name index. */
function* keepAndReplace(
  job: Job,
  group: TaskGroup,
  lists: ClassifiedAllocations,
  { succeeded, mayWait }: { succeeded: readonly Allocation[]; mayWait: boolean },
  changes: GroupChanges,
): Generator<void, { kept: Allocation[]; excess: Allocation[]; replaced: Set<Allocation> }> {
  const disconnected = [...lists.disconnecting, ...lists.unknown];
  const present = [
    ...lists.live,
    ...lists.failed,
    ...lists.done,
    ...lists.interrupted,
    ...lists.migrating,
    ...lists.stopping,
  ];
  const unavailable = [...lists.rescheduled, ...lists.lost, ...disconnected];
  const newest = newestByName(unavailable.length === 0 ? [] : [...present, ...lists.rescheduled]);
  // A reconnected allocation can outlive its replacement. If it disconnects again, it needs a new one.
  const isReplaced = (alloc: Allocation): boolean =>
    Boolean(alloc.NextAllocation) && (newest.get(alloc.Name) ?? 0) >= alloc.CreateIndex;
  const awaited = disconnected.filter((alloc) => lists.awaited.has(alloc) && !isReplaced(alloc));
  const isDown = stopsFirst(job, group, lists.silent);
  // A copy that moves with `start_first` serves as long as its old allocation does.
  const isCopyDown = (alloc: Allocation): boolean =>
    isDown(alloc) && succeeded.every((old) => !succeeds(alloc, old) || isDown(old));
  const isOutdated = outdatedCopies(job, group);
  // A stand-in has its own data, so it does not take the slot of a lower index that fails or is lost.
  const canStandIn = !areInterchangeable(job, group) && mayWait;
  const beyond = new Set(canStandIn ? present.filter((alloc) => !hasSlot(alloc, group)) : []);
  const rivals = [...present.filter((alloc) => !beyond.has(alloc)), ...awaited];
  const { kept, excess } = splitByCount(job, rivals, group.Count, isCopyDown, isOutdated);
  for (const alloc of byName([...beyond], job)) excess.push(alloc);
  yield;
  const vacant = unavailable.filter((alloc) => !isReplaced(alloc) && !lists.awaited.has(alloc));
  const replaced = new Set(byName(vacant, job).slice(0, Math.max(group.Count - kept.length, 0)));
  for (const alloc of lists.rescheduled.filter((each) => !replaced.has(each)))
    if (needsStop(alloc)) changes.stops.push({ alloc, reason: StopReason.notNeeded });
  const wanted = new Set([...kept, ...replaced].map(({ Name }) => Name));
  for (const alloc of succeeded)
    if (isReleased(alloc, group, wanted)) changes.stops.push({ alloc, reason: StopReason.migrating });
  for (const alloc of disconnected) {
    if (excess.includes(alloc)) continue;
    if (!wanted.has(alloc.Name)) changes.stops.push({ alloc, reason: StopReason.notNeeded });
    else if (alloc.ClientStatus !== AllocClientStatus.unknown) changes.disconnects.push(alloc);
  }
  yield;
  return { kept, excess, replaced };
}

function stopLost(allocs: readonly Allocation[], changes: GroupChanges): void {
  for (const alloc of allocs)
    if (alloc.ClientStatus !== AllocClientStatus.lost)
      changes.stops.push({ alloc, reason: StopReason.lost, clientStatus: AllocClientStatus.lost });
}

interface Replacements {
  readonly lists: ClassifiedAllocations;
  readonly replaced: ReadonlySet<Allocation>;
  readonly moved: readonly Allocation[];
  readonly names: CopyNames;
  /** The earlier version that a replacement gets while the newest is unpromoted, waits, is paused or has failed. */
  readonly versionOf: (previous: Allocation) => Job | undefined;
}

function replace({ lists, replaced, moved, names, versionOf }: Replacements, changes: GroupChanges): void {
  const lost = new Set([...lists.lost, ...lists.displaced]);
  const rescheduled = new Set(lists.rescheduled);
  const version = (previous: Allocation): { job?: Job } => {
    const earlier = versionOf(previous);
    return earlier ? { job: earlier } : {};
  };
  for (const previous of replaced) {
    // A replacement takes its predecessor's name, unless that is taken.
    const mayInherit = versionOf(previous) !== undefined || names.inherited(previous) !== undefined;
    const name = mayInherit && names.take(previous) ? previous.Name : names.next();
    const cause = lost.has(previous) ? "lost" : rescheduled.has(previous) ? "reschedule" : "disconnect";
    changes.placements.push({ name, previous, cause, ...version(previous) });
  }
  for (const previous of moved) {
    // A move keeps the name, so a copy that needs another moves in its own version and is updated afterwards.
    const kept = names.inherited(previous) === undefined ? { job: previous.Job } : version(previous);
    changes.placements.push({ name: previous.Name, previous, cause: "migrate", ...kept });
  }
}

/** Canaries take the names of the allocations that they will replace; any further canaries get new names. */
function placeCanaries(
  {
    canaries,
    rollout,
    outdated,
    names,
  }: {
    canaries: CanaryGroup;
    rollout: Rollout;
    outdated: readonly Allocation[];
    names: CopyNames;
  },
  changes: GroupChanges,
): void {
  for (const { alloc, cause } of canaries.replaced)
    changes.placements.push({ name: alloc.Name, previous: alloc, cause, canary: true });
  if (!rollout.mayPlace) return;
  const taken = new Set(canaries.own.map(({ Name }) => Name));
  const free = outdated.flatMap((alloc) => (taken.has(alloc.Name) ? [] : (names.inherited(alloc) ?? [])));
  free.reverse();
  const missing = Math.max(rollout.canaries - canaries.own.length, 0);
  for (let i = 0; i < missing && i <= PLACEMENTS_PER_BATCH; i++) {
    let name = free.pop();
    while (name === undefined || taken.has(name)) name = names.next();
    taken.add(name);
    changes.placements.push({ name, previous: null, cause: "canary", canary: true });
  }
  changes.updates.Canary = missing;
}

interface Outcome {
  readonly kept: readonly Allocation[];
  readonly replaced: ReadonlySet<Allocation>;
  readonly moved: readonly Allocation[];
  readonly due: readonly Allocation[];
  readonly missing: number;
  readonly lists: ClassifiedAllocations;
}

function countUpdates({ kept, replaced, moved, due, missing, lists }: Outcome, changes: GroupChanges): void {
  const { updates } = changes;
  updates.Stop = changes.stops.length;
  updates.Place = missing + replaced.size;
  updates.Migrate = moved.length;
  updates.InPlaceUpdate = changes.inPlace.length;
  updates.DestructiveUpdate = due.length;
  updates.Disconnect = changes.disconnects.length;
  updates.Reconnect = changes.reconnects.length;
  updates.RescheduleNow = lists.rescheduled.filter((alloc) => replaced.has(alloc)).length;
  updates.RescheduleLater = changes.later.length;
  updates.Ignore = kept.length - moved.length - changes.inPlace.length - due.length;
}
