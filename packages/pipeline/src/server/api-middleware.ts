import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline as pipeStream, Readable } from "node:stream";

import { errorMessage, type Logger } from "@steppe/shared";

import type { HttpLimiter } from "../limits/http-limiter.js";
import { limitNodeConnection } from "../limits/node-connections.js";
import { Admission } from "./admission.js";
import type { ApiResponse } from "../messages/api-message.js";
import { httpErrors } from "../errors.js";
import { isCrossOriginWrite } from "./cross-origin.js";
import { endWithClient, HttpRequest } from "./http-request.js";
import { EMPTY_QUERY, Query } from "../messages/query.js";
import { inRequestedFormat } from "./requested-format.js";
import { ResponseBatch } from "./response-batch.js";
import type { RequestServer } from "../messages/request-server.js";
import { errorResponse } from "../messages/response.js";

/** An Express middleware. It calls `next` for requests that it does not handle. */
export type Middleware = (request: IncomingMessage, response: ServerResponse, next: () => void) => void;

export interface ApiOptions {
  readonly pipeline: RequestServer;
  readonly logger: Logger;
  /** Largest body of a request; default 16 MiB. */
  readonly bodyBytesMax?: number;
  /** Limits on connections and request rates. Without it there are none. */
  readonly limiter?: HttpLimiter | undefined;
  /** Can reject or answer a request before it is routed, including one for a static file or a WebSocket. */
  readonly refuse?: (message: IncomingMessage) => ApiResponse | undefined;
  /** Headers for every response that does not set them itself. */
  readonly headers?: Readonly<Record<string, string>>;
}

const BODY_BYTES_MAX = 16 * 1024 * 1024;
const BATCHED_BYTES_MAX = 8 * 1024;

/**
 * The whole API as one middleware with its own router. Express would try hundreds of routes one by one, and supports
 * neither 405 nor `Allow`. Limits and headers also apply to the requests that are passed to `next`.
 */
export function createApiMiddleware(options: ApiOptions): Middleware {
  const serve = routeRequests(options);
  const commonHeaders = Object.entries(options.headers ?? {});
  const admission = new Admission();
  return (message, response, next) =>
    admission.enter(
      message.socket,
      () => {
        try {
          for (const [name, value] of commonHeaders) response.setHeader(name, value);
          serve(message, response, next);
        } catch (error) {
          fail(message, response, error, options.logger);
        }
      },
      message.url,
    );
}

/** The API for mounting in a user's Express app. That app's own routes get none of our limits, headers or redirects. */
export function createEmbeddedMiddleware(options: ApiOptions): Middleware {
  const api = createApiMiddleware(options);
  return (message, response, next) => {
    const [path = ""] = (message.url ?? "").split("?", 1);
    if (!path.startsWith("/v1/") || options.pipeline.find(path) === undefined) next();
    // A body can be read only once, so the handler would wait for it forever.
    else if (message.readableEnded) send(response, errorResponse(httpErrors.bodyConsumed()), options.logger);
    else api(message, response, next);
  };
}

export function fail(
  { method, url = "" }: IncomingMessage,
  response: ServerResponse,
  error: unknown,
  logger: Logger,
): void {
  logger.error(`${method} ${hideSecrets(url)}: ${errorMessage(error)}`);
  if (response.headersSent) response.destroy();
  else send(response, errorResponse(error), logger);
}

const hideSecrets = (url: string): string => url.replace(/([?&](?:token|secret)=)[^&]*/gi, "$1<hidden>");

