import { on } from "node:events";
import type { Readable } from "node:stream";

/** One piece of a container's output; `engine` is for what the engine itself has to say of a failure. */
export interface OutputFrame {
  readonly stream: "stdout" | "stderr" | "engine";
  readonly payload: Buffer;
}

const HEADER_BYTES = 8;
const FRAME_BYTES_MAX = 64 * 1024 * 1024;
/** By their numbers (moby, api/pkg/stdcopy): what is written to a container's input is shown with its output. */
const STREAMS = ["stdout", "stdout", "stderr", "engine"] as const;

/**
 * Takes the Engine's multiplexed output apart (Engine API, "ContainerAttach", stream format): a header of eight bytes (the stream's number,
 * three zeros, the payload's length in big endian), then the payload. Yields what has come together.
 */
export async function* outputFrames(source: AsyncIterable<Buffer>): AsyncGenerator<OutputFrame[]> {
  let waiting = Buffer.alloc(0);
  for await (const chunk of source) {
    waiting = waiting.length === 0 ? Buffer.from(chunk) : Buffer.concat([waiting, chunk]);
    const frames: OutputFrame[] = [];
    while (waiting.length >= HEADER_BYTES) {
      const length = waiting.readUInt32BE(4);
      const stream = STREAMS[waiting[0] ?? STREAMS.length];
      if (stream === undefined || length > FRAME_BYTES_MAX)
        throw new Error("the container's output is in no known format");
      if (waiting.length < HEADER_BYTES + length) break;
      frames.push({ stream, payload: waiting.subarray(HEADER_BYTES, HEADER_BYTES + length) });
      waiting = waiting.subarray(HEADER_BYTES + length);
    }
    if (frames.length > 0) yield frames;
  }
}

/** What is read of a terminal before the reader has to catch up. */
const CHUNKS_AHEAD = 64;

/**
 * A terminal's output is one stream, without any mark but a time before each entry. Engines cut long lines and slow ones, and send each part as a
 * chunk of its own: so the chunks count, not only the lines.
 */
export async function* terminalOutput(source: Readable): AsyncGenerator<OutputFrame[]> {
  let waiting = Buffer.alloc(0);
  const options = { close: ["end", "close"], highWaterMark: CHUNKS_AHEAD, lowWaterMark: 1 };
  try {
    for await (const [chunk] of on(source, "data", options) as AsyncIterable<[Buffer]>) {
      const frames: OutputFrame[] = [];
      let rest = Buffer.concat([waiting, chunk]);
      waiting = Buffer.alloc(0);
      while (rest.length > 0) {
        const piece = rest.subarray(0, rest.indexOf(10) + 1 || rest.length);
        rest = rest.subarray(piece.length);
        if (CUT_TIME.test(piece.toString("latin1", 0, TIME_BYTES_MAX + 1))) waiting = piece;
        else frames.push(terminalFrame(piece));
      }
      if (frames.length > 0) yield frames;
    }
    if (waiting.length > 0) yield [terminalFrame(waiting)];
  } finally {
    source.destroy();
  }
}

const TIME_BYTES_MAX = 36;
/** The beginning of a time, whose end is still on its way. */
const CUT_TIME = /^\d{1,4}(-[\dT:.+Z-]*)?$/;
const EXACT_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{9}\S+ /;
/** Output has a time before it; this has none (moby, daemon/server/httputils/logstream). */
const ENGINE_ERROR = Buffer.from("Error grabbing logs: ");

/** All parts of a line have the time of the first with Docker, to the nanosecond: it is no part of the output, wherever it stands. */
function terminalFrame(line: Buffer): OutputFrame {
  if (line.subarray(0, ENGINE_ERROR.length).equals(ENGINE_ERROR)) return { stream: "engine", payload: line };
  const time = EXACT_TIME.exec(line.toString("latin1", 0, TIME_BYTES_MAX + 1))?.[0];
  if (time === undefined || line.indexOf(time, time.length) < 0) return { stream: "stdout", payload: line };
  const parts = line.toString("latin1").slice(time.length).split(time);
  return { stream: "stdout", payload: Buffer.from(time + parts.join(""), "latin1") };
}
