import type { FileHandle } from "node:fs/promises";

import { type Clock, pause } from "@steppe/shared";

/** The maximum payload of one frame. */
const FRAME_BYTES = 64 * 1024;
/** How often a followed file is polled. */
export const POLL_MS = 200;
/** An idle stream sends a heartbeat at this interval. */
const HEARTBEAT_MS = 1_000;

/** One item of a file or log stream. An item with neither data nor event is a heartbeat. */
export interface StreamItem {
  readonly data?: Buffer;
  /** The file, relative to the allocation's directory. */
  readonly file?: string;
  /** The offset in the file after this item's data. */
  readonly offset?: number;
  /** `file truncated` or `file deleted`. */
  readonly event?: string;
}

/** Reads an open file from a position to its current end. */
export async function* readToEnd(handle: FileHandle, from: number): AsyncGenerator<Buffer> {
  for (let position = from; ;) {
    const { bytesRead, buffer } = await handle.read(Buffer.allocUnsafe(FRAME_BYTES), 0, FRAME_BYTES, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/**
 * Reads a file and, with `follow`, whatever is appended to it. Every poll reopens it, because it may have been
 * replaced.
 */
export async function* followFile(options: {
  open: () => Promise<FileHandle>;
  file: string;
  offset: number;
  origin: "start" | "end";
  follow: boolean;
  clock: Clock;
  signal: AbortSignal;
}): AsyncGenerator<StreamItem> {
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

/** Encodes the items as JSON frames with `Data` in base64 and no separators. `{}` is a heartbeat. */
export async function* jsonFrames(pieces: AsyncIterable<StreamItem>, clock: Clock): AsyncGenerator<Buffer> {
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

/** Yields only the items' data. */
export async function* plainBytes(pieces: AsyncIterable<StreamItem>): AsyncGenerator<Buffer> {
  for await (const { data } of pieces) if (data !== undefined) yield data;
}
