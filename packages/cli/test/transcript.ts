import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { run } from "../src/main.js";

export const COLUMNS = [80, 160] as const;
const UPDATE = process.env["STEPPE_UPDATE_TRANSCRIPTS"] !== undefined;

const pathOf = (name: string): string => fileURLToPath(new URL(`transcripts/${name}.txt`, import.meta.url));

/** An ID is never cut, nor what is above or beside it. */
const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-/;

/** What one call wrote, and how it ended. */
export interface Shown {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Calls the command in this process, as if in a terminal so wide. `written` grows while the command runs. */
export async function call(words: readonly string[], columns: number, written = { out: "", err: "" }): Promise<Shown> {
  const capture =
    (stream: keyof typeof written) =>
    (chunk: string | Uint8Array): boolean => {
      written[stream] += typeof chunk === "string" ? chunk : Buffer.from(chunk).toString();
      return true;
    };
  const originals = { out: process.stdout.write, err: process.stderr.write };
  process.stdout.write = capture("out") as typeof process.stdout.write;
  process.stderr.write = capture("err") as typeof process.stderr.write;
  process.env["COLUMNS"] = String(columns);
  try {
    return { code: await run(words), ...written };
  } finally {
    process.stdout.write = originals.out;
    process.stderr.write = originals.err;
    delete process.env["COLUMNS"];
  }
}

/** `job run -var 'a=b c'` as a shell would cut it. */
export const wordsOf = (line: string): string[] =>
  [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, bare]) => quoted ?? bare ?? "");

/**
 * Calls, and what they showed, with what differs from run to run masked by something of the same length, so that tables keep their shape.
 */
export class Transcript {
  #text = "";
  readonly #masks: readonly (readonly [RegExp, string])[];
  readonly called = new Set<string>();

