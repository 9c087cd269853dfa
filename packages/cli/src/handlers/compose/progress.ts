// What a person sees of a release.
import type { Note } from "@steppe/compose";
import type { AllocListStub, Evaluation } from "@steppe/structs";

import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { printLastOutput } from "../../waiting/verdict.js";
import { diskWaitLines, failureLines, waitLines } from "../deployments/monitor.js";
import { stoppedEngineLines } from "../deployments/stopped-engines.js";

const SHOWN_EVENTS = /^(Driver|Driver Failure|Setup Failure|Template|Terminated|Alloc Unhealthy)$/;
/**
 * The progress shows what waits, and fields are dropped only because the file has dropped them. A stopped schedule
 * stays stopped while it gets a password.
 */
const NEEDLESS_WARNINGS = /^(waits |this version removes |the job has "Stop")/;

/** The items of the servers' list of warnings, without its heading. */
export const splitWarnings = (text: string): string[] => text.split("\n* ").slice(1);

/** Prints each change, and each warning, once. */
export class Progress {
  readonly #shown = new Map<string, string>();
  readonly #warnings = new Set<string>();

  constructor(private readonly invocation: Invocation) {}

  async print(note: Note): Promise<void> {
    const { out } = this.invocation;
    switch (note.kind) {
      case "heading":
        this.#shown.clear();
        return out.line(`==> ${nowText()}: ${note.text}`);
      case "line":
        return out.line(note.text);
      case "warning":
        return this.#warn(note.text);
      case "progress":
        return this.#show(note.key, note.text);
      case "events":
        return this.#showEvents(note.allocation);
      case "obstacles":
        return this.#showObstacles(note.evaluation, note.groups);
      case "output":
        return printLastOutput(this.invocation, note.allocation);
    }
  }

  printServerWarnings(text: string): void {
    for (const warning of splitWarnings(text)) if (!NEEDLESS_WARNINGS.test(warning)) this.#warn(warning);
  }

  #warn(text: string): void {
    if (!this.#warnings.has(text)) this.invocation.note(`Warning: ${text}`);
    this.#warnings.add(text);
  }

  #show(key: string, text: string): void {
    if (this.#shown.get(key) !== text) this.invocation.out.line(`    ${nowText()}: ${text}`);
    this.#shown.set(key, text);
  }

  #showEvents({ TaskStates }: AllocListStub): void {
    for (const [task, { Events }] of Object.entries(TaskStates ?? {}))
      for (const { Type, DisplayMessage } of Events ?? [])
        if (SHOWN_EVENTS.test(Type)) this.#show(`${task} ${DisplayMessage}`, `${task}: ${DisplayMessage}`);
  }

  async #showObstacles(evaluation: Evaluation, groups: readonly string[]): Promise<void> {
    const { AwaitedJobs, FailedTGAllocs } = evaluation;
    for (const line of waitLines(AwaitedJobs).map((text) => text.replace(/: .*/, ""))) this.#show(line, line);
    for (const line of diskWaitLines(evaluation)) this.#show(line, line);
    for (const [group, metric] of Object.entries(FailedTGAllocs ?? {})) {
      const [key, text] = [`${group} room`, `${group}: no node yet. ${failureLines(metric).join(". ")}`];
      if (!groups.includes(group) || this.#shown.get(key) === text) continue;
      this.#show(key, text);
      for (const line of await stoppedEngineLines(this.invocation, evaluation, group)) this.#show(line, line);
    }
  }
}
