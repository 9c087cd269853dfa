// How a wait ends: with an exit code, and unless that is 0 with the cause, the last output and the next command.
import { errorMessage, namespaceFlag } from "@steppe/shared";
import type { AllocationFacts } from "@steppe/structs/outcomes";

import { readBody } from "../connection.js";
import { idText, nowText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import type { NamespacedId } from "../request.js";

/** `unfinished`: what was asked is not true yet, and the cluster goes on with it. */
export const EXIT = { done: 0, failed: 1, unfinished: 2 } as const;

/** How long a command waits for something that has no deadline in the cluster. It is the default `healthy_deadline`. */
export const PATIENCE_MS = 300_000;

const OUTPUT_BYTES = 4096;
const OUTPUT_LINES = 15;

export interface Verdict {
  readonly code: number;
  readonly text?: string;
  /** The allocation whose output explains the failure. */
  readonly allocation?: AllocationFacts | undefined;
  /** A sentence with the command to run next. */
  readonly next?: string;
  /** The copy serves in spite of the failure, so a restart goes on with the others. */
  readonly isServing?: true;
}

export const DONE: Verdict = { code: EXIT.done };

export const failed = (text: string, next: string, allocation?: AllocationFacts): Verdict => ({
  code: EXIT.failed,
  text,
  next,
  allocation,
});

export const unfinished = (text: string, next: string): Verdict => ({ code: EXIT.unfinished, text, next });

/** Of two exit codes, a failure counts before unfinished work. */
export const worseCode = (a: number, b: number): number =>
  a === EXIT.failed || b === EXIT.failed ? EXIT.failed : Math.max(a, b);

/** A command about a job, for a message. */
export const commandFor = (verb: string, { ID, Namespace }: NamespacedId, ...rest: string[]): string =>
  `\`steppe job ${verb}${namespaceFlag(Namespace)} ${[ID, ...rest].join(" ")}\``;

/** Prints the verdict, and returns its exit code. */
export async function report(invocation: Invocation, { code, text, allocation, next }: Verdict): Promise<number> {
  if (text !== undefined) invocation.out.line(`==> ${nowText()}: ${text}`);
  if (allocation !== undefined) await printLastOutput(invocation, allocation);
  if (next !== undefined) invocation.out.line(`    ${next}`);
  return code;
}

/** Prints the end of what an allocation's tasks and failing checks have written. */
export async function printLastOutput(invocation: Invocation, { ID: id, TaskStates }: AllocationFacts): Promise<void> {
  const { api, out, verbose } = invocation;
  const print = (heading: string, text: string): void => {
    if (text.trim() === "") return;
    out.line(`${heading}:`);
    // A task's output must not control the terminal.
    for (const line of text.trimEnd().split("\n").slice(-OUTPUT_LINES))
      out.line(`  | ${line.replace(/(?!\t)\p{Cc}/gu, "")}`);
  };
  try {
    for (const [task, { StartedAt }] of Object.entries(TaskStates ?? {}))
      for (const type of StartedAt ? ["stdout", "stderr"] : []) {
        const query = { task, type, plain: true, origin: "end", offset: OUTPUT_BYTES };
        const text = await readBody(await api.stream("streamAllocationLogs", { id, query }));
        print(`The last ${type} of ${task} (allocation ${idText(id, verbose)})`, text);
      }
    for (const check of Object.values((await api.request("listAllocationChecks", { id })) ?? {}))
      if (check.Status !== "success") print(`The check "${check.Check}"`, check.Output);
  } catch (error) {
    out.line(`The output of allocation ${idText(id, verbose)} cannot be read: ${errorMessage(error)}`);
  }
}
