import { NS_PER_MS } from "@steppe/shared";
import { type Change, jobKey, type ReadView } from "@steppe/state";
import type { Allocation, Job, TaskGroup } from "@steppe/structs";

import { EPOCH_MS } from "../../process.js";
import { isSameName } from "../model/job-file.js";
import type { Model } from "../model/model.js";
import type { Nodes } from "../nodes/nodes.js";
import type { CommittedState } from "./committed-state.js";

/** A committed entry of the log, with what a promise needs to judge it. */
export interface Entry {
  readonly changes: readonly Change[];
  /** The state before and after it. */
  readonly before: ReadView;
  readonly view: ReadView;
  readonly state: CommittedState;
  readonly known: KnownRows;
  readonly model: Model;
  readonly nodes: Nodes;
}

export type ChangeOf<Table extends Change["table"]> = Extract<Change, { table: Table }>;

/** Tells which rows the leader has certainly seen as they are now, when it decided on the current entry. */
export class KnownRows {
  readonly #state: CommittedState;
  readonly #changedMs = new Map<string, number>();
  #restoredMs = -Infinity;

  constructor(state: CommittedState) {
    this.#state = state;
  }

  onRestore(): void {
    this.#restoredMs = this.#state.nowMs;
  }

  onCommit(changes: readonly Change[]): void {
    for (const change of changes)
      if (isRelevant(change)) this.#changedMs.set(`${change.table} ${change.key}`, this.#state.nowMs);
  }

  /** Whether the leader decides without delay, and on a state that no restore has just replaced. */
  get isPrompt(): boolean {
    return !this.#state.hasRecentServerFault && !this.#state.isRecent(this.#restoredMs);
  }

  has(table: "jobs" | "nodes" | "deployments" | "schedulerConfig", key: string): boolean {
    return this.isPrompt && !this.#state.isRecent(this.#changedMs.get(`${table} ${key}`));
  }

  /** The job of an allocation or a deployment, unless that has just changed. */
  jobOf({ Namespace, JobID }: Pick<Allocation, "Namespace" | "JobID">): Job | undefined {
    const key = jobKey(Namespace, JobID);
    return this.has("jobs", key) ? this.#state.view.get("jobs", key) : undefined;
  }

  /** Whether the allocation has the version that its job has had for a while. */
  isCurrent(alloc: Allocation): boolean {
    const job = this.jobOf(alloc);
    return job?.Stop === false && job.JobModifyIndex === alloc.Job.JobModifyIndex;
  }
}

function isRelevant(change: Change): boolean {
  if (change.table === "jobs") return change.before?.JobModifyIndex !== change.after?.JobModifyIndex;
  if (change.table === "deployments") return change.before?.Status !== change.after?.Status;
  return change.table === "nodes" || change.table === "schedulerConfig";
}

export const groupOf = ({ Job, TaskGroup }: Allocation): TaskGroup | undefined =>
  Job.TaskGroups.find(({ Name }) => Name === TaskGroup);

/** All allocations of the same group, also those that have ended. */
export const siblingsOf = (view: ReadView, alloc: Allocation): Allocation[] =>
  view
    .byIndex("allocations", "byJob", jobKey(alloc.Namespace, alloc.JobID))
    .filter(({ ID, TaskGroup }) => isSameName(TaskGroup, alloc.TaskGroup) && ID !== alloc.ID);

/** A prestart or poststop task that is no sidecar runs while the main task does not, and needs less memory. */
export const memoryOf = (alloc: Allocation): number =>
  (groupOf(alloc)?.Tasks ?? [])
    .filter(({ Lifecycle }) => !Lifecycle || Lifecycle.Sidecar)
    .reduce((sum, { Resources }) => sum + Resources.MemoryMB, 0);

export const hasEnded = ({ ClientStatus }: Allocation): boolean =>
  ["complete", "failed", "lost"].includes(ClientStatus);

/** A row's time in nanoseconds, or as a text, on the clock of the run. */
export const runTimeMs = (time: number | string): number =>
  (typeof time === "string" ? Date.parse(time) : time / NS_PER_MS) - EPOCH_MS;

export const durationMs = (ns: number | null | undefined): number => (ns ?? 0) / NS_PER_MS;
