import { namespaceFlag } from "@steppe/shared";
import type { AllocListStub, Evaluation, Job, TaskGroup } from "@steppe/structs";

import { canonicalGroups } from "./groups.js";
import type { Memory, Note, Observed, ObservedJob, Response, StageMemory, Step, Wanted } from "./model.js";

/** A part of a release. It returns undefined when nothing is left to do in it. */
export type Stage = (situation: Situation) => Step | undefined;

export const WAIT: Step = { kind: "wait" };
/** An old copy may hold a port or a volume until it has stopped. After this time, a lack of room will last. */
export const PLACEMENT_PATIENCE_MS = 45_000;

const NO_JOB: ObservedJob = { versions: [], deployments: [], allocations: [], evaluations: [] };

/** The inputs of one decision, with the notes and the memory that it produces. */
export class Situation {
  readonly notes: Note[] = [];
  readonly name: string;
  readonly main: ObservedJob;
  /** The main job's current version, unless that is stopped. */
  readonly running: Job | undefined;
  #groups: TaskGroup[] | undefined;

  constructor(
    readonly wanted: Wanted,
    readonly observed: Observed,
    readonly memory: Memory,
    public response: Response,
  ) {
    this.name = wanted.translation.name;
    this.main = this.job(this.name);
    this.running = this.main.versions[0]?.Stop ? undefined : this.main.versions[0];
  }

  get own(): StageMemory {
    return this.memory.own;
  }

  /** The file's groups, as the servers would store them. */
  get groups(): readonly TaskGroup[] {
    return (this.#groups ??= canonicalGroups(this.wanted, this.main.versions[0]));
  }

  job(id: string): ObservedJob {
    return this.observed.jobs.get(id) ?? NO_JOB;
  }

  /** For how long the condition has held at each decision of this stage. */
  lastedMs(name: string, holds: boolean): number {
    const sinceMs = (this.own.sinceMs ??= {});
    if (holds) return this.memory.watchedMs - (sinceMs[name] ??= this.memory.watchedMs);
    delete sinceMs[name];
    return 0;
  }

  say(kind: "heading" | "line" | "warning", text: string): void {
    this.notes.push({ kind, text });
  }

  showProgress(key: string, text: string): void {
    this.notes.push({ kind: "progress", key, text });
  }

  show(kind: "events" | "output", allocation: AllocListStub): void {
    this.notes.push({ kind, allocation });
  }

  end(code: number, text: string): Step {
    this.say("heading", text);
    return { kind: "end", code };
  }

  /** A command for a message, such as "`steppe job why shop`". */
  command(verb: string, id = this.name): string {
    return `\`steppe job ${verb}${namespaceFlag(this.wanted.namespace)} ${id}\``;
  }

  nodeName(id: string): string {
    return this.observed.nodes.find(({ ID }) => ID === id)?.Name ?? id.slice(0, 8);
  }
}

/** The job's newest evaluation, if something still waits for a node or for another group. */
export function obstacleOf({ evaluations }: ObservedJob): Evaluation | undefined {
  if (evaluations.every(({ Status }) => Status !== "blocked" && Status !== "pending")) return undefined;
  return evaluations.filter(({ Status }) => Status === "complete").sort((a, b) => b.ModifyIndex - a.ModifyIndex)[0];
}
