import type { ClientRequest } from "node:http";

/**
 * For a request on a keep-alive connection that is being destroyed with an error. If its whole response has arrived,
 * Node 20 removes the socket's listener before it emits the error there, which would end the process.
 */
export const ignoreSocketError = ({ socket }: ClientRequest): void => void socket?.once("error", () => undefined);

export function destroyRequest(request: ClientRequest, error: Error): void {
  ignoreSocketError(request);
  request.destroy(error);
}
