import { execFile } from "node:child_process";
import { constants } from "node:fs";
import { access, stat } from "node:fs/promises";
import * as path from "node:path";

const TIMEOUT_MS = 10_000;
const SYSTEM_DIRECTORIES = ["/usr/bin", "/bin", "/usr/sbin", "/sbin"];

/** Finds programs in the system's directories, ignoring PATH. Returns a message if one is not installed. */
export async function findPrograms<Name extends string>(
  names: readonly Name[],
): Promise<Readonly<Record<Name, string>> | string> {
  const found: Partial<Record<Name, string>> = {};
  for (const name of names) {
    for (const directory of SYSTEM_DIRECTORIES) {
      const file = path.join(directory, name);
      if (found[name] === undefined && (await isExecutable(file))) found[name] = file;
    }
    if (found[name] === undefined) return `the program ${name} is not installed`;
  }
  return found as Record<Name, string>;
}

/**
 * Returns the first program that is a stripped-down variant, such as BusyBox's, or undefined. Those of util-linux and
 * coreutils are recognized by their support for `--version`.
 */
export function findLimitedProgram(programs: readonly string[]): Promise<string | undefined> {
  const script = 'for program; do "$program" --version >/dev/null 2>&1 || { echo "$program"; break; }; done';
  return new Promise((resolve) => {
    execFile("/bin/sh", ["-c", script, "sh", ...programs], { timeout: TIMEOUT_MS }, (_error, stdout) =>
      resolve(stdout.trim() || undefined),
    );
  });
}

/** The path of `setsid`, or undefined if it is not installed. */
export async function findSetsid(): Promise<string | undefined> {
  const found = await findPrograms(["setsid"]);
  return typeof found === "string" ? undefined : found.setsid;
}

export async function isExecutable(file: string): Promise<boolean> {
  try {
    await access(file, constants.X_OK);
    return (await stat(file)).isFile();
  } catch {
    return false;
  }
}
