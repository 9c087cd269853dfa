import { NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey } from "@steppe/state";
import { type Allocation, isUnresponsiveNode, type Job, nodeReady } from "@steppe/structs";

import { EPOCH_MS } from "../../process.js";
import { firstName, hasDistinctHosts, isSameName, versionOf } from "../model/job-file.js";
import type { Application } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import { AMPLE_MEMORY_MB } from "../nodes/node-row.js";
import type { Nodes } from "../nodes/nodes.js";
import type { Story } from "../story/story.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";
import { durationMs, groupOf } from "./entry.js";

type Cause = "a deployment" | "a drain or a rebalance" | "a rolling restart";

/** When a copy was last up and last down, by what it really did or by what its node had reported. */
interface Health {
  upMs: number;
  downMs: number;
  /** The application that a granted restart is about to end. */
  doomed?: Application | undefined;
}

/**
 * Checks that a group never loses more copies than its job allows. It shares no code with the product's count, and
 * gives the leader the benefit of every doubt: a copy is missing only if it does not serve and the leader knew that.
 */
export class DisruptionPromises {
  /** The allocations that an operator has stopped by hand. */
  readonly stoppedByHand = new Set<string>();
  readonly #state: CommittedState;
  readonly #nodes: Nodes;
  readonly #story: Story;
  readonly #health = new Map<string, Health>();
  /** When the servers have told each allocation to stop, or have forgotten it. */
  readonly #dismissedMs = new Map<string, number>();
  /** When each node's drain was last past its deadline, and each job's count last raised. */
  readonly #overdueMs = new Map<string, number>();
  readonly #grownMs = new Map<string, number>();
  /** When each node was last known not to respond. No traffic reaches its copies then. */
  readonly #silentMs = new Map<string, number>();

  constructor(state: CommittedState, nodes: Nodes, story: Story) {
    this.#state = state;
    this.#nodes = nodes;
    this.#story = story;
  }

