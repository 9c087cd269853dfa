import { readFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import type { Socket } from "node:net";

import { errorMessage } from "@steppe/shared";
import { readPem } from "@steppe/shared/pem";

import { errors } from "../contract/errors.js";

/**
 * The newest API version that this client was written for (moby, api/docs/CHANGELOG.md). Docker 20.10 and Podman 4
 * support up to 1.41, and Docker 29 rejects versions below 1.44.
 */
const NEWEST_VERSION = "1.44";
const RESPONSE_TIMEOUT_MS = 60_000;
const CONNECT_TIMEOUT_MS = 10_000;
const BODY_BYTES_MAX = 16 * 1024 * 1024;

export interface EngineRequest {
  readonly method?: "GET" | "HEAD" | "POST" | "PUT" | "DELETE";
  /** The path and query, without the API version prefix. */
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** The idle timeout, before and during the response. One minute by default. */
  readonly timeoutMs?: number;
  /** Disables the idle timeout, for requests that stream or block. Only `signal` cancels them. */
  readonly endless?: boolean;
  readonly signal?: AbortSignal | undefined;
}

/** The response to `GET /version`. */
export interface EngineVersion {
  readonly Version?: string;
  readonly Os?: string;
  readonly ApiVersion?: string;
  readonly MinAPIVersion?: string;
  readonly Components?: readonly { readonly Name: string }[];
}

export const isPodman = ({ Components: components = [] }: EngineVersion): boolean =>
  components.some(({ Name }) => Name === "Podman Engine");

/** Paths of PEM files. They are read for each connection, because certificates are renewed while the agent runs. */
export interface EngineTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** Whether to verify the engine's certificate. */
  readonly verify: boolean;
}

/** A client for the Docker Engine API, which Podman serves too, over a Unix socket or TCP. */
export class Engine {
  /** As configured, such as `unix:///var/run/docker.sock`. */
  readonly endpoint: string;
  readonly tls: EngineTls | undefined;
  readonly #target: { socketPath: string } | { host: string; port: number };
  readonly #secure: boolean;
  readonly #timeoutMs: number;
  #cached: { readonly server: string; readonly version: EngineVersion } | undefined;

  /** `tls` applies to `tcp://` and `https://` endpoints. `timeoutMs` is the default of requests. @throws `badEndpoint` */
  constructor(endpoint: string, tls?: EngineTls, timeoutMs = RESPONSE_TIMEOUT_MS) {
    this.#timeoutMs = timeoutMs;
    this.endpoint = endpoint;
    this.tls = tls;
    if (endpoint.startsWith("unix://")) {
      this.#target = { socketPath: endpoint.slice("unix://".length) };
      this.#secure = false;
      return;
    }
    const url = /^(tcp|http|https):\/\//.test(endpoint) ? new URL(endpoint.replace(/^tcp:/, "http:")) : undefined;
    if (!url?.hostname) throw errors.badEndpoint({ endpoint });
    this.#secure = url.protocol === "https:" || (tls !== undefined && endpoint.startsWith("tcp:"));
    const host = url.hostname.replace(/^\[|\]$/g, "");
    this.#target = { host, port: Number(url.port || (this.#secure ? 2376 : 2375)) };
  }

