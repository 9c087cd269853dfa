import { type IncomingMessage, request as openHttp, type RequestOptions as HttpOptions } from "node:http";
import { isIP, type LookupFunction } from "node:net";
import type { Readable } from "node:stream";
import type { TLSSocketOptions } from "node:tls";

import type { EndpointName, EndpointsWith, ListResponse, ListEndpointName, ResponseOf, RowOf } from "@steppe/api";
import { acceptProgress, errorMessage, StatusError, systemClock } from "@steppe/shared";

import { type ConnectionSettings, tlsOptions } from "./connection-settings.js";
import { outlastClosedOutput } from "./closed-output.js";
import { errors, fileReason, unreachable } from "./errors.js";
import { connectedIp, handshakenIp } from "./reachability.js";
import { type ApiRequest, type Query, type RequestArgument, type RequestOptions, route } from "./request.js";
import { READS_WITH_BODY } from "./routes.js";
import { type ChoiceOptions, type RequestKind, type Server, ServerChoice } from "./server-choice.js";

/** A response body with the headers that commands use. */
export interface ApiResponse<T> {
  readonly data: T;
  /** `X-Nomad-Index`, for the next blocking query. */
  readonly index: number;
  /** The token of a list's next page; empty on the last page. */
  readonly nextToken: string;
}

interface HttpRequest extends RequestOptions {
  /** Sent as JSON. */
  readonly body?: unknown;
  /** A body that is sent unchanged. */
  readonly raw?: Readable;
  /** Receives the server's reports while it works on the request. */
  readonly onProgress?: (text: string) => void;
}

/** A request, and the server that gets it. */
interface Call {
  readonly server: Server;
  readonly abandoned: AbortSignal | undefined;
  readonly method: string;
  readonly path: string;
  readonly options: HttpRequest;
}

const TIMEOUT_MS = 60_000;
const STALE_HINT = "add -stale to read what this server knows";

/**
 * The commands' HTTP client. It is built on node:http, because loading `@steppe/api/client` would take half of a
 * command's start time. Errors have a one-line message that says what to do.
 */
export class Connection {
  readonly settings: ConnectionSettings;
  /** The defaults for all requests. Reading a job file fills in those that no flag has set. */
  region: string | undefined;
  namespace: string | undefined;
  readonly token: string | undefined;
  readonly #stale: true | undefined;
  readonly #servers: ServerChoice;
  readonly #tls: TLSSocketOptions | undefined;

