import { readFileSync } from "node:fs";

import { findPackageFile } from "@steppe/shared/package-file";

/** The Nomad version that this API reports. Constraints on `${attr.nomad.version}` are checked against it. */
export const NOMAD_VERSION = "1.10.5";

let cached: string | undefined;

/** Steppe's version, from the package's manifest. */
export function version(): string {
  if (cached === undefined) {
    const manifest = readFileSync(findPackageFile("@steppe/agent/package.json", import.meta.url), "utf8");
    cached = (JSON.parse(manifest) as { version: string }).version;
  }
  return cached;
}
