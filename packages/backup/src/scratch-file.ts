import { mkdir, open, unlink, type FileHandle } from "node:fs/promises";
import { join } from "node:path";

import { requireFreeBytes, reserveFor } from "./disk-space.js";

/** Files are read, and zlib's output is passed on, in pieces of this size. Parsing one takes a few milliseconds. */
export const CHUNK_BYTES = 256 * 1024;
const CHECK_EVERY_BYTES = 4 * 1024 * 1024;

/**
 * Opens a temporary file and unlinks it, so that the kernel frees it with the last handle even after a crash. `name`
 * must be unique only among concurrent calls.
 */
export async function openScratchFile(directory: string, name: string): Promise<FileHandle> {
  await mkdir(directory, { recursive: true });
  const path = join(directory, name);
  const handle = await open(path, "wx+", 0o600);
  try {
    await unlink(path);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** Returns a function that appends to the empty file, and rejects with `diskTooFull` before the disk is full. */
export function appenderTo(file: FileHandle, directory: string): (chunk: Buffer) => Promise<void> {
  let [writtenBytes, checkedBytes] = [0, 0];
  return async (chunk) => {
    writtenBytes += chunk.byteLength;
    if (writtenBytes - checkedBytes >= CHECK_EVERY_BYTES) {
      checkedBytes = writtenBytes;
      await requireFreeBytes(directory, CHECK_EVERY_BYTES + reserveFor(writtenBytes));
    }
    await file.writeFile(chunk);
  };
}

/** The file's content from its beginning; the handle stays open. */
export async function* readFileHandle(handle: FileHandle): AsyncGenerator<Buffer> {
  for (let position = 0; ;) {
    // Allocate a new buffer for each chunk, because the consumer may retain it.
    const { bytesRead, buffer } = await handle.read(Buffer.allocUnsafe(CHUNK_BYTES), 0, CHUNK_BYTES, position);
    if (bytesRead === 0) return;
    position += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}
