import { execFile } from "node:child_process";
import { readdir } from "node:fs/promises";
import * as path from "node:path";

const TIMEOUT_MS = 5_000;

/** This file in the plugin directory is for earlier releases only: see `filter-remover.ts`. */
export const FILTER_REMOVER = "steppe-filter-remover";

/** A provider's name is a plain file name in the plugin directory. */
export const PROVIDER_NAME = new RegExp(`^(?!${FILTER_REMOVER})[\\w-][\\w.-]*$`);

/**
 * The attributes `plugins.secrets.NAME.version` of this node's secret providers, for job constraints: the built-in
 * `nomad`, and the plugins in the directory. `PROGRAM fingerprint` prints `{"type": "secrets", "version": VERSION}`.
 */
export async function secretProviders(directory: string): Promise<Record<string, string>> {
  const names = (await readdir(directory).catch(() => [])).filter((name) => PROVIDER_NAME.test(name)).sort();
  const versions = await Promise.all(names.map((name) => versionOf(path.join(directory, name))));
  const found = names.flatMap((name, at) => (versions[at] === undefined ? [] : [[name, versions[at]] as const]));
  return Object.fromEntries(
    [...found, ["nomad", "1.0.0"] as const].map(([name, version]) => [`plugins.secrets.${name}.version`, version]),
  );
}

/** Undefined if the plugin reports no version. Jobs can still use it. */
function versionOf(program: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const options = { env: { PATH: process.env["PATH"] }, timeout: TIMEOUT_MS };
    execFile(program, ["fingerprint"], options, (_error, output) => {
      try {
        const { version } = JSON.parse(output) as { version?: unknown };
        resolve(typeof version === "string" ? version : undefined);
      } catch {
        resolve(undefined);
      }
    });
  });
}
