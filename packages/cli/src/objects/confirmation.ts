import { escapeControls } from "@steppe/shared";

import { errors } from "../errors.js";
import type { Invocation } from "../invocation.js";

/** Nomad calls the flag -y in some commands. */
export const hasYesFlag = ({ flags }: Invocation): boolean => flags.switch("yes") || flags.switch("y");

const isOnTerminal = ({ out }: Invocation): boolean => out.live && process.stdin.isTTY === true;

/** Prompts for confirmation on a terminal. With -yes or without a terminal it returns true at once. */
export async function askForConfirmation(invocation: Invocation, question: string): Promise<boolean> {
  if (hasYesFlag(invocation) || !isOnTerminal(invocation)) return true;
  return prompt(question);
}

/** For a write that loses what the user may not expect. A terminal is asked. A script gets a warning, and continues. */
export async function confirmOverwrite(invocation: Invocation, name: string, loss: string): Promise<void> {
  if (hasYesFlag(invocation)) return;
  if (!isOnTerminal(invocation)) return invocation.note(`Warning: this ${loss}`);
  if (!(await prompt(`This ${loss}. Continue?`))) throw errors.declined({ id: name });
}

/** Prompts for yes or no, even without a terminal. The end of the input counts as no. */
export async function prompt(question: string): Promise<boolean> {
  const { createInterface } = await import("node:readline/promises");
  const readline = createInterface({ input: process.stdin, output: process.stderr });
  const closed = new Promise<string>((resolve) => readline.once("close", () => resolve("")));
  try {
    return /^y(es)?$/i.test(
      (await Promise.race([readline.question(`${escapeControls(question)} [y/N] `), closed])).trim(),
    );
  } finally {
    readline.close();
  }
}
