import * as http from "node:http";
import type { AddressInfo } from "node:net";

export interface StandInRequest {
  readonly method: string;
  /** Below the API's version. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: http.IncomingHttpHeaders;
  readonly body: unknown;
}

interface StandInOptions {
  readonly oldest?: string;
  readonly newest?: string;
  readonly socket?: string;
  /** The name by which Podman is told from Docker. */
  readonly component?: string;
}

type Answer = (request: StandInRequest, response: http.ServerResponse) => void;

const servers: http.Server[] = [];

export function closeStandIns(): void {
  for (const server of servers.splice(0)) {
    server.close();
    server.closeAllConnections();
  }
}

/**
 * Stands in for an engine that is not in reach: it refuses versions of the API, and greets, as Docker Engine 29.1 does
 * (moby, daemon/server/middleware/version.go and daemon/server/router/system). The rest is `answer`'s.
 */
export async function startStandIn(
  answer: Answer,
  { oldest = "1.44", newest = "1.52", socket, component }: StandInOptions = {},
): Promise<string> {
  const server = http.createServer((request, response) => void respond(request, response));
  const respond = async (request: http.IncomingMessage, response: http.ServerResponse): Promise<void> => {
    const url = new URL(request.url ?? "/", "http://engine");
    const [, version = newest, path = url.pathname] = /^\/v(\d+\.\d+)(\/.*)$/.exec(url.pathname) ?? [];
    response.setHeader("Server", "Docker/29.1.3 (linux)").setHeader("Api-Version", newest);
    const fail = (message: string): unknown => response.writeHead(400).end(JSON.stringify({ message }));
    const minor = (text: string): number => Number(text.split(".")[1]);
    if (minor(version) < minor(oldest))
      return void fail(
        `client version ${version} is too old. Minimum supported API version is ${oldest}, please upgrade your client to a newer version`,
      );
    if (minor(version) > minor(newest))
      return void fail(`client version ${version} is too new. Maximum supported API version is ${newest}`);
    if (path === "/_ping") return void response.end("OK");
    const Components = component === undefined ? undefined : [{ Name: component }];
    const about = { Version: "29.1.3", ApiVersion: newest, MinAPIVersion: oldest, Os: "linux", Components };
    if (path === "/version") return void response.end(JSON.stringify(about));
    const chunks: Buffer[] = [];
    try {
      for await (const chunk of request) chunks.push(chunk as Buffer);
    } catch {
      // An engine ignores a request that its client has broken off.
      return;
    }
    const text = Buffer.concat(chunks).toString();
    const body: unknown = text.startsWith("{") ? JSON.parse(text) : text;
    answer({ method: request.method ?? "", path, query: url.searchParams, headers: request.headers, body }, response);
  };
  servers.push(server);
  await new Promise<void>((resolve) =>
    server.listen(socket ? { path: socket } : { port: 0, host: "127.0.0.1" }, resolve),
  );
  return socket ? `unix://${socket}` : `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
