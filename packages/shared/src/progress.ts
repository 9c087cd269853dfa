import type { ClientRequest } from "node:http";

/**
 * A client that names this option in its `Connection` header accepts responses with status 102 before the final one.
 * Some clients and proxies fail on those. No proxy forwards `Connection`, so only a direct peer can request them.
 */
export const PROGRESS_OPTION = "steppe-progress";
/** The header of such a response: what the server is doing, as a line for people. */
export const PROGRESS_HEADER = "x-steppe-progress";

/** Requests reports of progress. Call it before the request's headers are sent. */
export function acceptProgress(request: ClientRequest, onProgress: (text: string) => void): void {
  request.setHeader("Connection", `keep-alive, ${PROGRESS_OPTION}`);
  request.on("information", ({ headers }) => {
    const text = headers[PROGRESS_HEADER];
    if (typeof text === "string") onProgress(text);
  });
}
