import { readFileSync } from "node:fs";

import { findPackageFile } from "@steppe/shared/package-file";

/** The Nomad version that this API reports. Constraints on `${attr.nomad.version}` are checked against it. */
export const NOMAD_VERSION = "1.10.5";

interface Manifest {
  readonly version: string;
  /** The build adds this field to the bundled program's copy of the manifest. */
  readonly revision?: string;
}

let cached: Manifest | undefined;

function manifest(): Manifest {
  cached ??= JSON.parse(
    readFileSync(findPackageFile("@steppe/agent/package.json", import.meta.url), "utf8"),
  ) as Manifest;
  return cached;
}

/** Steppe's version, from the package's manifest. */
export const version = (): string => manifest().version;

/** The commit that was built. Empty if the build did not know it, or if the packages run without being bundled. */
export const revision = (): string => manifest().revision ?? "";