  constructor(masks: readonly (readonly [RegExp, string])[] = []) {
    this.#masks = [
      ...masks,
      [/[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}/g, "00000000-0000-0000-0000-000000000000"],
      [/\b(?!f{8})(?=[0-9a-f]*[a-f])[0-9a-f]{8}\b|\b\d{8}\b(?!-|T)/g, "00000000"],
      [/\b[0-9a-f]{32}\b/g, "0".repeat(32)],
      [/(HeapBytes *= )\d+/g, "$142"],
      [/eyJ[\w-]+\.[\w-]+\.[\w-]+/g, "JSON.WEB.TOKEN"],
      [/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)/g, "2006-01-02T15:04:05Z"],
      // In a narrow column the day and the hour stand below each other.
      [/\d{4}-\d\d-\d\dT(?=\s)/g, "2006-01-02T"],
      [/(^|\s)\d\d:\d\d:\d\dZ/g, "$115:04:05Z"],
      [/\d{8}T\d{6}Z/g, "20060102T150405Z"],
      [/(127\.0\.0\.1(?: +|:))\d{5}\b/g, "$140404"],
      [
        /((?:Create|Modify|Check|Modify ) ?Index *= )\d+|(Job Modify Index: |-check-index )\d+|(which is )\d+/g,
        "$1$2$342",
      ],
      [/(dispatch|periodic)-\d+/g, "$1-1136214245"],
      [/((?:Index|index|Size|LastIndex|term|Term|version|cpu_count|max_procs) *= )\S+/g, "$142"],
      [/("(?:Create|Modify)(?:Index|Time)": )\d+/g, "$142"],
      [/\(\S+ from now\)/g, "(5s from now)"],
      // How long a run took depends on the machine.
      [/(Z  |^Took += )\ds(?=   +complete|$)/gm, "$10s"],
      [/reset index: \d+/g, "reset index: 4"],
      [/(Driver Status +=) .*/g, "$1 raw_exec,mock_driver"],
      [/(Uptime +=) .*/g, "$1 17h2m25s"],
      // What a task is using now, which also decides how wide the columns are.
      [
        /CPU +Memory +Disk\n\d+\/100 MHz +[\d.]+ \w*B\/32 MiB +/g,
        "CPU        Memory          Disk\n0/100 MHz  1.6 MiB/32 MiB  ",
      ],
      [/(arch =) \S+/g, "$1 amd64"],
      [/(alive .* 0s +)\d+/g, "$142"],
      [/(ID +=) \d+-\d+-\d{13}/g, "$1 2-42-1136214245000"],
      // What a machine is using is its own: a test of its own looks at the tables.
      [/(Host Resource Utilization\n)[^]*?(?=\nAllocations\n)/g, "$1...\n"],
      [/^(Resource Utilization\n.*\n).*/gm, "$1main  ..."],
      [/(job modify index: |with modify index )\d+/g, "$142"],
      // The two ends of a drain are told as they come.
      [/^(.*Drain complete.*\n)(.*Alloc "00000000" status.*\n)/gm, "$2$1"],
      [/(Status Updated +=) .*/g, "$1 5s ago"],
      // A module of the same name as an error's class comes from another realm in jest.
      [/: Error: E/g, ": E"],
      // The clock was advanced by an hour: whether the node's heartbeat was in time for that is the machine's affair.
      [/^.* Node (heartbeat missed|reregistered by heartbeat)\n/gm, ""],
      // Whether a wait is long enough to be announced depends on the machine.
      [/^! Waiting for (?!the certificate).*\n/gm, ""],
      // How often progress is told depends on the machine: the end remains.
      [/ {4}Status {6}= running\n {4}Description = .*\n(?: {6}.*\n)*(?= {4}Status)/g, ""],
    ];
  }

  /** Reads and changes nothing: shown at 80 columns, and at 160 where that differs. */
  async look(line: string): Promise<string> {
    const narrow = await this.do(line);
    const wide = await call(wordsOf(line), COLUMNS[1]);
    this.#check(line, wide, COLUMNS[1]);
    const text = this.#rendered(wide);
    if (text !== this.#rendered(narrow)) this.#text += `$ steppe ${line}    # 160 columns\n${text}\n`;
    return narrow.out;
  }

  /** Changes something, and is shown once. */
  async do(line: string): Promise<Shown> {
    const shown = await call(wordsOf(line), COLUMNS[0]);
    this.called.add(line);
    this.#check(line, shown, COLUMNS[0]);
    this.#text += `$ steppe ${line}\n${this.#rendered(shown)}\n`;
    return shown;
  }

  /** Called for its effect, or for what the next calls need; not shown. */
  async quietly(line: string): Promise<string> {
    const { code, out, err } = await call(wordsOf(line), COLUMNS[1]);
    if (code !== 0) throw new Error(`steppe ${line}: exit code ${code}\n${out}${err}`);
    return out.trim();
  }

  get text(): string {
    return this.#masked(this.#text);
  }

  committed(name: string): string {
    return readFileSync(pathOf(name), "utf8");
  }

  /** Replaces the committed transcript, where that was asked for. */
  write(name: string): void {
    if (UPDATE) writeFileSync(pathOf(name), this.text);
  }

  #rendered({ code, out, err }: Shown): string {
    const notes = err.replace(/^(?=.)/gm, "! ");
    return this.#masked(`${out}${notes}${code === 0 ? "" : `[exit code ${code}]\n`}`);
  }

  #masked(text: string): string {
    return this.#masks.reduce((masked, [pattern, text]) => masked.replace(pattern, text), text);
  }

  /** Tables fit the terminal. Help, errors and what a file or task holds are as long as they are. */
  #check(line: string, { out }: Shown, columns: number): void {
    for (const row of out.split("\n")) {
      if (/^\S.* {2}\S/.test(row) && row.length > columns && !line.includes("-verbose") && !UUID.test(row))
        throw new Error(`steppe ${line}: ${row.length} columns in a terminal of ${columns}:\n${row}`);
    }
  }
}
