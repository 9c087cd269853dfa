import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { fileURLToPath } from "node:url";

import { describe, test } from "@jest/globals";

interface Declarations {
  readonly describe: (name: string, body: () => void) => void;
  readonly test: (name: string, body: () => void | Promise<void>, timeoutMs?: number) => void;
}

/**
 * `describe` and `test` for tests that need something that a machine may lack. `missing` says what it lacks, and is
 * empty or undefined if it has everything. The summary lists each skipped test with this reason. In CI it fails.
 */
export function unlessMissing(missing: string | undefined): Declarations {
  if (missing === undefined || missing === "") return { describe, test };
  return {
    describe: (name, body) => describe.skip(`${name} [skipped: ${missing}]`, body),
    test: (name, body) => test.skip(`${name} [skipped: ${missing}]`, body),
  };
}

/** For tests that read recordings from `../shared`, which is no part of a clone. */
export const withShared = unlessMissing(
  existsSync(fileURLToPath(new URL("../../../shared/golden", import.meta.url)))
    ? undefined
    : "../shared, the recordings of other programs, is not beside the repository",
);

export const missingRoot = process.getuid?.() === 0 ? undefined : "needs root";

export function missingPrograms(...names: readonly string[]): string | undefined {
  const directories = (process.env["PATH"] ?? "").split(delimiter);
  const missing = names.filter((name) => !directories.some((directory) => existsSync(join(directory, name))));
  return missing.length === 0 ? undefined : `not on the PATH: ${missing.join(", ")}`;
}
