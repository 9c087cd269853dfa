import { isUtf8 } from "node:buffer";
import { closeSync, constants, fstatSync, openSync, readSync, statSync } from "node:fs";

import { errorMessage } from "@steppe/shared";
import { decodeText } from "@steppe/shared/text";

import { FILE_BYTES_MAX } from "./limits.js";
import { FatalProblem } from "./problems.js";

export type ReadFile = (path: string) => string | Uint8Array | undefined;

export function readRegularFile(path: string): Uint8Array | undefined {
  // People name /dev/null to mean "no variables".
  if (path === "/dev/null") return new Uint8Array();
  // Opening a device can have effects, so the type is checked before, and again in case the file was replaced.
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  const notRegular = Object.assign(new Error("it is not a regular file"), stats.isDirectory() && { code: "EISDIR" });
  if (!stats.isFile()) throw notRegular;
  const descriptor = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    if (!fstatSync(descriptor).isFile()) throw notRegular;
    return readBounded(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** For `-env-file <(sops -d secrets.env)`. A file that a Compose file names must not be able to block the command. */
export function readFileOrPipe(path: string): Uint8Array | undefined {
  if (!statSync(path, { throwIfNoEntry: false })?.isFIFO()) return readRegularFile(path);
  const descriptor = openSync(path, constants.O_RDONLY);
  try {
    return readBounded(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/** Reads one byte more than the limit, so that `decodeFile` can tell that the file is too large. */
function readBounded(descriptor: number): Uint8Array {
  const buffer = Buffer.allocUnsafe(FILE_BYTES_MAX + 1);
  let length = 0;
  for (let read = -1; read !== 0 && length < buffer.length; length += read)
    read = readSync(descriptor, buffer, length, buffer.length - length, null);
  return buffer.subarray(0, length);
}

/** Gives the same text however an editor has saved the file: its encoding, line ends and markers do not matter. */
export function decodeFile(content: string | Uint8Array, file: string): string {
  if (Buffer.byteLength(content) > FILE_BYTES_MAX)
    throw new FatalProblem({ file, line: 1 }, `The file is too large: the limit is ${FILE_BYTES_MAX >> 20} MiB.`);
  let text: string;
  try {
    text = typeof content === "string" ? content : decodeText(content, "The file");
  } catch (error) {
    const message = errorMessage(error);
    const line = /^The file:(\d+)/.exec(message)?.[1];
    // The position is enough: the byte may be part of a password.
    if (line !== undefined)
      throw new FatalProblem({ file, line: Number(line) }, "This line is not UTF-8. Save the file as UTF-8.");
    throw new FatalProblem({ file, line: 1 }, `${message}.`);
  }
  text = text.replace(/^\uFEFF+/, "").replace(/\r\r\n|\r\n?/g, "\n");
  const trimmed = text.trimEnd();
  // Ctrl-Z is the end-of-file marker of DOS.
  return trimmed.endsWith("\x1a") ? trimmed.slice(0, -1) : text;
}

/** Compose accepts any encoding in the comments of an env file. */
export function withoutForeignComments(content: string | Uint8Array): string | Uint8Array {
  if (typeof content === "string" || content.length > FILE_BYTES_MAX || content.includes(0) || isUtf8(content))
    return content;
  const lines = Buffer.from(content).toString("latin1");
  return Buffer.from(
    lines.replace(/^[ \t]*#.*/gm, (line) => (isUtf8(Buffer.from(line, "latin1")) ? line : "")),
    "latin1",
  );
}
