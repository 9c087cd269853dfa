import { on } from "node:events";
import type { Readable } from "node:stream";

/** One piece of a container's output. The stream `engine` carries error messages of the engine itself. */
export interface OutputFrame {
  readonly stream: "stdout" | "stderr" | "engine";
  readonly payload: Buffer;
}

const HEADER_BYTES = 8;
const FRAME_BYTES_MAX = 64 * 1024 * 1024;
/** Indexed by stream number (moby, api/pkg/stdcopy). Stream 0 is stdin, which is shown as stdout. */
const STREAMS = ["stdout", "stdout", "stderr", "engine"] as const;

/**
 * Demultiplexes a container's output (Engine API, "ContainerAttach", stream format). Each frame has an 8-byte header
 * (stream number, three zeros, big-endian payload length) and a payload. Yields the frames that each chunk completes.
 */
export async function* outputFrames(source: AsyncIterable<Buffer>): AsyncGenerator<OutputFrame[]> {
  let buffered = Buffer.alloc(0);
  for await (const chunk of source) {
    buffered = buffered.length === 0 ? Buffer.from(chunk) : Buffer.concat([buffered, chunk]);
    const frames: OutputFrame[] = [];
    while (buffered.length >= HEADER_BYTES) {
      const length = buffered.readUInt32BE(4);
      const stream = STREAMS[buffered[0] ?? STREAMS.length];
      if (stream === undefined || length > FRAME_BYTES_MAX)
        throw new Error("the container's output is in no known format");
      if (buffered.length < HEADER_BYTES + length) break;
      frames.push({ stream, payload: buffered.subarray(HEADER_BYTES, HEADER_BYTES + length) });
      buffered = buffered.subarray(HEADER_BYTES + length);
    }
    if (frames.length > 0) yield frames;
  }
}

/** Back-pressure: how many chunks are buffered before the source is paused. */
const CHUNKS_AHEAD = 64;

/**
 * Splits the log of a container with a tty into entries. That log has no frames, only a timestamp before each entry.
 * Engines split long or slow lines and send each part as its own chunk, so chunk boundaries end an entry as newlines
 * do.
 */
export async function* terminalOutput(source: Readable): AsyncGenerator<OutputFrame[]> {
  let buffered = Buffer.alloc(0);
  const options = { close: ["end", "close"], highWaterMark: CHUNKS_AHEAD, lowWaterMark: 1 };
  try {
    for await (const [chunk] of on(source, "data", options) as AsyncIterable<[Buffer]>) {
      const frames: OutputFrame[] = [];
      let rest = Buffer.concat([buffered, chunk]);
      buffered = Buffer.alloc(0);
      while (rest.length > 0) {
        const piece = rest.subarray(0, rest.indexOf(10) + 1 || rest.length);
        rest = rest.subarray(piece.length);
        if (PARTIAL_TIMESTAMP.test(piece.toString("latin1", 0, TIME_BYTES_MAX + 1))) buffered = piece;
        else frames.push(terminalFrame(piece));
      }
      if (frames.length > 0) yield frames;
    }
    if (buffered.length > 0) yield [terminalFrame(buffered)];
  } finally {
    source.destroy();
  }
}

const TIME_BYTES_MAX = 36;
/** Matches an incomplete timestamp, whose rest is in the next chunk. */
const PARTIAL_TIMESTAMP = /^\d{1,4}(-[\dT:.+Z-]*)?$/;
const EXACT_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}\S+ /;
/** Starts an error message of the engine, which unlike output has no timestamp (moby, httputils/logstream). */
const ENGINE_ERROR = Buffer.from("Error grabbing logs: ");

/** Docker repeats a line's nanosecond timestamp before each of its parts. This removes the repetitions. */
function terminalFrame(line: Buffer): OutputFrame {
  if (line.subarray(0, ENGINE_ERROR.length).equals(ENGINE_ERROR)) return { stream: "engine", payload: line };
  const time = EXACT_TIME.exec(line.toString("latin1", 0, TIME_BYTES_MAX + 1))?.[0];
  if (time === undefined || line.indexOf(time, time.length) < 0) return { stream: "stdout", payload: line };
  const parts = line.toString("latin1").slice(time.length).split(time);
  return { stream: "stdout", payload: Buffer.from(time + parts.join(""), "latin1") };
}
