import { dirname, join } from "node:path";

import { staticFiles } from "@steppe/pipeline";
import { findPackageFile } from "@steppe/shared/package-file";

/** Where the web interface is served. `/` leads there. */
const UI_PATH = "/ui";

/** The web interface, as what an agent's HTTP server serves beside the API. */
export function webInterface(): Record<string, ReturnType<typeof staticFiles>> {
  return { [UI_PATH]: staticFiles(builtFiles) };
}

/** Looked for when somebody asks: an agent runs just as well where the web interface has not been installed or built. */
function builtFiles(): string {
  return join(dirname(findPackageFile("@steppe/ui/package.json", import.meta.url)), "dist/static");
}

/** Paths that are not the API's: every agent answers them itself. */
export function isWebInterface(path: string): boolean {
  return path === "/" || path === UI_PATH || path.startsWith(`${UI_PATH}/`);
}
