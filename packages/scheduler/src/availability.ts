import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  findGroup,
  hasDependencies,
  isCanary,
  isUnresponsiveNode,
  type Job,
  JobType,
  keepsFiles,
  PresentHealth,
  reportedHealth,
  RollingRestartStatus,
  type TaskGroup,
  terminalStatus,
} from "@steppe/structs";

import { splitByCount } from "./reconciliation/names.js";
import { presentGroup } from "./reconciliation/renamed-copies.js";

/** `unknown` may or may not serve. It counts as unavailable, but is not free to be disrupted as `down` is. */
export type Availability = "serving" | "unknown" | "down";

/**
 * Whether an allocation serves now. One that was created at `trialIndex` or later must also have been healthy for
 * `min_healthy_time`. That time delays the next step of what has started it, and not a later version of the job.
 */
export function availability(alloc: Allocation, trialIndex = alloc.Job.JobModifyIndex): Availability {
  if (terminalStatus(alloc) || alloc.ClientStatus === AllocClientStatus.pending) return "down";
  if (alloc.ClientStatus !== AllocClientStatus.running) return "unknown";
  const health = healthOf(alloc);
  if (health === PresentHealth.unhealthy) return "down";
  if (health === PresentHealth.unknown || isRestarting(alloc)) return "unknown";
  return health === PresentHealth.healthy || alloc.CreateIndex < trialIndex ? "serving" : "unknown";
}

/**
 * Whether a running allocation's node is silent or down. Its row says that it serves until the node is down and the
 * job has been evaluated, which can wait behind many other evaluations.
 */
function isSilent(view: Pick<ReadView, "get">, { ClientStatus, NodeID }: Allocation): boolean {
  if (ClientStatus !== AllocClientStatus.running) return false;
  const node = view.get("nodes", NodeID);
  return !node || isUnresponsiveNode(node);
}

/** Whether something may be started or stopped on the grounds that this allocation serves. */
export const isKnownToServe = (view: Pick<ReadView, "get">, alloc: Allocation, trialIndex?: number): boolean =>
  availability(alloc, trialIndex) === "serving" && !isSilent(view, alloc);

/** Whether stopping this allocation may take away a copy that serves. */
export const mayServe = (view: Pick<ReadView, "get">, alloc: Allocation): boolean =>
  availability(alloc) !== "down" && !isSilent(view, alloc);

/** The copies for a `DisruptionBudget` outside an evaluation. */
export const withoutSilentCopies = (view: Pick<ReadView, "get">, allocs: readonly Allocation[]): Allocation[] =>
  allocs.filter((alloc) => !isSilent(view, alloc));

/** Whether a rolling restart has been granted, and the allocation has not become healthy since. */
export function isRestarting({ TaskStates, DesiredTransition }: Allocation): boolean {
  return Object.values(TaskStates ?? {}).some(({ RollingRestart: restart }) => {
    if (!restart || restart.Status === RollingRestartStatus.done) return false;
    const isGranted = restart.Request <= (DesiredTransition?.RestartGranted ?? 0);
    return isGranted || restart.Status !== RollingRestartStatus.waiting;
  });
}

/** An allocation that is going to get a verdict is not healthy before that. */
function healthOf(alloc: Allocation): string {
  const reported = reportedHealth(alloc);
  if (reported !== undefined) return reported;
  const { Migrate } = findGroup(alloc.Job, alloc.TaskGroup) ?? {};
  const getsVerdict = alloc.DeploymentID || (Migrate && Migrate.HealthCheck !== "manual");
  return getsVerdict ? PresentHealth.starting : PresentHealth.healthy;
}

/** Whether the group is a service whose copies have neither a disk nor a volume of their own. */
export const areInterchangeable = (job: Job, group: TaskGroup): boolean =>
  job.Type === JobType.service &&
  !keepsFiles(job, group) &&
  !Object.values(group.Volumes ?? {}).some(({ Sticky, PerAlloc }) => Sticky || PerAlloc);

/**
 * Returns a function that says which copies a lower count stops first: those of a service that are down, or whose node
 * does not respond. A group whose copies are not interchangeable keeps its lowest indexes.
 */
export function stopsFirst(
  job: Job,
  group: TaskGroup | undefined,
  silent?: ReadonlySet<Allocation>,
): (alloc: Allocation) => boolean {
  if (!group || !areInterchangeable(job, group)) return () => false;
  const isAway = (alloc: Allocation): boolean =>
    alloc.ClientStatus === AllocClientStatus.unknown || silent?.has(alloc) === true;
  return (alloc) => availability(alloc) === "down" || isAway(alloc);
}

/** What decides how many copies a group should have, besides its allocations. */
interface WantedCopies {
  /** What the state has recorded for a service. Without a record, its copies have to tell. */
  readonly approvedCount?: number | undefined;
  /** How many nodes lack their copy of a system job, because it has failed or the node was away. */
  readonly lacking?: number;
  /** Copies that count as down whatever they report now: see unproven-copies.ts. */
  readonly unproven?: ReadonlySet<Allocation> | undefined;
}

/** The copies that count together. */
interface Pool {
  readonly wanted: number;
  /** The IDs of the allocations. */
  readonly serving: Set<string>;
}

/**
 * Counts the unavailable copies of one group, for everything that disrupts: deployments, drains, rebalances and rolling
 * restarts. A copy that is missing, or marked to move, is unavailable. A service's canaries make up for no other copy.
 */
export class DisruptionBudget {
  readonly #job: Job;
  readonly #copies: Pool;
  readonly #canaries: Pool;
  readonly #stopsFirst: (alloc: Allocation) => boolean;
  readonly #unproven: ReadonlySet<Allocation> | undefined;

