import { type Change, jobKey } from "@steppe/state";
import type { Allocation, Job } from "@steppe/structs";

import type { Story } from "../story/story.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";

/** Checks what the servers start: queues, overlaps, dependencies, repeated work, and where a move leads. */
export class PlacementPromises {
  /** Whether an operator has asked for a periodic launch, which may overlap. A paused server can serve that late. */
  hasForcedLaunch = false;
  #forcedLaunchMs: number | undefined;
  readonly #state: CommittedState;
  readonly #story: Story;
  /** When the servers learned that a batch allocation had completed. */
  readonly #completedMs = new Map<string, number>();
  /** The releases that may start, because their dependencies were complete at some time since their registration. */
  readonly #cleared = new Set<string>();

  constructor(state: CommittedState, story: Story) {
    this.#state = state;
    this.#story = story;
  }

  onRestore(): void {
    this.#completedMs.clear();
    this.#clearReleases();
  }

  onCommit(changes: readonly Change[]): void {
    this.#clearReleases();
    for (const change of changes) {
      if (change.table === "jobs" && change.after && !change.before) this.#checkOverlap(change.after, changes);
      if (change.table !== "allocations" || !change.after) continue;
      const { before, after } = change;
      if (after.ClientStatus === "complete" && before?.ClientStatus !== "complete")
        this.#completedMs.set(after.ID, this.#state.nowMs);
      if (before?.ClientStatus === "lost" && after.ClientStatus === "unknown") this.#checkReturn(after);
      if (before) continue;
      this.#checkQueue(after);
      this.#checkDependencies(after);
      this.#checkRepetition(after);
      this.#checkMove(after);
    }
  }

  #allocationsOf({ Namespace, ID }: Job): Allocation[] {
    return this.#state.view.byIndex("allocations", "byJob", jobKey(Namespace, ID));
  }

  #childrenOf({ Namespace, ParentID }: Job): Job[] {
    return ParentID === "" ? [] : this.#state.view.byIndex("jobs", "byParent", jobKey(Namespace, ParentID));
  }

  /** A child's metadata has the limit, so that it is known after its parent was purged. */
  #checkQueue({ Job: job }: Allocation): void {
    const limit = Number(job.Meta?.["limit"] ?? Infinity);
    const running = this.#childrenOf(job).filter(
      (child) => !child.Stop && this.#allocationsOf(child).some((alloc) => isLive(alloc)),
    );
    if (running.length <= limit) return;
    const text = `${running.length} children of ${job.ParentID} run, with max_running = ${limit}`;
    this.#story.broken("a queue keeps its limit", text, job.ID);
  }

  #checkOverlap(child: Job, changes: readonly Change[]): void {
    const parent = this.#state.view.get("jobs", jobKey(child.Namespace, child.ParentID));
    if (!parent?.Periodic?.ProhibitOverlap) return;
    const isScheduled = changes.some(({ table }) => table === "periodicLaunches");
    if (this.hasForcedLaunch && !isScheduled) this.#forcedLaunchMs = this.#state.nowMs;
    // The leader may have decided on a scheduled launch just before the forced one.
    if (this.#state.isRecent(this.#forcedLaunchMs)) return;
    const other = this.#childrenOf(child).find((one) => !one.Stop && this.#allocationsOf(one).some(isLive));
    if (other) this.#story.broken("launches do not overlap", `${child.ID} begins while ${other.ID} runs`, child.ID);
  }

  #clearReleases(): void {
    const { view } = this.#state;
    for (const job of view.scan("jobs")) {
      const [dependency] = job.DependsOn ?? [];
      const awaited = dependency && view.get("jobs", jobKey(job.Namespace, dependency.Job));
      if (!awaited) continue;
      // A stopped job keeps what it has completed.
      const isDone = ({ ClientStatus, DesiredStatus, Job }: Allocation): boolean =>
        ClientStatus === "complete" && DesiredStatus === "run" && releaseOf(Job) === releaseOf(awaited);
      if (this.#allocationsOf(awaited).some(isDone)) this.#cleared.add(releaseOf(job));
    }
  }

  #checkDependencies(alloc: Allocation): void {
    const [dependency] = alloc.Job.DependsOn ?? [];
    if (!dependency || this.#cleared.has(releaseOf(alloc.Job))) return;
    const text = `${describe(alloc)} is placed with ${releaseOf(alloc.Job)}, although ${dependency.Job} is not complete`;
    this.#story.broken("nothing starts before its dependencies", text, alloc.JobID);
  }

  /** A returning node may keep a lost allocation only while nothing else has done its work. */
  #checkReturn(alloc: Allocation): void {
    if (alloc.Job.Type !== "batch") return;
    const done = this.#allocationsOf(alloc.Job).find(
      (other) =>
        other.Name === alloc.Name &&
        other.CreateIndex > alloc.CreateIndex &&
        this.#completedMs.has(other.ID) &&
        !this.#state.isRecent(this.#completedMs.get(other.ID)),
    );
    if (done) this.#story.broken("work runs once", `${describe(alloc)} continues after ${describe(done)}`, alloc.JobID);
  }

  #checkRepetition(alloc: Allocation): void {
    if (alloc.Job.Type !== "batch") return;
    const done = this.#allocationsOf(alloc.Job).find(
      (other) =>
        other.Name === alloc.Name &&
        other.Job.JobModifyIndex === alloc.Job.JobModifyIndex &&
        other.ClientStatus === "complete" &&
        other.DesiredStatus === "run" &&
        this.#completedMs.has(other.ID) &&
        !this.#state.isRecent(this.#completedMs.get(other.ID)),
    );
    if (done) this.#story.broken("work runs once", `${describe(alloc)} repeats ${describe(done)}`, alloc.JobID);
  }

  /** A rebalance or a drain with `start_first` exists to get the allocation off its node. */
  #checkMove(alloc: Allocation): void {
    const leaving = this.#allocationsOf(alloc.Job).find(
      (other) =>
        other.Name === alloc.Name &&
        other.NodeID === alloc.NodeID &&
        other.DesiredTransition?.Migrate === true &&
        (alloc.PreviousAllocation ?? other.ID) === other.ID &&
        (isLive(other) || other.NextAllocation === alloc.ID) &&
        Boolean(other.DesiredTransition.StartFirst || other.DesiredTransition.MoveTo) &&
        other.Job.JobModifyIndex === alloc.Job.JobModifyIndex &&
        other.ClientStatus === "running" &&
        !other.DeploymentStatus?.Canary === !alloc.DeploymentStatus?.Canary,
    );
    if (leaving)
      this.#story.broken("a move leads elsewhere", `${describe(leaving)} is replaced on its own node`, alloc.JobID);
  }
}

const releaseOf = ({ ID, TaskGroups }: Job): string =>
  `release ${TaskGroups[0]?.Tasks[0]?.Env?.["RELEASE"] ?? ""} of ${ID}`;
