import { once } from "node:events";
import { createServer, type IncomingMessage, request, type ServerResponse } from "node:http";

import { Target } from "../target.js";

type Hook = (method: string, url: string) => Promise<string | void>;

/**
 * Forwards to a cluster, and awaits a hook before each request and another before its response. If the first returns a
 * text, the request is answered with that text and status 500.
 */
export async function startProxy(target: Target, beforeRequest: Hook, beforeResponse?: Hook) {
  async function forward(incoming: IncomingMessage, outgoing: ServerResponse) {
    const { url, method, headers } = incoming;
    const body = Buffer.concat(await incoming.toArray());
    const failure = await beforeRequest(method, url);
    if (failure) return void outgoing.writeHead(500).end(failure);
    const [response] = await once(
      request(target.address + url, { method, headers, agent: false }).end(body),
      "response",
    );
    const answer = Buffer.concat(await response.toArray());
    await beforeResponse?.(method, url);
    outgoing.writeHead(response.statusCode, response.headers).end(answer);
  }
  const server = createServer((incoming, outgoing) => void forward(incoming, outgoing).catch(() => outgoing.destroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const stop = () => Promise.resolve(server.close().closeAllConnections());
  return Object.assign(new Target(`http://127.0.0.1:${server.address().port}`, stop), { [Symbol.asyncDispose]: stop });
}