  /**
   * Pings the engine and returns its version. The version is cached until the ping's headers change, because `/version`
   * costs Podman half a second of CPU time, and `/info` costs any engine more. `timeoutMs` applies only to the
   * ping, since on a busy machine the version takes many seconds. @throws the same as `json`
   */
  async version(timeoutMs = RESPONSE_TIMEOUT_MS): Promise<EngineVersion> {
    // Both requests omit the API version prefix, which every engine accepts.
    const ping = await this.#request({ path: "/_ping", timeoutMs }, "");
    ping.resume();
    const server = ["server", "api-version"].map((name) => String(ping.headers[name])).join(" ");
    if (this.#cached?.server === server) return this.#cached.version;
    const version = await readJson<EngineVersion>(await this.#request({ path: "/version" }, ""), this.endpoint);
    this.#cached = { server, version };
    return version;
  }

  /** False until the first request has learnt the engine's version. */
  get isKnownAsPodman(): boolean {
    return this.#cached !== undefined && isPodman(this.#cached.version);
  }

  /** @throws `engineRefused` (see `engineStatus`), `engineUnreachable` */
  async json<T>(request: EngineRequest): Promise<T> {
    return await readJson<T>(await this.stream(request), this.endpoint);
  }

  /** Returns the response with its body unread. @throws the same as `json` */
  async stream(request: EngineRequest): Promise<http.IncomingMessage> {
    return await this.#request(request, await this.#prefix());
  }

  /** The path prefix for the negotiated API version. */
  async #prefix(): Promise<string> {
    const version = apiVersion(this.#cached?.version ?? (await this.version()));
    return version === "" ? "" : `/v${version}`;
  }

  async #request(request: EngineRequest, prefix: string): Promise<http.IncomingMessage> {
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const outgoing = this.#send(request, prefix, {}, reject);
      outgoing.on("response", resolve);
      end(outgoing, request.body);
    });
    return await this.#checkStatus(response);
  }

  /** Sends a request that upgrades the connection to a raw two-way stream. @throws the same as `json` */
  async hijack(request: EngineRequest): Promise<{ socket: Socket; head: Buffer }> {
    const prefix = await this.#prefix();
    const found = await new Promise<http.IncomingMessage | { socket: Socket; head: Buffer }>((resolve, reject) => {
      const headers = { Connection: "Upgrade", Upgrade: "tcp" };
      const outgoing = this.#send({ ...request, endless: true }, prefix, headers, reject);
      outgoing.on("upgrade", (_response, socket: Socket, head: Buffer) => resolve({ socket, head }));
      outgoing.on("response", resolve);
      end(outgoing, request.body);
    });
    if ("socket" in found && "head" in found) return found;
    await this.#checkStatus(found);
    found.destroy();
    throw errors.engineUnreachable({ endpoint: this.endpoint, reason: "it did not upgrade the connection" });
  }

  #send(
    request: EngineRequest,
    prefix: string,
    extraHeaders: Record<string, string>,
    reject: (error: unknown) => void,
  ): http.ClientRequest {
    const { method = "GET", path, body, headers, endless = false, timeoutMs = this.#timeoutMs, signal } = request;
    const options: https.RequestOptions = {
      ...this.#target,
      ...(this.#secure && readTls(this.tls)),
      method,
      path: `${prefix}${path}`,
      agent: false,
      headers: {
        ...(!("socketPath" in this.#target) && { Host: `${this.#target.host}:${this.#target.port}` }),
        ...("socketPath" in this.#target && { Host: "docker" }),
        ...(body !== undefined && !isStream(body) && { "Content-Type": "application/json" }),
        ...headers,
        ...extraHeaders,
      },
      ...(signal && { signal }),
    };
    const outgoing = (this.#secure ? https : http).request(options);
    outgoing.setTimeout(endless ? CONNECT_TIMEOUT_MS : timeoutMs, () => {
      if (!endless) outgoing.destroy(new Error(`no answer within ${timeoutMs / 1000}s`));
      else if (outgoing.socket?.connecting) outgoing.destroy(new Error("no connection"));
    });
    outgoing.on("error", (error) =>
      reject(errors.engineUnreachable({ endpoint: this.endpoint, reason: errorMessage(error) }, error)),
    );
    return outgoing;
  }

  async #checkStatus(response: http.IncomingMessage): Promise<http.IncomingMessage> {
    const { statusCode: status = 0 } = response;
    if (status < 400) return response;
    const text = await readText(response);
    let reason = text.trim();
    try {
      reason = (JSON.parse(text) as { message?: string }).message ?? reason;
    } catch {
      // Some error responses are plain text, which is used as it is.
    }
    throw Object.assign(errors.engineRefused({ reason: reason || `status ${status}` }), { engineStatus: status });
  }
}

/** Negotiates the API version. Empty if the engine reports none, in which case requests have no prefix. */
function apiVersion({ ApiVersion: newest = "", MinAPIVersion: oldest = "" }: EngineVersion): string {
  if (newest === "") return "";
  const common = isOlder(newest, NEWEST_VERSION) ? newest : NEWEST_VERSION;
  return oldest !== "" && isOlder(common, oldest) ? oldest : common;
}

function isOlder(left: string, right: string): boolean {
  const [leftMajor = 0, leftMinor = 0] = left.split(".").map(Number);
  const [rightMajor = 0, rightMinor = 0] = right.split(".").map(Number);
  return leftMajor === rightMajor ? leftMinor < rightMinor : leftMajor < rightMajor;
}

function readTls(tls: EngineTls | undefined): https.RequestOptions {
  if (tls === undefined) return {};
  const read = (file: string | undefined, kind: "certificate" | "key"): string | undefined =>
    file ? readPem(readFileSync(file), kind, file) : undefined;
  const { ca, cert, key, verify } = tls;
  const [authority, certificate] = [ca, cert].map((file) => read(file, "certificate"));
  return { ca: authority, cert: certificate, key: read(key, "key"), rejectUnauthorized: verify };
}

/** The HTTP status with which the engine rejected a request. Undefined for other errors. */
export function engineStatus(error: unknown): number | undefined {
  return (error as { engineStatus?: number }).engineStatus;
}

function end(request: http.ClientRequest, body: unknown): void {
  if (isStream(body)) {
    body.on("error", (error: Error) => request.destroy(error));
    body.pipe(request);
  } else if (body === undefined) request.end();
  else {
    const bytes = Buffer.from(JSON.stringify(body));
    request.setHeader("Content-Length", bytes.length);
    request.end(bytes);
  }
}

function isStream(body: unknown): body is NodeJS.ReadableStream {
  return typeof (body as { pipe?: unknown } | undefined)?.pipe === "function";
}

async function readJson<T>(response: http.IncomingMessage, endpoint: string): Promise<T> {
  const text = await readText(response);
  try {
    return (text === "" ? {} : JSON.parse(text)) as T;
  } catch (error) {
    throw errors.engineUnreachable({ endpoint, reason: "its response is not valid JSON" }, error);
  }
}

async function readText(response: http.IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response) {
    bytes += (chunk as Buffer).length;
    if (bytes > BODY_BYTES_MAX) {
      response.destroy();
      throw errors.engineRefused({ reason: "the Engine's answer is too long" });
    }
    chunks.push(chunk as Buffer);
  }
  return Buffer.concat(chunks).toString();
}
