import { dirname, join } from "node:path";
import { TLSSocket } from "node:tls";

import { type Middleware, staticFiles } from "@steppe/pipeline";
import { findPackageFile } from "@steppe/shared/package-file";

/** The path of the web interface. `/` redirects to it. */
const UI_PATH = "/ui";

/** The mount that serves the web interface on an agent's HTTP server. */
export function webInterface(): Record<string, ReturnType<typeof staticFiles>> {
  return { [UI_PATH]: staticFiles(builtFiles) };
}

/** The pages that need Nomad's API, by their first path segment. */
const NOMAD_PAGES = /^\/(?:jobs|allocations|clients|tokens)(?:[/?]|$)/;

/**
 * The web interface on the port of the Consul API. That port must not expose Nomad's API, so it has only the pages for
 * services, the mesh, keys and sessions. Links to the others are redirected to `mainPort`.
 */
export function consulWebInterface(mainPort: number): Record<string, Middleware> {
  const serve = staticFiles(builtFiles, "consul.html");
  return {
    [UI_PATH]: (request, response) => {
      const { url = "", headers, socket } = request;
      if (!NOMAD_PAGES.test(url)) return serve(request, response);
      const host = (headers.host ?? "localhost").replace(/:\d+$/, "");
      const scheme = socket instanceof TLSSocket ? "https" : "http";
      response.writeHead(307, { Location: `${scheme}://${host}:${mainPort}${UI_PATH}${url}` }).end();
    },
  };
}

/** Resolved at the first request, so that an agent also runs if the web interface is not installed or built. */
function builtFiles(): string {
  return join(dirname(findPackageFile("@steppe/ui/package.json", import.meta.url)), "dist/static");
}

/** Whether a path belongs to the web interface, which every agent serves itself. */
export function isWebInterface(path: string): boolean {
  return path === "/" || path === UI_PATH || path.startsWith(`${UI_PATH}/`);
}
