import { execFile } from "node:child_process";
import { readdir } from "node:fs/promises";
import * as path from "node:path";

import { isExecutable } from "@steppe/linux";

const PREFIX = "qemu-system-";
const VERSION_TIMEOUT_MS = 20_000;

/** The architecture of an emulator, such as `x86_64`. Jobs and settings may also give the program's name. */
export const architectureOf = (name: string): string => (name.startsWith(PREFIX) ? name.slice(PREFIX.length) : name);

/** The paths of the emulators on the agent's PATH, by architecture. An empty `allowlist` allows all. */
export async function findEmulators(allowlist: readonly string[]): Promise<Map<string, string>> {
  const allowed = allowlist.map(architectureOf);
  const found = new Map<string, string>();
  for (const directory of (process.env["PATH"] ?? "").split(":").filter((entry) => path.isAbsolute(entry))) {
    const names = (await readdir(directory).catch(() => [])).filter((name) => name.startsWith(PREFIX));
    for (const name of names.sort()) {
      const [architecture, file] = [architectureOf(name), path.join(directory, name)];
      if (found.has(architecture) || (allowed.length > 0 && !allowed.includes(architecture))) continue;
      if (await isExecutable(file)) found.set(architecture, file);
    }
  }
  return found;
}

/** Undefined if the program does not run. */
export function emulatorVersion(program: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    execFile(program, ["-version"], { timeout: VERSION_TIMEOUT_MS }, (_error, stdout) =>
      resolve(/version (\d[\d.]*)/.exec(stdout)?.[1]),
    );
  });
}
