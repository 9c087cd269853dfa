import { firstNames } from "@steppe/shared";

/** Where a migration shows its results and its progress. */
export interface Output {
  line(text?: string): void;
  heading(text: string): void;
  table(headings: readonly string[], rows: readonly (readonly (string | number)[])[]): void;
  /** Progress, which is not part of the result. */
  note(text: string): void;
}

export type Column = "created" | "updated" | "deleted" | "unchanged" | "omitted";

const COLUMNS: Readonly<Record<Column, string>> = {
  created: "Copied",
  updated: "Updated",
  deleted: "Deleted",
  unchanged: "Unchanged",
  omitted: "Not copied",
};

/** What needs the operator comes first. */
const SECTIONS = [
  ["decision", "To decide before a switch"],
  ["loss", "Not copied"],
  ["right", "Rights that the copy adds"],
  ["warning", "Warnings"],
] as const;

/** How many objects are named for a warning that many have. The other sections name all. */
const NAMES_SHOWN = 5;

/** Warnings that differ only in quoted names are one kind. */
const kindOfWarning = (text: string): string => text.replaceAll(/"[^"]*"/g, '"..."');

/** Collects what a copy did, and prints it. It gets only names and reasons, never values. */
export class Report {
  readonly #counts = new Map<string, Map<Column, number>>();
  readonly #notes: { type: string; title: string; name: string; text: string }[] = [];
  readonly #obstacles: [job: string, answer: string][] = [];

  /** Gives the kind its row, so that the rows have the order of these calls. */
  addKind(title: string): void {
    this.#counts.set(title, new Map());
  }

  count(title: string, column: Column): void {
    const counts = this.#counts.get(title);
    counts?.set(column, (counts.get(column) ?? 0) + 1);
  }

  note(type: string, title: string, name: string, text: string): void {
    this.#notes.push({ type, title, name: printable(name), text: printable(text) });
  }

  obstacle(job: string, reason: string): void {
    this.#obstacles.push([printable(job), reason === "" ? "yes" : `no: ${printable(reason)}`]);
  }

  get lossCount(): number {
    return this.#notes.filter(({ type }) => type === "loss").length;
  }

  /** The lines of one section. */
  linesOf(type: string): string[] {
    const notes = this.#notes.filter((note) => note.type === type);
    if (type !== "warning") return notes.map(({ title, name, text }) => `${title}, ${name}: ${text}`);
    return [...Map.groupBy(notes, ({ title, text }) => title + kindOfWarning(text)).values()].flatMap((group) => {
      const [first] = group;
      if (first === undefined) return [];
      const names = [...new Set(group.map(({ name }) => name))];
      const text = group.every((note) => note.text === first.text) ? first.text : kindOfWarning(first.text);
      return `${first.title}, ${firstNames(names, NAMES_SHOWN)}: ${text}`;
    });
  }

  print(out: Output): void {
    const answers = this.#obstacles.toSorted(([, a], [, b]) => Number(a === "yes") - Number(b === "yes"));
    for (const [type, heading] of SECTIONS) {
      const lines = this.linesOf(type);
      if (lines.length === 0) continue;
      out.heading(heading);
      for (const line of lines) out.line(`- ${line}`);
      out.line();
    }
    if (answers.length > 0) {
      out.table(["Job", "Would run here"], answers);
      out.line();
    }
    const columns = Object.keys(COLUMNS) as Column[];
    const rows = [...this.#counts].map(([title, counts]) => [title, ...columns.map((one) => counts.get(one) ?? 0)]);
    out.table(["Kind", ...Object.values(COLUMNS)], rows);
  }
}

/** Names come from the old cluster's users, and must not control the terminal or forge a line. */
export const printable = (text: string): string => text.replaceAll(/\p{Cc}+/gu, " ").trim();
