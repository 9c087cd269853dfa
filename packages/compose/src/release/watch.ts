import { namespaceFlag } from "@steppe/shared";
import type { AllocListStub, ComposeRelease, Evaluation } from "@steppe/structs";

import { engineWaitOf } from "./copies.js";
import type { Memory, Note, ObservedJob, StageMemory, Step } from "./model.js";

export const WAIT: Step = { kind: "wait" };
/** An old copy may hold a port or a volume until it has stopped. After this time, a lack of room will last. */
export const PLACEMENT_PATIENCE_MS = 45_000;
export const REVERT_PATIENCE_MS = 120_000;
/** The cause may be outside the file, as with a registry that does not respond. */
export const CORRECTION_ADVICE = "Correct the file or the cause, and run the same command again";

/** One look at the main job, with the notes and the memory that it produces. The command and the servers take it. */
export abstract class Watch {
  readonly notes: Note[] = [];
  abstract readonly release: ComposeRelease;

  constructor(
    readonly name: string,
    private readonly namespace: string,
    readonly main: ObservedJob,
    readonly memory: Pick<Memory, "watchedMs" | "own">,
  ) {}

  get own(): StageMemory {
    return this.memory.own;
  }

  lastedMs(name: string, holds: boolean): number {
    return lastedMs(this.memory, name, holds);
  }

  say(kind: "heading" | "line" | "warning", text: string): void {
    this.notes.push({ kind, text });
  }

  showProgress(key: string, text: string): void {
    this.notes.push({ kind: "progress", key, text });
  }

  showEngineWait(group: string, copies: readonly AllocListStub[]): void {
    const text = copies.map(engineWaitOf).find(Boolean);
    if (text) this.showProgress(`${group} engine`, `${group}: ${text}`);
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
    return `\`steppe job ${verb}${namespaceFlag(this.namespace)} ${id}\``;
  }
}

/** For how long the condition has held at each decision of this stage. */
export function lastedMs({ own, watchedMs }: Pick<Memory, "watchedMs" | "own">, name: string, holds: boolean): number {
  const sinceMs = (own.sinceMs ??= {});
  if (holds) return watchedMs - (sinceMs[name] ??= watchedMs);
  delete sinceMs[name];
  return 0;
}

/** The job's newest evaluation, if something still waits for a node or for another group. */
export function obstacleOf({ evaluations }: ObservedJob): Evaluation | undefined {
  if (evaluations.every(({ Status }) => Status !== "blocked" && Status !== "pending")) return undefined;
  // A blocked one has the reasons too, and outlasts a garbage collection.
  return evaluations
    .filter(({ Status }) => Status === "complete" || Status === "blocked")
    .sort((a, b) => b.ModifyIndex - a.ModifyIndex)[0];
}
