import { createHash } from "node:crypto";
import { stat } from "node:fs/promises";

import { bootId } from "@steppe/linux";

/** Identifies a directory in one boot of one machine. It stays the same if the directory is renamed, but not copied. */
export async function directoryLocation(directory: string): Promise<string> {
  const { dev, ino } = await stat(directory);
  return createHash("sha256")
    .update(`${await bootId()} ${dev} ${ino}`)
    .digest("hex")
    .slice(0, 12);
}
