import type { Invocation } from "../invocation.js";

/** Prompts for confirmation on a terminal. With -yes or without a terminal it returns true at once. */
export async function askForConfirmation({ flags, out }: Invocation, question: string): Promise<boolean> {
  if (flags.switch("yes") || !out.live || process.stdin.isTTY !== true) return true;
  return prompt(question);
}

/** Prompts for yes or no, even without a terminal. The end of the input counts as no. */
export async function prompt(question: string): Promise<boolean> {
  const { createInterface } = await import("node:readline/promises");
  const readline = createInterface({ input: process.stdin, output: process.stderr });
  const closed = new Promise<string>((resolve) => readline.once("close", () => resolve("")));
  try {
    return /^y(es)?$/i.test((await Promise.race([readline.question(`${question} [y/N] `), closed])).trim());
  } finally {
    readline.close();
  }
}
