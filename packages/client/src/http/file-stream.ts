import type { FileHandle } from "node:fs/promises";

import { type Clock, pause } from "@steppe/shared";

/** The most that one frame carries. */
const FRAME_BYTES = 64 * 1024;
/** How often a followed file is looked at. */
export const POLL_MS = 200;
/** A silent stream says that it lives. */
const HEARTBEAT_MS = 1_000;

/** What a stream of a file or of logs is made of; neither data nor event is a sign of life. */
export interface Piece {
  readonly data?: Buffer;
  /** The file, relative to the allocation's directory. */
  readonly file?: string;
  /** The place in the file after this piece. */
  readonly offset?: number;
  /** `file truncated` or `file deleted`. */
  readonly event?: string;
}

/** Bytes of one open file from a position to its end at that moment. */
export async function* readToEnd(handle: FileHandle, from: number): AsyncGenerator<Buffer> {
  for (let position = from; ;) {
    const { bytesRead, buffer } = await handle.read(Buffer.allocUnsafe(FRAME_BYTES), 0, FRAME_BYTES, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/** Reads one file, and goes on with what is written to it if `follow` is set. Every look opens the file anew: it may have been replaced. */
export async function* followFile(options: {
  open: () => Promise<FileHandle>;
  file: string;
  offset: number;
  origin: "start" | "end";
  follow: boolean;
  clock: Clock;
  signal: AbortSignal;
}): AsyncGenerator<Piece> {
  const { open, file, offset, origin, follow, clock, signal } = options;
  let position: number | undefined;
  while (!signal.aborted) {
    let handle: FileHandle;
    try {
      handle = await open();
    } catch (error) {
      if (position === undefined) throw error;
      yield { event: "file deleted", file, offset: position };
      return;
    }
    try {
      const { size } = await handle.stat();
      position ??= origin === "end" ? Math.max(0, size - offset) : offset;
      if (size < position) {
        yield { event: "file truncated", file, offset: 0 };
        position = 0;
      }
      for await (const data of readToEnd(handle, position)) {
        position += data.length;
        yield { data, file, offset: position };
      }
    } finally {
      await handle.close();
    }
    if (!follow) return;
    yield {};
    await pause(clock, POLL_MS, signal);
  }
}

/** Pieces as JSON frames (`Data` in base64), one after the other without anything between them; `{}` is a sign of life. */
export async function* jsonFrames(pieces: AsyncIterable<Piece>, clock: Clock): AsyncGenerator<Buffer> {
  let lastMs = clock.monotonicMs();
  for await (const { data, file, offset, event } of pieces) {
    if (data === undefined && event === undefined) {
      if (clock.monotonicMs() - lastMs < HEARTBEAT_MS) continue;
      yield Buffer.from("{}");
    } else {
      const frame = {
        ...(data && { Data: data.toString("base64") }),
        ...(event !== undefined && { FileEvent: event }),
        File: file,
        Offset: offset,
      };
      yield Buffer.from(JSON.stringify(frame));
    }
    lastMs = clock.monotonicMs();
  }
}

/** The bytes alone. */
export async function* plainBytes(pieces: AsyncIterable<Piece>): AsyncGenerator<Buffer> {
  for await (const { data } of pieces) if (data !== undefined) yield data;
}
