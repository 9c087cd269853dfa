import type { ClientRequest } from "node:http";
import type { Readable } from "node:stream";

/**
 * For a request on a keep-alive connection that is being destroyed with an error. If its whole response has arrived,
 * Node 20 removes the socket's listener before it emits the error there, which would end the process.
 */
export const ignoreSocketError = ({ socket }: ClientRequest): void => void socket?.once("error", () => undefined);

export function destroyRequest(request: ClientRequest, error: Error): void {
  ignoreSocketError(request);
  request.destroy(error);
}

/** Unlike a pipeline, this leaves the body open after a failure, because it can be a request that needs a response. */
export function sendBody(body: Readable, request: ClientRequest): void {
  body.on("error", (error) => destroyRequest(request, error)).pipe(request);
  // After an early response the rest of the body may never come, and the connection would stay open.
  request.on("response", (response) => response.on("end", () => request.writableEnded || request.destroy()));
}
