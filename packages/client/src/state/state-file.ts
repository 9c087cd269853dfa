// The agent's small JSON files. Each has a copy with a checksum, from which it is repaired.
import { readdir, rm } from "node:fs/promises";
import * as path from "node:path";

import { errorMessage, type Logger } from "@steppe/shared";
import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { errors } from "../errors/index.js";

const copyOf = (file: string): string => `${file}.copy`;

/** Returns undefined if there is no such file yet. `loss` says what deleting it costs. @throws `stateUnreadable` */
export async function readState<T>(file: string, loss: string, logger?: Logger): Promise<T | undefined> {
  let text: string | undefined;
  let value: T;
  let copy: { value: T } | undefined;
  try {
    text = await readIfExists(file);
    const copyText = await readIfExists(copyOf(file));
    if (text === undefined && copyText === undefined) return undefined;
    copy = parseChecked(copyText ?? "");
    // Earlier releases wrote no copy.
    value = copy ? copy.value : (JSON.parse(text ?? "") as T);
  } catch (error) {
    const remedy = `Restore it from a backup, or delete it and ${copyOf(file)}: ${loss}`;
    throw errors.stateUnreadable({ file, reason: errorMessage(error), remedy }, error);
  }
  if (copy && text === JSON.stringify(value)) return value;
  if (copy) logger?.warn("a file of the client's state differs from its copy, and is repaired", { file });
  // A full disk must not keep the agent from starting.
  await writeState(file, value).catch((error: unknown) =>
    logger?.warn("cannot write a file of the client's state", { file, error: errorMessage(error) }),
  );
  return value;
}

/** The copy is written first, because it counts if the two differ. */
export async function writeState(file: string, value: unknown): Promise<void> {
  await writeDurably(copyOf(file), withChecksum({ value }));
  await writeDurably(file, JSON.stringify(value));
}

/** An earlier release changes the files but not their copies, which would then undo its changes. */
export async function removeCopiesIn(directory: string): Promise<void> {
  const names = await readdir(directory).catch((): string[] => []);
  for (const name of names) if (name.endsWith(copyOf(".json"))) await rm(path.join(directory, name));
}
