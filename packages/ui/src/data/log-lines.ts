import type { LogNotice } from "@steppe/job-logs/frames";

import { followLog, textOf } from "./allocation-requests.js";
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
  /** When the text was written, if the log knows that. */
  readonly time?: string;
  readonly isEstimated?: boolean;
}

/** What a log can report besides its text. */
export interface LogStatus {
  readonly onNotice: (notice: LogNotice) => void;
  /** Whether the nodes are still looking for the first lines. */
  readonly onSearching: (isSearching: boolean) => void;
}

/** Opens a log and calls `onChunk` for each chunk. Resolves when the log ends. */
export type ReadLog = (onChunk: (piece: LogChunk) => void, signal: AbortSignal, status: LogStatus) => Promise<void>;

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
