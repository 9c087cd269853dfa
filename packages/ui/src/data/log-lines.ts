import { withoutTerminalCodes } from "../format.js";
import { followLog, textOf } from "./allocation-requests.js";
import { type JobName, jobPath } from "./job-requests.js";
import { jsonLines } from "./json-lines.js";
import { send } from "./request.js";

/** One output of one task. */
export interface LogSource {
  readonly allocation: string;
  readonly task: string;
  readonly type: "stdout" | "stderr";
  /** Distinguishes this source from the others in the same view. */
  readonly label: string;
}

export interface LogChunk {
  readonly source: LogSource;
  readonly text: string;
}

/** Opens a log and calls `onChunk` for each chunk. Resolves when the log ends. */
export type ReadLog = (onChunk: (piece: LogChunk) => void, signal: AbortSignal) => Promise<void>;

/** How much past output is shown at first. */
const FIRST_BYTES = 64 * 1024;

/** Follows several outputs. Each takes a connection, so this suits only a few. */
export const readSources =
  (sources: readonly LogSource[]): ReadLog =>
  async (onChunk, signal) => {
    await Promise.all(
      sources.map(async (source) => {
        const { allocation: id, task, type } = source;
        for await (const text of followLog({ id, task, type, bytes: FIRST_BYTES, signal })) onChunk({ source, text });
      }),
    );
  };

/** Follows an agent's own log, at `level` and above. */
export const agentLog =
  (agent: Readonly<Record<string, string>>, level: string): ReadLog =>
  async (onChunk, signal) => {
    const source: LogSource = { allocation: "", task: "", type: "stdout", label: "" };
    const response = await send("/v1/agent/monitor", { query: { ...agent, log_level: level, plain: true }, signal });
    for await (const text of textOf(response)) onChunk({ source, text });
  };

interface JobLogLine {
  readonly AllocID?: string;
  readonly AllocName?: string;
  readonly Task?: string;
  readonly Type?: LogSource["type"];
  readonly Data?: string;
}

export interface JobLogChoice {
  readonly group: string;
  readonly task: string;
  readonly type: string;
}

/** Follows the output of all tasks of a job, over one connection. */
export const readJob =
  (job: JobName, choice: JobLogChoice): ReadLog =>
  async (onChunk, signal) => {
    const sources = new Map<string, { source: LogSource; plain: (piece: string) => string }>();
    const response = await send(jobPath(job, "/logs"), { query: { ...choice, follow: true, tail: 8192 }, signal });
    if (response.body === null) return;
    for await (const line of jsonLines(response.body)) {
      const { AllocID = "", AllocName = "", Task = "", Type = "stdout", Data = "" } = line as JobLogLine;
      // A heartbeat.
      if (Data === "") continue;
      const key = `${AllocID} ${Task} ${Type}`;
      const known = sources.get(key) ?? {
        source: { allocation: AllocID, task: Task, type: Type, label: `${AllocName.slice(job.id.length + 1)} ${Task}` },
        plain: withoutTerminalCodes(),
      };
      sources.set(key, known);
      onChunk({ source: known.source, text: known.plain(Data) });
    }
  };

/** The last MiB of each task's output as one file, with each line prefixed by its source. */
export async function jobLogBlob(job: JobName, choice: JobLogChoice): Promise<Blob> {
  const response = await send(jobPath(job, "/logs"), { query: { ...choice, tail: 1024 * 1024 } });
  const texts: string[] = [];
  if (response.body === null) return new Blob([]);
  const open = new Map<string, string>();
  for await (const line of jsonLines(response.body)) {
    const { AllocName = "", Task = "", Type = "", Data = "" } = line as JobLogLine;
    const from = `${AllocName} ${Task} ${Type}`;
    const lines = ((open.get(from) ?? "") + Data).split("\n");
    open.set(from, lines.pop() ?? "");
    for (const text of lines) texts.push(`${from} | ${text}\n`);
  }
  // Keep an unterminated last line: after a crash it is the most important one.
  for (const [from, text] of open) if (text !== "") texts.push(`${from} | ${text}\n`);
  return new Blob(texts, { type: "text/plain" });
}