function routeRequests(options: ApiOptions): Middleware {
  const { pipeline, logger, limiter, refuse, bodyBytesMax = BODY_BYTES_MAX } = options;
  const batch = new ResponseBatch();
  return (message, response, next) => {
    const refusal = limiter?.refuse(message) ?? limitNodeConnection(message, response) ?? refuse?.(message);
    if (refusal !== undefined) return send(response, refusal, logger);
    if (isCrossOriginWrite(message)) return send(response, errorResponse(httpErrors.foreignOrigin()), logger);
    const url = message.url ?? "/";
    const mark = url.indexOf("?");
    const path = mark < 0 ? url : url.slice(0, mark);
    const respond = pipeline.find(path);
    if (respond === undefined) {
      const target = redirectTarget(path);
      if (target === undefined) next();
      else redirect(response, mark < 0 ? target : target + url.slice(mark));
      return;
    }
    const query = mark < 0 ? EMPTY_QUERY : new Query(url.slice(mark + 1));
    if (logger.isLevelEnabled?.("debug") === true) logRequest(message, response, logger);
    const request = new HttpRequest(message, response, path, query, bodyBytesMax);
    const result = respond(request);
    const onError = (error: unknown): void => fail(message, response, error, logger);
    const write = (ready: ApiResponse): void => {
      try {
        const formatted = inRequestedFormat(request, ready);
        if (formatted instanceof Promise) formatted.then((done) => send(response, done, logger)).catch(onError);
        else send(response, formatted, logger);
      } catch (error) {
        onError(error);
      }
    };
    // The responses to forwarded reads arrive one by one, each in its own callback.
    if (result instanceof Promise)
      result.then(
        (ready) => (request.method === "GET" && isShort(ready) ? batch.add(() => write(ready)) : write(ready)),
        onError,
      );
    // Only short bodies are strings.
    else if (typeof result.body === "string") batch.add(() => write(result));
    else write(result);
  };
}

const isShort = ({ body }: ApiResponse): boolean => body instanceof Uint8Array && body.length <= BATCHED_BYTES_MAX;

/** Logs one debug line per completed request, to show what a client really sends. Secrets in the query are hidden. */
function logRequest({ method, url = "" }: IncomingMessage, response: ServerResponse, logger: Logger): void {
  const startedMs = performance.now();
  const path = hideSecrets(url);
  response.once("close", () => {
    const duration = `${(performance.now() - startedMs).toFixed(3)}ms`;
    logger.debug("http: request complete", { method, path, status: response.statusCode, duration });
  });
}

/** Writes a response, unless the client has disconnected. */
export function send(response: ServerResponse, result: ApiResponse, logger: Logger): void {
  const { status, headers, body } = result;
  if (response.destroyed) {
    if (body instanceof Readable) body.destroy();
    return;
  }
  response.writeHead(status, headers as Record<string, string>);
  if (typeof body === "string" || body instanceof Uint8Array) response.end(body);
  else if (body instanceof Readable) sendStream(response, body, logger);
  else sendPieces(response, body);
}

/** Writes all pieces with one system call, as far as the socket's buffer allows. */
function sendPieces(response: ServerResponse, pieces: readonly Buffer[]): void {
  response.cork();
  for (const piece of pieces) response.write(piece);
  response.end();
}

/** Node's `pipeline` adds most of the ten listeners for "close" above which Node would warn of a leak. */
const STREAM_LISTENERS_MAX = 20;

function sendStream(response: ServerResponse, body: Readable, logger: Logger): void {
  response.flushHeaders();
  endWithClient(response.req, response);
  response.setMaxListeners(STREAM_LISTENERS_MAX);
  pipeStream(body, response, (error) => {
    if (error?.code !== undefined && error.code !== "ERR_STREAM_PREMATURE_CLOSE")
      logger.debug(`a streamed response ended early: ${error.message}`);
  });
}

/** The redirect target for `/` and for a path with double slashes or dot segments. Undefined for any other path. */
function redirectTarget(path: string): string | undefined {
  if (path === "/") return "/ui/";
  if (!path.includes("//") && !path.includes("/.")) return undefined;
  const clean: string[] = [];
  for (const segment of path.split("/")) {
    if (segment === "..") clean.pop();
    else if (segment !== "" && segment !== ".") clean.push(segment);
  }
  const target = `/${clean.join("/")}${path.endsWith("/") && clean.length > 0 ? "/" : ""}`;
  return target === path ? undefined : target;
}

function redirect(response: ServerResponse, target: string): void {
  const body = Buffer.from(
    `<a href="${target.replaceAll("&", "&amp;").replaceAll('"', "&#34;")}">Temporary Redirect</a>.\n\n`,
  );
  const headers = {
    "Content-Type": "text/html; charset=utf-8",
    Location: target,
    Vary: "Accept-Encoding",
    "Content-Length": String(body.length),
  };
  response.writeHead(307, headers).end(body);
}