  constructor(
    settings: ConnectionSettings,
    { clock = systemClock, note = () => undefined }: Partial<ChoiceOptions> = {},
  ) {
    this.settings = settings;
    this.#servers = new ServerChoice(settings.addresses, (server, signal) => this.#handshake(server, signal), {
      clock,
      note,
    });
    ({ region: this.region, namespace: this.namespace, token: this.token } = settings.values);
    this.#stale = settings.stale || undefined;
    // A malformed address is reported before the command does anything.
    target(this.address);
    this.#tls = this.address.startsWith("https:") ? tlsOptions(settings) : undefined;
  }

  /** With several addresses, this is the one that gets new requests. */
  get address(): string {
    return this.#servers.current.address;
  }

  /** Of several addresses, takes the first that completes a handshake. */
  async chooseAddress(): Promise<string> {
    return (await this.#servers.choose()).address;
  }

  async #handshake(server: Server, signal: AbortSignal): Promise<Server | undefined> {
    const { hostname, port } = target(server.address);
    const to = { host: hostname ?? "", port: Number(port), ...pinnedLookup(server) };
    // A server with a wrong clock has a certificate that is not valid, and a frozen one still accepts connections.
    const ip = await (this.#tls
      ? handshakenIp({ ...to, servername: isIP(to.host) ? "" : to.host, ...this.#tls }, signal)
      : connectedIp(to, signal));
    return ip === undefined ? undefined : { address: server.address, ip, port: to.port };
  }

  /** Sends a request to an endpoint of the table and returns the response body: `request("getJob", { id })`. */
  async request<N extends EndpointName>(name: N, ...[request]: RequestArgument<N>): Promise<ResponseOf<N>> {
    return (await this.#json<ResponseOf<N>>(name, request)).data;
  }

  /** Like `request`, but returns undefined for status 404. */
  async find<N extends EndpointName>(name: N, request: ApiRequest<N>): Promise<ResponseOf<N> | undefined> {
    try {
      return (await this.#json<ResponseOf<N>>(name, request)).data;
    } catch (error) {
      if (error instanceof StatusError && error.statusCode === 404) return undefined;
      throw error;
    }
  }

  /** Fetches one page of a list. */
  list<N extends ListEndpointName>(name: N, request: ApiRequest<N>): Promise<ApiResponse<RowOf<N>[]>> {
    return this.#json(name, request);
  }

  /** A blocking query: the server responds when its state is newer than `index`, or after `waitMs`. */
  block<N extends EndpointsWith<{ blocking: true }>>(
    name: N,
    request: ApiRequest<N>,
    index: number,
    waitMs: number,
  ): Promise<ApiResponse<ResponseOf<N>>> {
    return this.#json(name, blocking(request, { index }, waitMs));
  }

  /** A blocking query that returns only the rows that have changed since `index`, if the server still knows them. */
  blockForChanges<N extends EndpointsWith<{ rowKey: readonly string[] }>>(
    name: N,
    request: ApiRequest<N>,
    index: number,
    waitMs: number,
  ): Promise<ApiResponse<ListResponse<RowOf<N>>>> {
    return this.#json(name, blocking(request, { changes: true, index }, waitMs));
  }

  /** Like `request`, but returns the response body as a stream. */
  stream<N extends EndpointName>(
    name: N,
    ...[request]: RequestArgument<N, Pick<HttpRequest, "raw" | "onProgress">>
  ): Promise<IncomingMessage> {
    const { method, path } = route(name, request);
    return this.open(method, path, request);
  }

  /** The one place where a response body is trusted to match the endpoint's schema. */
  async #json<T>(name: EndpointName, request: HttpRequest = {}): Promise<ApiResponse<T>> {
    const { method, path } = route(name, request);
    if (method !== "GET") outlastClosedOutput();
    let text = "";
    const incoming = await this.open(method, path, request, async (response) => {
      text = await readBody(response);
    });
    const { "content-type": type, "x-nomad-index": index = 0, "x-nomad-nexttoken": nextToken = "" } = incoming.headers;
    try {
      const data = (type?.includes("json") ? JSON.parse(text) : text) as T;
      return { data, index: Number(index), nextToken: String(nextToken) };
    } catch (error) {
      throw errors.badAnswer({ path, reason: errorMessage(error) }, error);
    }
  }

  /**
   * Sends a request to any path. Throws `StatusError` unless the status is 2xx or the response is a health report.
   * `receive` is part of each attempt, so a read is also repeated if its server fails in the middle of the body.
   */
  open(
    method: string,
    path: string,
    options: HttpRequest = {},
    receive?: (response: IncomingMessage) => Promise<void>,
  ): Promise<IncomingMessage> {
    return this.#servers.run(kindOf(method, path, options), async (server, abandoned) => {
      const incoming = await this.#open({ server, abandoned, method, path, options });
      await receive?.(incoming);
      return incoming;
    });
  }

  async #open(call: Call): Promise<IncomingMessage> {
    const incoming = await this.#send(call);
    const status = incoming.statusCode ?? 0;
    if ((status >= 200 && status < 300) || isHealthReport(call.path, incoming)) return incoming;
    const text = (await readBody(incoming)).trim();
    const hint = await this.#hint(text, call);
    throw new StatusError(status, hint === undefined ? text : `${text}: ${hint}`);
  }

  /** Advice for the errors whose text must be Nomad's, and therefore says little. */
  async #hint(text: string, call: Call): Promise<string | undefined> {
    const { method, path, options } = call;
    if (text === "No cluster leader") return method === "GET" && !this.#stale ? STALE_HINT : undefined;
    if (text.startsWith("Client sent an HTTP request")) return "use https://, a context, or sudo on a cluster's server";
    if (text !== "Permission denied") return undefined;
    if (!this.token) return "set -token or NOMAD_TOKEN to a token's secret ID";
    try {
      const self = await this.#send({ ...call, ...route("getOwnAclToken"), options: {} });
      const { explainDenial } = await import("./denial.js");
      const namespace = String(options.query?.["namespace"] ?? this.namespace ?? "default");
      return explainDenial({ status: self.statusCode, body: await readBody(self) }, { method, path, namespace });
    } catch {
      // The denial is still the error to report.
      return undefined;
    }
  }

  /** The URL, headers and TLS options for opening a WebSocket to an endpoint. */
  socket<N extends EndpointName>(
    name: N,
    request: ApiRequest<N>,
  ): { url: string; headers: Record<string, string>; tls: TLSSocketOptions } {
    const url = this.address.replace(/^http/, "ws") + this.#path(route(name, request).path, request.query);
    return { url, headers: this.#headers(), tls: { ...this.#tls, ...pinnedLookup(this.#servers.current) } };
  }

  /**
   * Runs `open`, which opens a WebSocket with the values of `socket`, and again if its server fails. So opening must
   * have no effect that matters, and `open` must reject when `abandoned` aborts.
   */
  openRepeatably<T>(open: (abandoned?: AbortSignal) => Promise<T>): Promise<T> {
    return this.#servers.run("read", (server, abandoned) =>
      open(abandoned).catch((error: NodeJS.ErrnoException) => {
        const isNetworkError = error.syscall !== undefined || error.code === "ECONNRESET";
        throw isNetworkError ? unreachable(this.#origin(server), error) : error;
      }),
    );
  }

  /** The full URL of a request, for other programs such as curl. */
  url(path: string, query: Query): string {
    return (this.socketPath === undefined ? this.address : "http://localhost") + this.#path(path, query);
  }

  get socketPath(): string | undefined {
    return target(this.address).socketPath ?? undefined;
  }

  async #send({ server, abandoned, method, path, options }: Call): Promise<IncomingMessage> {
    const body = options.body === undefined ? undefined : Buffer.from(JSON.stringify(options.body));
    const timeoutMs = options.timeoutMs ?? TIMEOUT_MS;
    const open = this.#tls === undefined ? openHttp : (await import("node:https")).request;
    abandoned?.throwIfAborted();
    return new Promise((resolve, reject) => {
      const outgoing = open(
        {
          ...target(server.address),
          ...pinnedLookup(server),
          ...this.#tls,
          method,
          path: this.#path(path, options.query),
          headers: {
            ...this.#headers(),
            ...(body && { "content-type": "application/json", "content-length": body.length }),
            ...options.headers,
          },
          timeout: timeoutMs,
          ...(options.signal && { signal: options.signal }),
        } as HttpOptions,
        resolve,
      );
      if (options.onProgress !== undefined) acceptProgress(outgoing, options.onProgress);
      abandoned?.addEventListener("abort", () => outgoing.destroy());
      outgoing.on("timeout", () =>
        outgoing.destroy(errors.timedOut({ address: server.address, seconds: timeoutMs / 1000 })),
      );
      outgoing.on("error", (error: Error & { code?: unknown }) => {
        this.#servers.distrust(server);
        reject(error.code === "timedOut" ? error : unreachable(this.#origin(server), error));
      });
      if (options.raw === undefined) outgoing.end(body);
      else {
        const { raw } = options;
        // Report a failure to read the body as such, and not as an unreachable agent.
        raw.on("error", (error) => {
          reject(errors.body({ reason: fileReason(error) }, error));
          outgoing.destroy();
        });
        raw.pipe(outgoing);
      }
    });
  }

  /** The address, for error messages. */
  #origin({ address }: Server): string {
    const { context } = this.settings;
    return context === undefined ? address : `${address} of the context "${context.name}"`;
  }

  #headers(): Record<string, string> {
    return { "user-agent": "steppe", ...(this.token !== undefined && { "x-nomad-token": this.token }) };
  }

  #path(path: string, query: Query = {}): string {
    const parts: string[] = [];
    const all: Query = { region: this.region, namespace: this.namespace, stale: this.#stale, ...query };
    for (const [name, value] of Object.entries(all)) {
      if (value === undefined) continue;
      const values = Array.isArray(value) ? (value as readonly string[]) : [value as string | number | boolean];
      for (const one of values) parts.push(`${encodeURIComponent(name)}=${encodeURIComponent(String(one))}`);
    }
    const separator = path.includes("?") ? "&" : "?";
    return parts.length === 0 ? path : `${path}${separator}${parts.join("&")}`;
  }
}

