import type { ApiRequest } from "@steppe/pipeline";
import { BACKGROUND, type Clock } from "@steppe/shared";

import { archiveErrors } from "./errors.js";

const REPORT_MS = 2000;
const MIB = 1024 * 1024;

/** Connects a save or a restore with the client that waits for it. */
export interface Progress {
  /** What is being done, as one line of ASCII. The work updates it. */
  text: string;
  /** Aborted when nobody waits for the result any more. */
  readonly signal?: AbortSignal | undefined;
}

/** Runs the work of a request, and reports to its client. The reports also keep forwarding agents from timing out. */
export async function withProgress<T>(
  clock: Clock,
  request: ApiRequest,
  work: (progress: Progress) => Promise<T>,
): Promise<T> {
  const progress: Progress = { text: "Starting", signal: request.signal };
  const timer = clock.every(REPORT_MS, () => request.reportProgress?.(progress.text), BACKGROUND);
  return await work(progress).finally(() => timer.clear());
}

/** Passes the chunks of a state through and counts them. Throws `canceled()` once the signal is aborted. */
export const countedChunks = <Chunk extends Uint8Array>(
  chunks: AsyncIterable<Chunk>,
  progress: Progress,
  pass: Pass,
): AsyncGenerator<Chunk> => counted(chunks, (chunk) => chunk.byteLength, progress, pass);

/** The same for chunks of any kind. */
export async function* counted<Chunk>(
  chunks: AsyncIterable<Chunk>,
  bytesOf: (chunk: Chunk) => number,
  progress: Progress,
  { step, totalBytes, canceled = archiveErrors.archiveCanceled }: Pass,
): AsyncGenerator<Chunk> {
  const total = totalBytes === undefined ? "" : ` of ${Math.ceil(totalBytes / MIB)}`;
  let bytes = 0;
  for await (const chunk of chunks) {
    if (progress.signal?.aborted === true) throw canceled();
    bytes += bytesOf(chunk);
    progress.text = `${step}: ${Math.ceil(bytes / MIB)}${total} MiB`;
    yield chunk;
  }
}

interface Pass {
  readonly step: string;
  readonly totalBytes?: number;
  readonly canceled?: () => Error;
}