  /** Call this before and after every change of the state, and before an application stops serving. */
  sample(): void {
    const { view, nowMs } = this.#state;
    const running = new Map(this.#nodes.running.map((application) => [application.allocationId, application]));
    for (const alloc of view.scan("allocations")) {
      if (!isLive(alloc)) continue;
      const health = this.#healthOf(alloc);
      const application = running.get(alloc.ID);
      const isServing = application?.isServing === true;
      const restart = alloc.TaskStates?.["app"]?.RollingRestart;
      const granted = alloc.DesiredTransition?.RestartGranted ?? 0;
      const isDone = restart?.Status === "done" && restart.Request >= granted;
      // A newer value has reached the node before the grant, so the copy waits for another grant.
      const isSuperseded = restart?.Status === "waiting" && restart.Request > granted;
      if (isDone || isSuperseded || (isServing && application !== health.doomed)) health.doomed = undefined;
      const checks = view.byIndex("serviceRegistrations", "byAlloc", alloc.ID).flatMap(({ Checks }) => Checks ?? []);
      const isReachable = view.get("nodes", alloc.NodeID)?.Status === "ready";
      const seemsUp = alloc.ClientStatus === "running" && checks.every(({ Status }) => Status !== "critical");
      if (isServing || (seemsUp && isReachable)) health.upMs = nowMs;
      // A machine that shuts down withdraws its services before it stops them.
      const isWithdrawn = this.#nodes.machineOf(alloc.NodeID)?.shutdownMs !== undefined;
      if (!isServing || !seemsUp || isWithdrawn || ["restarting", "failed"].includes(restart?.Status ?? ""))
        health.downMs = nowMs;
    }
    for (const node of view.scan("nodes")) if (isUnresponsiveNode(node)) this.#silentMs.set(node.ID, nowMs);
    for (const { ID, DrainStrategy: drain } of view.scan("nodes"))
      if (
        drain &&
        (drain.Deadline < 0 || (drain.Deadline > 0 && Date.parse(drain.ForceDeadline) <= EPOCH_MS + nowMs + 50))
      )
        this.#overdueMs.set(ID, nowMs);
  }

  onRestore(): void {
    this.#health.clear();
    for (const { allocationId } of this.#nodes.running) {
      const alloc = this.#state.view.get("allocations", allocationId);
      if (!alloc || !isLive(alloc)) this.#dismissedMs.set(allocationId, -Infinity);
    }
  }

  onCommit(changes: readonly Change[]): void {
    const disrupted: [Allocation, Cause][] = [];
    for (const change of changes) {
      if (
        change.table === "jobs" &&
        change.after?.TaskGroups.some(({ Name, Count }) => Count > countOf(change.before, Name))
      )
        this.#grownMs.set(change.key, this.#state.nowMs);
      if (change.table !== "allocations") continue;
      const { key, before, after } = change;
      if ((!after || !isLive(after)) && !this.#dismissedMs.has(key)) this.#dismissedMs.set(key, this.#state.nowMs);
      const cause = before && after && isLive(before) ? this.#causeOf(before, after) : undefined;
      if (!after || !cause) continue;
      const health = this.#healthOf(after);
      if (!this.#state.isRecent(health.downMs) && !after.DeploymentStatus?.Canary) disrupted.push([after, cause]);
      if (cause === "a rolling restart")
        health.doomed = this.#nodes.running.find(({ allocationId }) => allocationId === key);
    }
    for (const [alloc, cause] of disrupted) this.#checkBudget(alloc, cause);
    const stopped = changes.flatMap((change) =>
      change.table === "allocations" && change.before && isLive(change.before) && change.after && !isLive(change.after)
        ? change.after
        : [],
    );
    const others = new Set(stopped.filter((alloc) => !isSurplus(alloc)).map(({ ID }) => ID));
    for (const alloc of stopped)
      if (isSurplus(alloc) && !alloc.DeploymentStatus?.Canary) this.#checkScaleDown(alloc, others);
  }

  /** A node agent stops an application that serves only if the servers have told it to, or at a shutdown. */
  onTerminate(application: Application, machine: Machine): void {
    const { allocationId, name, jobID } = application;
    if (!application.isServing || machine.shutdownMs !== undefined) return;
    const runner = this.#nodes.agentOn(machine)?.allocations.get(allocationId);
    if (runner?.tasks.get("app")?.state.RollingRestart?.Status === "restarting") return;
    const alloc = this.#state.view.get("allocations", allocationId);
    if (runner?.evicted || !alloc) return;
    const waitedMs = this.#state.nowMs - (this.#dismissedMs.get(allocationId) ?? Infinity);
    if (waitedMs >= durationMs(groupOf(alloc)?.ShutdownDelay)) return;
    const how = waitedMs < 0 ? "by itself" : "before its shutdown_delay";
    this.#story.broken("a copy stops only when it may", `${machine.name} has stopped ${name} ${how}`, jobID);
  }

  isDrainOverdue(nodeID: string): boolean {
    return this.#state.isRecent(this.#overdueMs.get(nodeID));
  }

  #causeOf(before: Allocation, after: Allocation): Cause | undefined {
    if (after.DesiredDescription?.includes("is being updated")) return "a deployment";
    if ((after.DesiredTransition?.RestartGranted ?? 0) > (before.DesiredTransition?.RestartGranted ?? 0))
      return "a rolling restart";
    const isForced = this.stoppedByHand.has(after.ID) || this.isDrainOverdue(after.NodeID);
    const isMoved = isLeaving(after) && !isLeaving(before) && after.Job.Type === "service";
    return isMoved && !isForced ? "a drain or a rebalance" : undefined;
  }

  /** A lower count must not stop a copy that serves while it keeps one that does not. */
  #checkScaleDown(stopped: Allocation, stoppedOtherwise: ReadonlySet<string>): void {
    const state = this.#state;
    const key = jobKey(stopped.Namespace, stopped.JobID);
    const job = state.view.get("jobs", key);
    const count = countOf(job, stopped.TaskGroup);
    if (job?.Type !== "service" || job.Stop || job.CreateIndex !== stopped.Job.CreateIndex) return;
    if (state.isRecent(this.#silentMs.get(stopped.NodeID))) return;
    if (count >= countOf(stopped.Job, stopped.TaskGroup) || state.isRecent(this.#healthOf(stopped).downMs)) return;
    const kept = state.view
      .byIndex("allocations", "byJob", key)
      .filter((one) => isSameName(one.TaskGroup, stopped.TaskGroup) && (isLive(one) || stoppedOtherwise.has(one.ID)));
    const isAlike = (one: Allocation): boolean =>
      !isSameName(one.Name, stopped.Name) &&
      versionOf(one.Job, one.TaskGroup).release === versionOf(stopped.Job, one.TaskGroup).release;
    const higher = kept.find((one) => isLive(one) && indexOf(one) > indexOf(stopped));
    if (higher && kept.every(isAlike) && !stopped.DesiredTransition?.Migrate && !state.hasRecentServerFault) {
      const text = `${describe(stopped)} is stopped, and ${describe(higher)} is kept`;
      this.#story.broken("scaling down stops the highest indexes", text, job.ID);
    }
    // A group with a sticky disk keeps its lowest indexes, and another copy only while they do not need its room.
    const isAmple = this.#nodes.machineOf(stopped.NodeID)?.settings.memoryMB === AMPLE_MEMORY_MB;
    const mayLackRoom = !isAmple || hasDistinctHosts(job, groupOf(stopped)) || stopped.DesiredTransition?.Migrate;
    if (groupOf(stopped)?.EphemeralDisk.Sticky && mayLackRoom) return;
    const up = kept.filter((one) => state.isRecent(this.#healthOf(one).upMs));
    if (up.length >= count) return;
    const text = `${describe(stopped)} is stopped, which leaves ${up.length} of ${count} serving`;
    this.#story.broken("scaling down keeps the copies that serve", text, job.ID);
  }

  #checkBudget(alloc: Allocation, cause: Cause): void {
    const { view } = this.#state;
    const key = jobKey(alloc.Namespace, alloc.JobID);
    const job = view.get("jobs", key);
    const group = job?.TaskGroups.find(({ Name }) => isSameName(Name, alloc.TaskGroup));
    if (!job || !group || job.Stop || job.CreateIndex !== alloc.Job.CreateIndex) return;
    if (this.#state.isRecent(this.#grownMs.get(key))) return;
    // A copy on a silent node is unavailable already.
    if (this.#state.isRecent(this.#silentMs.get(alloc.NodeID))) return;
    const limit = (cause === "a drain or a rebalance" ? group.Migrate : group.Update)?.MaxParallel;
    if (!limit) return;
    const copies = view
      .byIndex("allocations", "byJob", key)
      .filter((one) => isSameName(one.TaskGroup, group.Name) && isLive(one) && !isLeaving(one));
    const isUp = (one: Allocation): boolean => {
      const { upMs, doomed } = this.#healthOf(one);
      return !doomed && this.#state.isRecent(upMs);
    };
    const isSystem = job.Type === "system";
    const up = copies.filter((one) => isUp(one) && (isSystem || !one.DeploymentStatus?.Canary));
    // With `start_first` the copy stays up, so those that a deployment has taken down meanwhile are not the move's.
    const isReplaced = up.some(
      ({ Name, CreateIndex }) => isSameName(Name, alloc.Name) && CreateIndex > alloc.CreateIndex,
    );
    if (cause === "a drain or a rebalance" && group.Migrate?.StartFirst === true && isReplaced) return;
    const upCount = isSystem ? new Set(up.map(({ NodeID }) => NodeID)).size : countCopies(up, copies, group.Count);
    const isNew = (one: Allocation): boolean =>
      !one.PreviousAllocation && this.#state.isRecent(one.CreateTime / NS_PER_MS - EPOCH_MS);
    // A system job goes on without the nodes that are away or closed, or that have reported a failed engine.
    const isOpen = ({ NodeID }: Allocation): boolean => {
      const node = view.get("nodes", NodeID);
      return node !== undefined && nodeReady(node) && node.Drivers?.["raw_exec"]?.Healthy !== false;
    };
    const expected = copies.filter(
      (one) => isUp(one) || (!isNew(one) && isOpen(one) && one.ClientStatus !== "unknown"),
    );
    // Copies that wait behind canaries or a failed deployment were never there.
    const rolledOut = Math.max(
      ...[alloc, ...copies].map((one) => (one.DeploymentStatus?.Canary ? 0 : countOf(one.Job, group.Name))),
      // An older version fills the count of one that waits for its dependencies.
      job.DependsOn?.length
        ? new Set([alloc, ...copies].filter((one) => !one.DeploymentStatus?.Canary).map(({ Name }) => firstName(Name)))
            .size
        : 0,
    );
    const wanted = isSystem ? new Set(expected.map((one) => one.NodeID)).size : Math.min(group.Count, rolledOut);
    if (wanted - upCount <= limit) return;
    const text = `${cause} takes ${describe(alloc)} down, which leaves ${upCount} of ${wanted}, with max_parallel = ${limit}`;
    this.#story.broken("a group keeps its copies", text, job.ID);
  }

  /** An allocation that is seen for the first time may just have been in either state. */
  #healthOf({ ID, ClientStatus }: Allocation): Health {
    const { nowMs } = this.#state;
    const health = this.#health.get(ID) ?? { upMs: ClientStatus === "running" ? nowMs : -Infinity, downMs: nowMs };
    this.#health.set(ID, health);
    return health;
  }
}

/**
 * Allocations of one name are one copy, because all but one are about to stop. The exception is an old allocation
 * beside the promoted canary of its name: it stays as long as a raised count has a place for it.
 */
function countCopies(up: readonly Allocation[], live: readonly Allocation[], count: number): number {
  const countNames = (allocs: readonly Allocation[]): number => new Set(allocs.map(({ Name }) => firstName(Name))).size;
  const besideCanary = up.filter(
    (old) =>
      !old.NextAllocation && up.some(({ Name, Job }) => isSameName(Name, old.Name) && Job.Version > old.Job.Version),
  );
  const freePlaces = Math.max(count - countNames(live), 0);
  return countNames(up) + Math.min(besideCanary.length, freePlaces);
}

const indexOf = ({ Name }: Allocation): number => Number(/\[(\d+)\]$/.exec(Name)?.[1]);

const isSurplus = ({ DesiredDescription }: Allocation): boolean =>
  DesiredDescription?.includes("not needed due to job update") === true;

const isLeaving = ({ DesiredTransition: marks }: Allocation): boolean => marks?.Migrate === true && !marks.StartFirst;

const countOf = (job: Job | undefined, group: string): number =>
  job?.TaskGroups.find(({ Name }) => isSameName(Name, group))?.Count ?? 0;