  /** `allocs` may include other groups, and those that have ended. */
  constructor(job: Job, groupName: string, allocs: readonly Allocation[], wanted: WantedCopies) {
    this.#job = job;
    this.#unproven = wanted.unproven;
    this.#stopsFirst = stopsFirst(job, findGroup(job, groupName));
    const live = allocs.filter((alloc) => presentGroup(alloc) === groupName && !terminalStatus(alloc));
    const canaries = live.filter((alloc) => this.#isApart(alloc));
    const copies = live.filter((alloc) => !this.#isApart(alloc));
    this.#canaries = this.#poolOf(canaries, new Set(canaries.map(({ Name }) => Name)).size);
    if (job.Type === JobType.service) {
      // Without a record only the copies tell the count, and the caller leaves out those on silent nodes.
      const fallback = copies.length === 0 ? findGroup(job, groupName)?.Count : undefined;
      const placed = countInEffect(job, copies, wanted.approvedCount ?? fallback);
      this.#copies = this.#poolOf(copies, Math.min(placed, countLimit(job, groupName, copies, wanted.approvedCount)));
    } else {
      // A system job goes on without the nodes that are away or being emptied.
      const present = copies.filter((alloc) => alloc.ClientStatus !== AllocClientStatus.unknown && !isMoving(alloc));
      this.#copies = this.#poolOf(present, present.length + (wanted.lacking ?? 0));
    }
  }

  get unavailable(): number {
    return this.#copies.wanted - this.#copies.serving.size;
  }

  isServing(alloc: Allocation): boolean {
    return this.#availabilityOf(alloc) === "serving";
  }

  isDown(alloc: Allocation): boolean {
    return this.#availabilityOf(alloc) === "down";
  }

  /** Whether the allocation may serve, while no other copy is known to, except canaries. */
  isLastToServe(alloc: Allocation): boolean {
    const { serving } = this.#copies;
    return !this.isDown(alloc) && serving.size === Number(serving.has(alloc.ID));
  }

  /** Counts the allocation as disrupted, unless `maxParallel` copies are unavailable already. */
  take(alloc: Allocation, maxParallel: number): boolean {
    const own = this.#isApart(alloc) ? this.#canaries : this.#copies;
    const hasRoom = [own, this.#copies].every(({ wanted, serving }) => wanted - serving.size < maxParallel);
    // What serves nothing loses nothing, and may need the change to recover.
    if (!hasRoom && !this.isDown(alloc)) return false;
    own.serving.delete(alloc.ID);
    return true;
  }

  #availabilityOf(alloc: Allocation): Availability {
    return this.#unproven?.has(alloc) ? "down" : availability(alloc, this.#job.JobModifyIndex);
  }

  /** The canary of a system job takes the place of an old copy. */
  #isApart(alloc: Allocation): boolean {
    return this.#job.Type === JobType.service && isCanary(alloc);
  }

  /** Copies beyond the count are about to be stopped, so they make up for no other. */
  #poolOf(allocs: readonly Allocation[], wanted: number): Pool {
    const staying = allocs.filter((alloc) => !isMoving(alloc));
    const kept =
      staying.length > wanted ? splitByCount(this.#job, staying, Math.max(wanted, 0), this.#stopsFirst).kept : staying;
    return {
      wanted,
      serving: new Set(kept.filter((alloc) => this.isServing(alloc)).map(({ ID }) => ID)),
    };
  }
}

const countOf = ({ Job, TaskGroup }: Allocation): number => findGroup(Job, TaskGroup)?.Count ?? 0;

const highestCount = (copies: readonly Allocation[]): number =>
  copies.reduce((most, alloc) => Math.max(most, countOf(alloc)), 0);

/** The count that a service has so far. A higher one that waits, such as behind canaries, has lost nothing. */
function countInEffect(job: Job, copies: readonly Allocation[], approvedCount: number | undefined): number {
  if (approvedCount === undefined) return Math.max(highestCount(copies), new Set(copies.map(({ Name }) => Name)).size);
  return Math.max(approvedCount, highestCount(copies.filter((alloc) => alloc.Job.Version === job.Version)));
}

/** The group's count, or more while old copies stay behind the canaries of a release with a lower count. */
function countLimit(job: Job, groupName: string, copies: readonly Allocation[], approvedCount = 0): number {
  // The lower count has taken effect if the release has waited for its dependencies.
  const present = hasDependencies(job) ? new Set(copies.map(({ Name }) => Name)).size : Infinity;
  return Math.max(findGroup(job, groupName)?.Count ?? Infinity, Math.min(approvedCount, present));
}

const isMoving = (alloc: Allocation): boolean => alloc.DesiredTransition?.Migrate === true;

/** Chooses up to `most` outdated copies for a deployment to replace now: first those that are down. */
export function dueForReplacement<T>(
  outdated: readonly T[],
  allocationOf: (item: T) => Allocation,
  { budget, most, maxParallel }: { budget: () => DisruptionBudget; most: number; maxParallel: number },
): T[] {
  if (most === Infinity || most <= 0 || outdated.length === 0) return outdated.slice(0, Math.max(most, 0));
  const counted = budget();
  const due = outdated.filter((item) => counted.isDown(allocationOf(item))).slice(0, most);
  for (const item of outdated) {
    const alloc = allocationOf(item);
    // A copy that counts as unavailable does not hold up its own replacement.
    const limit = maxParallel + (counted.isServing(alloc) ? 0 : 1);
    if (due.length < most && !counted.isDown(alloc) && counted.take(alloc, limit)) due.push(item);
  }
  return due;
}
