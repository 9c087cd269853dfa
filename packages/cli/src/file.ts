import { readFileSync } from "node:fs";

import { decodeText } from "@steppe/shared/text";

import { errors, fileReason } from "./errors.js";

/** A file's bytes; `-` is the standard input. @throws `file` */
export function readFile(path: string): Buffer {
  try {
    return readFileSync(path === "-" ? 0 : path);
  } catch (error) {
    throw errors.file({ path, reason: fileReason(error) }, error);
  }
}

/** The name of a path in error messages. */
export const nameOf = (path: string): string => (path === "-" ? "<stdin>" : path);

/** A file's text; `-` is the standard input. @throws if the file is unreadable or is not text */
export function readText(path: string): string {
  return decodeText(readFile(path), nameOf(path));
}

/** For a file that cannot be the standard input or output. Without this check, `-` would name a file. */
export function refuseDash(path: string | undefined, what: string): void {
  if (path === "-") throw errors.invalid({ reason: `${what} cannot be "-": give a path, or ./- for that name` });
}
