// What a proxy has been given. The agent keeps that in the task's record, which only it can write. So a standby that
// reloads the proxy first writes the new layout to a file, which counts until an agent has moved it into the record.
import { readFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";

import { parseChecked, withChecksum } from "@steppe/shared/checksum";
import type { IngressCertificates } from "@steppe/structs";

import type { Layout } from "./caddy-configuration.js";

/** Caddy reads its trusted certificate once, so the task keeps the first one. */
export interface Given extends Layout, Pick<IngressCertificates, "LoopbackCertificate" | "LoopbackKey"> {
  readonly certificatesHash?: string;
  /** Of the configuration before this one, which serves until it has drained. */
  readonly former?: Required<Pick<Layout, "routes" | "routeSets" | "addresses">>;
}

/** The secrets never change, and are left out. */
export async function writeLayout(file: string, given: Given): Promise<void> {
  const layout = { ...given, password: undefined, LoopbackCertificate: undefined, LoopbackKey: undefined };
  await writeFile(`${file}.tmp`, withChecksum(layout), { mode: 0o600 });
  await rename(`${file}.tmp`, file);
}

/** Returns `given` itself if no standby has changed it. */
export function withLayout(given: Given, file: string): Given {
  try {
    const layout = parseChecked<Partial<Given>>(readFileSync(file, "utf8"));
    return layout ? { ...given, ...layout } : given;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return given;
    throw error;
  }
}
