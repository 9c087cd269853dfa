import http, { type IncomingMessage, type Server, type ServerOptions, type ServerResponse } from "node:http";
import https from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { TLSSocket } from "node:tls";

import compression from "compression";
import { assert, errorMessage, systemClock } from "@steppe/shared";
import express, { type Express, type NextFunction } from "express";

import { reserveOpenFiles, type ServerTls } from "@steppe/peers";
import { type ApiOptions, createApiMiddleware, fail, type Middleware, send } from "./api-middleware.js";
import { httpErrors } from "../errors.js";
import { noteAcceptedConnection } from "../request-queue.js";
import { acceptUpgrades, closeUpgraded, UPGRADE_OPTIONS } from "./upgrades.js";

export interface HttpServerOptions extends ApiOptions {
  /** Middleware by path, for static files and other pages. It runs after the API, and its responses are compressed. */
  readonly mounts?: Readonly<Record<string, Middleware>>;
  /** The certificates for HTTPS. Without them the server uses plain HTTP. */
  readonly tls?: ServerTls | undefined;
}

/** Longer than the idle timeout of common clients and load balancers, so that the server is not the one to close. */
const KEEP_ALIVE_MS = 75_000;
const HEADERS_TIMEOUT_MS = 30_000;
/** With the URL. Node's 16 KiB are too few for long filters, and for the cookies of single sign-on proxies. */
const HEADER_BYTES_MAX = 128 * 1024;

/** The HTTP server of the API. `listen` starts it. */
export function createHttpServer(options: HttpServerOptions): Server {
  const server = createServer(createApp(options), options.tls);
  options.limiter?.watch(server);
  server.on("connection", noteAcceptedConnection);
  reserveOpenFiles(server, "client", options.logger);
  acceptUpgrades(server, options);
  server.maxRequestsPerSocket = 0;
  server.timeout = 0;
  return server;
}

function createServer(app: Express, tls: ServerTls | undefined): Server {
  const options: ServerOptions = {
    ...presetPrototypes(app),
    ...UPGRADE_OPTIONS,
    keepAliveTimeout: KEEP_ALIVE_MS,
    headersTimeout: HEADERS_TIMEOUT_MS,
    // No timeout: uploads of snapshots can be slow, and blocking queries and streams have no fixed length.
    requestTimeout: 0,
    maxHeaderSize: HEADER_BYTES_MAX,
    noDelay: true,
    insecureHTTPParser: false,
  };
  if (tls === undefined) {
    // A client that closes its sending side after the request, as `nc -N` does, still gets its response.
    return Object.assign(http.createServer(options, app), { httpAllowHalfOpen: true });
  }
  const server = https.createServer({ ...options, ...tls.options }, app);
  tls.attach(server);
  server.on("tlsClientError", rejectPlainHttp);
  return server;
}

const WRONG_SCHEME = "Client sent an HTTP request to an HTTPS server.\n";

/** Replies 400 to plain HTTP on the HTTPS port. Node would close the connection without a response. */
function rejectPlainHttp(error: NodeJS.ErrnoException, encrypted: TLSSocket): void {
  if (error.code !== "ERR_SSL_HTTP_REQUEST") return;
  // Node has no public property for the underlying TCP socket.
  const { _parent: connection } = encrypted as { _parent?: Socket };
  const headers = `Connection: close\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: ${WRONG_SCHEME.length}`;
  connection?.end(`HTTP/1.1 400 Bad Request\r\n${headers}\r\n\r\n${WRONG_SCHEME}`);
}

/**
 * Starts listening. Port 0 picks a free one.
 * @throws `portInUse`, `listenFailed`
 */
export function listen(server: Server, host: string, port: number): Promise<AddressInfo> {
  return new Promise((resolve, reject) => {
    const fail = (error: NodeJS.ErrnoException): void => {
      const reason = errorMessage(error);
      reject(
        error.code === "EADDRINUSE"
          ? httpErrors.portInUse({ host, port }, error)
          : httpErrors.listenFailed({ host, port, reason }, error),
      );
    };
    server.once("error", fail);
    server.listen({ host, port, backlog: 1024 }, () => {
      server.off("error", fail);
      const address = server.address();
      assert(typeof address === "object" && address !== null, "a server that listens on a port has an address");
      resolve(address);
    });
  });
}

/** Stops listening, waits `graceMs` for running requests, and then closes the rest (blocking queries, streams). */
export function closeServer(server: Server, graceMs = 500): Promise<void> {
  return new Promise((resolve) => {
    const timer = systemClock.after(graceMs, () => {
      server.closeAllConnections();
      closeUpgraded(server);
    });
    server.close(() => {
      timer.clear();
      resolve();
    });
    server.closeIdleConnections();
  });
}

/** The Express app: first the API, then the mounts, then 404. */
function createApp(options: HttpServerOptions): Express {
  const { pipeline, logger, mounts = {} } = options;
  const app = express();
  app.disable("x-powered-by");
  app.disable("etag");
  app.set("query parser", "simple");
  app.use(createApiMiddleware(options));
  for (const [path, handler] of Object.entries(mounts)) app.use(path, compression(), handler);
  app.use((request: IncomingMessage, response: ServerResponse) => {
    send(response, pipeline.notFound(request.url ?? ""), logger);
  });
  // Express recognizes an error handler by its four parameters.
  app.use((error: unknown, request: IncomingMessage, response: ServerResponse, _next: NextFunction) => {
    fail(request, response, error, logger);
  });
  return app;
}

type Constructor<T> = new (...parameters: never[]) => T;

/**
 * Express changes the prototype of every request and response, which deoptimizes them in V8 and costs three quarters of
 * the speed. It leaves objects alone that already have its prototype, so these classes create them with it.
 */
function presetPrototypes(app: Express): {
  IncomingMessage: typeof IncomingMessage;
  ServerResponse: typeof ServerResponse;
} {
  return {
    IncomingMessage: withPrototype(http.IncomingMessage, app.request),
    ServerResponse: withPrototype(http.ServerResponse, app.response),
  };
}

/**
 * A subclass of `base` whose instances have this prototype. It is a function, because a class's `prototype` cannot be
 * replaced.
 */
function withPrototype<C extends Constructor<object>>(base: C, prototype: object): C {
  const parent = base as unknown as { call(self: object, ...parameters: unknown[]): void };
  function Preset(this: object, first: unknown, second: unknown): void {
    parent.call(this, first, second);
  }
  Object.setPrototypeOf(Preset, base);
  Preset.prototype = prototype;
  return Preset as unknown as C;
}
