import * as http from "node:http";
import * as http2 from "node:http2";
import type { Server } from "node:net";

import type { ExposedPath } from "./messages.js";
import { ignoreError } from "./relay.js";

const IDLE_TIMEOUT_MS = 60_000;
/** Hop-by-hop headers. Without `upgrade`, a caller cannot turn the connection into one that reaches other paths. */
const DROPPED_HEADERS = ["connection", "keep-alive", "proxy-connection", "upgrade", "http2-settings"];

/** Serves the paths of one port without TLS or intentions. Only an exact path matches, with any query. */
export function exposedServer(paths: readonly ExposedPath[]): Server {
  const find = (url = ""): ExposedPath | undefined => paths.find(({ path }) => path === url.split("?", 1)[0]);
  if (paths.some(({ protocol }) => protocol === "http2")) {
    const server = http2.createServer({ settings: { maxConcurrentStreams: 100 } }).setTimeout(IDLE_TIMEOUT_MS);
    return server.on("stream", (stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders) => {
      const exposed = find(headers[":path"]);
      stream.on("error", ignoreError);
      if (exposed) forwardStream(stream, headers, exposed);
      else if (!stream.closed) stream.respond({ ":status": 404 }, { endStream: true });
    });
  }
  const server = http.createServer((request, response) => {
    const exposed = find(request.url);
    if (!exposed) return void response.writeHead(404).end("This path is not exposed\n");
    try {
      forwardRequest(request, response, exposed);
    } catch {
      // Node's client refuses some paths and headers that its server accepts.
      response.writeHead(400).end();
    }
  });
  return server.setTimeout(IDLE_TIMEOUT_MS);
}

const endToEnd = (headers: http.IncomingHttpHeaders): http.OutgoingHttpHeaders =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !DROPPED_HEADERS.includes(name)));

function forwardRequest(request: http.IncomingMessage, response: http.ServerResponse, { target }: ExposedPath): void {
  const { method, url: path, headers } = request;
  const outgoing = http.request({ ...target, method, path, headers: endToEnd(headers), agent: false }, (answer) => {
    const status = answer.statusCode ?? 0;
    response.writeHead(status < 200 ? 502 : status, endToEnd(answer.headers));
    answer.on("error", () => response.destroy()).pipe(response);
  });
  outgoing.on("error", (error) => {
    if (response.headersSent) response.destroy();
    else response.writeHead(503).end(`The application does not answer: ${error.message}\n`);
  });
  response.on("close", () => outgoing.destroy());
  request.pipe(outgoing);
}

/** Passes trailers on too, because gRPC has its status there. */
function forwardStream(
  stream: http2.ServerHttp2Stream,
  headers: http2.IncomingHttpHeaders,
  exposed: ExposedPath,
): void {
  const { host, port } = exposed.target;
  const session = http2.connect(`http://${host.includes(":") ? `[${host}]` : host}:${port}`).on("error", ignoreError);
  stream.on("close", () => session.destroy());
  const fail = (): void => stream.close(http2.constants.NGHTTP2_INTERNAL_ERROR);
  // Node throws for headers that it accepts but does not send, and for a stream that the caller has just closed.
  const attempt = (action: () => void): void => {
    try {
      action();
    } catch {
      fail();
    }
  };
  attempt(() => {
    const outgoing = session.request(headers, { endStream: false }).on("error", fail);
    let trailers: http2.OutgoingHttpHeaders = {};
    outgoing.on("trailers", (received: http2.IncomingHttpHeaders) => (trailers = received));
    stream.on("wantTrailers", () => attempt(() => stream.sendTrailers(trailers)));
    outgoing.on("response", (answer, flags) =>
      attempt(() => {
        const endStream = (flags & http2.constants.NGHTTP2_FLAG_END_STREAM) !== 0;
        stream.respond(answer, { endStream, waitForTrailers: !endStream });
        if (!endStream) outgoing.pipe(stream);
      }),
    );
    stream.pipe(outgoing);
  });
}
