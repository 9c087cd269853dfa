import { dirname, join } from "node:path";

import { staticFiles } from "@steppe/pipeline";
import { findPackageFile } from "@steppe/shared/package-file";

/** The path of the web interface. `/` redirects to it. */
const UI_PATH = "/ui";

/** The mount that serves the web interface on an agent's HTTP server. */
export function webInterface(): Record<string, ReturnType<typeof staticFiles>> {
  return { [UI_PATH]: staticFiles(builtFiles) };
}

/** Resolved at the first request, so that an agent also runs if the web interface is not installed or built. */
function builtFiles(): string {
  return join(dirname(findPackageFile("@steppe/ui/package.json", import.meta.url)), "dist/static");
}

/** Whether a path belongs to the web interface, which every agent serves itself. */
export function isWebInterface(path: string): boolean {
  return path === "/" || path === UI_PATH || path.startsWith(`${UI_PATH}/`);
}