function kindOf(method: string, path: string, { raw, timeoutMs }: HttpRequest): RequestKind {
  if (raw !== undefined) return "long-write";
  if (method === "GET" || READS_WITH_BODY.includes(`${method} ${path}`)) return "read";
  return timeoutMs === undefined ? "write" : "long-write";
}

/** Keeps a DNS name at the chosen server. Otherwise a check could reach another server than the request that waits. */
function pinnedLookup({ ip }: Server): { lookup?: LookupFunction } {
  if (ip === undefined) return {};
  const family = isIP(ip);
  const lookup: LookupFunction = (_name, { all }, found) =>
    process.nextTick(() => (all ? found(null, [{ address: ip, family }]) : found(null, ip, family)));
  return { lookup };
}

function blocking(request: RequestOptions, query: Query, waitMs: number): RequestOptions {
  return { ...request, query: { ...request.query, ...query, wait: `${waitMs}ms` }, timeoutMs: waitMs + TIMEOUT_MS };
}

export async function readBody(response: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}

/** Health endpoints send their JSON report with an error status, for load balancers. Real errors are plain text. */
const isHealthReport = (path: string, { headers }: IncomingMessage): boolean =>
  path.endsWith("/health") && headers["content-type"]?.includes("json") === true;

function target(address: string): HttpOptions {
  if (address.startsWith("unix://")) return { socketPath: address.slice("unix://".length) };
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol)) throw errors.address({ address });
  const hostname = url.hostname.replace(/^\[|\]$/g, "");
  return { hostname, port: url.port || (url.protocol === "https:" ? 443 : 80) };
}
