import { once } from "node:events";
import { PassThrough, type Readable } from "node:stream";

import { BACKGROUND, type Clock, defineErrors } from "@steppe/shared";

import type { NodeLogFrame } from "./frames.js";

const errors = defineErrors({ logFrameTooLong: { message: "a frame of the log is too long" } });

const HEARTBEAT_MS = 500;
/** JSON takes up to six characters for a byte of the longest line. */
const FRAME_LENGTH_MAX = 1024 * 1024;

/**
 * Sends batches of frames with back-pressure, and heartbeats while there are none, as during a long search. The signal
 * that `produce` gets is aborted when the stream closes. An error destroys the stream, so the client sees no clean end.
 */
export function writeFrames(
  produce: (signal: AbortSignal) => AsyncIterable<readonly NodeLogFrame[]>,
  clock: Clock,
  disconnected: AbortSignal | undefined,
  onError: (error: unknown) => void,
): Readable {
  const stream = new PassThrough({ highWaterMark: 64 * 1024 });
  const closed = new AbortController();
  const { signal } = closed;
  const beat = (): void => void (stream.writable && !stream.writableNeedDrain && stream.write("{}\n"));
  const heartbeat = clock.every(HEARTBEAT_MS, beat, BACKGROUND);
  const destroy = (): void => void stream.destroy();
  disconnected?.addEventListener("abort", destroy, { once: true });
  if (disconnected?.aborted) destroy();
  stream.once("close", () => {
    heartbeat.clear();
    disconnected?.removeEventListener("abort", destroy);
    closed.abort();
  });
  const copy = async (): Promise<void> => {
    for await (const frames of produce(signal)) {
      if (signal.aborted) return;
      const text = frames.map((frame) => `${JSON.stringify(frame)}\n`).join("");
      if (text !== "" && !stream.write(text)) await once(stream, "drain", { signal });
    }
    stream.end();
  };
  copy().catch((error: unknown) => {
    if (!signal.aborted) onError(error);
    destroy();
  });
  return stream;
}

/** Parses a stream of frames, with one batch for each chunk. A batch is empty if the chunk had only heartbeats. */
export async function* readFrames(body: AsyncIterable<Buffer> | Iterable<Buffer>): AsyncGenerator<NodeLogFrame[]> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of body) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    if (rest.length > FRAME_LENGTH_MAX) throw errors.logFrameTooLong();
    yield lines.filter((line) => line !== "{}" && line !== "").map((line) => JSON.parse(line) as NodeLogFrame);
  }
}
