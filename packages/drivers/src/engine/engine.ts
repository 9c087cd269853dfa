import { readFileSync } from "node:fs";
import * as http from "node:http";
import * as https from "node:https";
import type { Socket } from "node:net";

import { errorMessage } from "@steppe/shared";
import { readPem } from "@steppe/shared/pem";

import { errors } from "../contract/errors.js";

/**
 * The newest version of the API that this driver was written for (moby, api/docs/CHANGELOG.md). Engine 20.10 and Podman 4 speak 1.41, Engine 29
 * refuses what is below 1.44.
 */
const NEWEST_VERSION = "1.44";
const ANSWER_MS = 60_000;
const CONNECT_MS = 10_000;
const BODY_BYTES_MAX = 16 * 1024 * 1024;

export interface EngineRequest {
  readonly method?: "GET" | "POST" | "DELETE";
  /** Below the API's version, with its query. */
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  /** Until the answer, and between its parts; a minute by default. */
  readonly timeoutMs?: number;
  /** For what streams or waits: no time-out but the signal. */
  readonly endless?: boolean;
  readonly signal?: AbortSignal | undefined;
}

/** What an engine says of itself. */
export interface EngineVersion {
  readonly Version?: string;
  readonly Os?: string;
  readonly ApiVersion?: string;
  readonly MinAPIVersion?: string;
  readonly Components?: readonly { readonly Name: string }[];
}

/** Files in PEM format. They are read for each connection: certificates are renewed while the agent runs. */
export interface EngineTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  /** Whether the engine has to prove who it is. */
  readonly verify: boolean;
}

/** The Engine's HTTP API (docs.docker.com, "Docker Engine API"), over a unix socket or TCP. */
export class Engine {
  /** As it was given, such as `unix:///var/run/docker.sock`. */
  readonly endpoint: string;
  readonly #target: { socketPath: string } | { host: string; port: number };
  readonly #secure: boolean;
  readonly #tls: EngineTls | undefined;
  #known: { readonly server: string; readonly version: EngineVersion } | undefined;

  /** `tls` counts for `tcp://` and `https://`. @throws `badEndpoint` */
  constructor(endpoint: string, tls?: EngineTls) {
    this.endpoint = endpoint;
    this.#tls = tls;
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
   * Whether it answers, and as what. Its version is asked for only where its greeting is new: podman takes half a second of processor time for it,
   * and any engine more for `/info`. @throws as `json`
   */
  async version(timeoutMs = ANSWER_MS): Promise<EngineVersion> {
    // Both are asked without a version of the API, which every engine answers.
    const greeting = await this.#request({ path: "/_ping", timeoutMs }, "");
    greeting.resume();
    const server = ["server", "api-version"].map((name) => String(greeting.headers[name])).join(" ");
    if (this.#known?.server === server) return this.#known.version;
    const version = await readJson<EngineVersion>(
      await this.#request({ path: "/version", timeoutMs }, ""),
      this.endpoint,
    );
    this.#known = { server, version };
    return version;
  }

  /** @throws `engineRefused` with the Engine's status, `engineUnreachable` */
  async json<T>(request: EngineRequest): Promise<T> {
    return await readJson<T>(await this.stream(request), this.endpoint);
  }

  /** The body as it comes. @throws as `json` */
  async stream(request: EngineRequest): Promise<http.IncomingMessage> {
    return await this.#request(request, await this.#prefix());
  }

  /** The version of the API that both sides speak, as requests name it. */
  async #prefix(): Promise<string> {
    const version = apiVersion(this.#known?.version ?? (await this.version()));
    return version === "" ? "" : `/v${version}`;
  }

  async #request(request: EngineRequest, prefix: string): Promise<http.IncomingMessage> {
    const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
      const sent = this.#send(request, prefix, {}, reject);
      sent.on("response", resolve);
      end(sent, request.body);
    });
    return await this.#accepted(response);
  }

  /** Posts, and takes the connection over as a stream both ways. @throws as `json` */
  async hijack(request: EngineRequest): Promise<{ socket: Socket; head: Buffer }> {
    const prefix = await this.#prefix();
    const found = await new Promise<http.IncomingMessage | { socket: Socket; head: Buffer }>((resolve, reject) => {
      const headers = { Connection: "Upgrade", Upgrade: "tcp" };
      const sent = this.#send({ ...request, endless: true }, prefix, headers, reject);
      sent.on("upgrade", (_response, socket: Socket, head: Buffer) => resolve({ socket, head }));
      sent.on("response", resolve);
      end(sent, request.body);
    });
    if ("socket" in found && "head" in found) return found;
    await this.#accepted(found);
    found.destroy();
    throw errors.engineUnreachable({ endpoint: this.endpoint, reason: "it does not hand its connection over" });
  }

  #send(
    request: EngineRequest,
    prefix: string,
    more: Record<string, string>,
    reject: (error: unknown) => void,
  ): http.ClientRequest {
    const { method = "GET", path, body, headers, endless = false, timeoutMs = ANSWER_MS, signal } = request;
    const options: https.RequestOptions = {
      ...this.#target,
      ...(this.#secure && readTls(this.#tls)),
      method,
      path: `${prefix}${path}`,
      agent: false,
      headers: {
        ...(!("socketPath" in this.#target) && { Host: `${this.#target.host}:${this.#target.port}` }),
        ...("socketPath" in this.#target && { Host: "docker" }),
        ...(body !== undefined && !isStream(body) && { "Content-Type": "application/json" }),
        ...headers,
        ...more,
      },
      ...(signal && { signal }),
    };
    const sent = (this.#secure ? https : http).request(options);
    sent.setTimeout(endless ? CONNECT_MS : timeoutMs, () => {
      if (!endless) sent.destroy(new Error(`no answer within ${timeoutMs / 1000}s`));
      else if (sent.socket?.connecting) sent.destroy(new Error("no connection"));
    });
    sent.on("error", (error) =>
      reject(errors.engineUnreachable({ endpoint: this.endpoint, reason: errorMessage(error) }, error)),
    );
    return sent;
  }

  async #accepted(response: http.IncomingMessage): Promise<http.IncomingMessage> {
    const { statusCode: status = 0 } = response;
    if (status < 400) return response;
    const text = await readText(response);
    let reason = text.trim();
    try {
      reason = (JSON.parse(text) as { message?: string }).message ?? reason;
    } catch {
      // Some answers are plain text: they speak for themselves.
    }
    throw Object.assign(errors.engineRefused({ reason: reason || `status ${status}` }), { engineStatus: status });
  }
}

/** Empty for an engine that does not say: it takes requests that name none. */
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

/** The Engine's status of a refusal; undefined for other failures. */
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
    throw errors.engineUnreachable({ endpoint, reason: "its answer is no JSON" }, error);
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
