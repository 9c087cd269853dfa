import { type Change, jobKey } from "@steppe/state";
import type { Allocation, Job } from "@steppe/structs";

import { versionOf } from "../model/job-file.js";
import type { Nodes } from "../nodes/nodes.js";
import type { Story } from "../story/story.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";

/** Checks what the servers start: dependencies, repeated work, and where a move leads. */
export class PlacementPromises {
  readonly #state: CommittedState;
  readonly #nodes: Nodes;
  readonly #story: Story;
  /** When the servers learned that a batch allocation had completed. */
  readonly #completedMs = new Map<string, number>();
  /** The releases that may start, because their dependencies were complete at some time since their registration. */
  readonly #cleared = new Set<string>();

  constructor(state: CommittedState, nodes: Nodes, story: Story) {
    this.#nodes = nodes;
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
      if (change.table !== "allocations" || !change.after) continue;
      const { before, after } = change;
      if (after.ClientStatus === "complete" && before?.ClientStatus !== "complete")
        this.#completedMs.set(after.ID, this.#state.nowMs);
      if (before?.ClientStatus === "lost" && after.ClientStatus === "unknown") this.#checkReturn(after);
      if (before) continue;
      this.#checkDependencies(after);
      this.#checkRepetition(after);
      this.#checkMove(after);
    }
  }

  #allocationsOf({ Namespace, ID }: Job): Allocation[] {
    return this.#state.view.byIndex("allocations", "byJob", jobKey(Namespace, ID));
  }

  #clearReleases(): void {
    const { view } = this.#state;
    for (const job of view.scan("jobs")) {
      const [dependency] = job.DependsOn ?? [];
      const awaited = dependency && view.get("jobs", jobKey(job.Namespace, dependency.Job));
      if (!awaited) continue;
      // A stopped job keeps what it has completed.
      const isDone = ({ ID, ClientStatus, DesiredStatus, Job }: Allocation): boolean =>
        this.#nodes.startsOf(ID).some(({ hasFinished }) => hasFinished) &&
        ClientStatus === "complete" &&
        DesiredStatus === "run" &&
        releaseOf(Job) === releaseOf(awaited);
      const done = new Set(this.#allocationsOf(awaited).flatMap((alloc) => (isDone(alloc) ? alloc.Name : [])));
      if (done.size >= (awaited.TaskGroups[0]?.Count ?? 0)) this.#cleared.add(releaseOf(job));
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
    if (!alloc.Job.Type.endsWith("batch")) return;
    const done = this.#allocationsOf(alloc.Job).find(
      (other) =>
        (alloc.Job.Type === "batch" ? other.Name === alloc.Name : other.NodeID === alloc.NodeID) &&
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

const releaseOf = (job: Job): string => `release ${versionOf(job, job.TaskGroups[0]?.Name ?? "").release} of ${job.ID}`;
