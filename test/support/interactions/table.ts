import { readFileSync } from "node:fs";

import type { Cell } from "./round.js";

/** A row of outcomes.txt. */
export interface Row extends Cell {
  /** The outcome that was judged right. */
  readonly outcome: string;
  /** Where Nomad differs: its outcome, and the name of the reason why Steppe does not follow it. */
  nomad?: { readonly outcome: string; readonly reason: string };
}

function parse(text: string): { rows: Row[]; reasons: Map<string, string> } {
  const rows: Row[] = [];
  const reasons = new Map<string, string>();
  for (const line of text.split("\n").filter((each) => each !== "" && !each.startsWith("#"))) {
    const [, name, explanation = ""] = /^reason (\S+): (.+)$/.exec(line) ?? [];
    const [, reason, outcome = ""] = /^ +Nomad \((\S+)\) +\| (.+)$/.exec(line) ?? [];
    const [job = "", stage = "", event = "", right] = line.split("|").map((column) => column.trim());
    const last = rows.at(-1);
    if (name) reasons.set(name, explanation);
    else if (reason && last) last.nomad = { outcome, reason };
    else if (right !== undefined) rows.push({ job, stage, event, outcome: right });
    else throw new Error(`outcomes.txt: expected "job | stage | event | outcome", but found: ${line}`);
  }
  return { rows, reasons };
}

export const { rows: ROWS, reasons: REASONS } = parse(readFileSync(new URL("outcomes.txt", import.meta.url), "utf8"));

/** The rows that share an event run together. */
export const ROUNDS = [...new Set(ROWS.map(({ event }) => event))].map((event) => ({
  event,
  rows: ROWS.filter((row) => row.event === event),
}));

/** Outcomes by job and stage, so that a failed comparison names its cell. */
export const byCell = (rows: readonly Row[], outcomes: readonly string[]): Record<string, string | undefined> =>
  Object.fromEntries(rows.map(({ job, stage }, index) => [`${job} | ${stage}`, outcomes[index]]));
