import { allocationLabel, type LogFrame, type LogLine, logLineText } from "@steppe/job-logs/frames";

import { withoutTerminalCodes } from "../format.js";
import { RequestError } from "./failure.js";
import { type JobName, jobPath } from "./job-requests.js";
import { jsonLines } from "./json-lines.js";
import type { LogChunk, ReadLog } from "./log-lines.js";
import { send } from "./request.js";

/** How many past lines are shown at first. */
const FIRST_LINES = 1000;
const DOWNLOAD_LINES = 100_000;
/** Lines are shown together at this interval, because each change of the page costs a layout. */
const BATCH_MS = 50;

export interface JobLogChoice {
  readonly group: string;
  readonly task: string;
  readonly type: string;
  /** Only lines with this text, in any case. The nodes search their whole logs for it. */
  readonly text: string;
}

async function* jobFrames(
  job: JobName,
  { text, ...choice }: JobLogChoice,
  selection: { lines: number; follow: boolean },
  signal = new AbortController().signal,
): AsyncGenerator<LogFrame> {
  const search = text === "" ? {} : { pattern: text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), ignore_case: true };
  const { body } = await send(jobPath(job, "/logs"), { query: { ...choice, ...search, ...selection }, signal });
  if (body === null) return;
  for await (const frame of jsonLines(body) as AsyncIterable<LogFrame>) {
    if ("Error" in frame) throw new RequestError(400, frame.Error);
    yield frame;
  }
}

function chunkOf(job: JobName, line: LogLine): LogChunk {
  const { AllocID, Task, Type, Time, Estimated, Data } = line;
  const label = `${AllocID.slice(0, 8)} ${allocationLabel(job.id, line)} ${Task}`;
  const text = withoutTerminalCodes()(Data);
  return {
    source: { allocation: AllocID, task: Task, type: Type, label },
    text: text.endsWith("\n") ? text : `${text}\n`,
    time: Time,
    isEstimated: Estimated === true,
  };
}

/** Follows the output of all tasks of a job and of its runs, in order of time, over one connection. */
export const readJob =
  (job: JobName, choice: JobLogChoice): ReadLog =>
  async (onChunk, signal, { onNotice, onSearching }) => {
    const waiting: LogLine[] = [];
    const show = (): void => {
      for (const line of waiting.splice(0).slice(-2 * FIRST_LINES)) onChunk(chunkOf(job, line));
    };
    const timer = setInterval(show, BATCH_MS);
    onSearching(true);
    try {
      for await (const frame of jobFrames(job, choice, { lines: FIRST_LINES, follow: true }, signal)) {
        if ("Data" in frame) waiting.push(frame);
        else if ("Notice" in frame) onNotice(frame);
        else if ("Through" in frame) onSearching(false);
      }
    } finally {
      clearInterval(timer);
      show();
    }
    // A followed log ends only when its server stops.
    throw new RequestError(0, "The connection was lost");
  };

/** The last lines as one file, as `steppe job logs` prints them. */
export async function jobLogBlob(job: JobName, choice: JobLogChoice): Promise<Blob> {
  const texts: string[] = [];
  for await (const frame of jobFrames(job, choice, { lines: DOWNLOAD_LINES, follow: false })) {
    if ("Data" in frame) texts.push(logLineText(job.id, frame));
    else if ("Notice" in frame) texts.push(`${frame.Notice}\n`);
  }
  return new Blob(texts, { type: "text/plain" });
}
