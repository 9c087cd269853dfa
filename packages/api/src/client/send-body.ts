import type { ClientRequest } from "node:http";
import type { Readable } from "node:stream";

/** Unlike a pipeline, this leaves the body open after a failure, because it can be a request that needs a response. */
export function sendBody(body: Readable, request: ClientRequest): void {
  body.on("error", (error) => request.destroy(error)).pipe(request);
  // After an early response the rest of the body may never come, and the connection would stay open.
  request.on("response", (response) => response.on("end", () => request.writableEnded || request.destroy()));
}
