import { readdir, readFile } from "node:fs/promises";
import * as path from "node:path";
import { text } from "node:stream/consumers";

import { errorMessage } from "@steppe/shared";
import { readPem } from "@steppe/shared/pem";

import { type LimitedRequest, sendLimitedRequest } from "./limited-request.js";

const TIMEOUT_MS = 30_000;
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024;
const REASON_LENGTH_MAX = 400;

/** How to reach a Vault or an OpenBao. An empty string means that a setting is unset. */
export interface VaultConnection {
  readonly address: string;
  readonly namespace: string;
  readonly caFile: string;
  readonly caPath: string;
  readonly certFile: string;
  readonly keyFile: string;
  readonly serverName: string;
  readonly skipVerify: boolean;
}

export interface VaultRequest {
  readonly method: "GET" | "PUT" | "DELETE";
  /** The percent-encoded path and query after `/v1/`. */
  readonly path: string;
  readonly token?: string;
  /** Sent as JSON. */
  readonly body?: object | undefined;
  /** The result also has `responseText`, for a caller that needs the digits of numbers. */
  readonly includesText?: boolean;
  readonly signal?: AbortSignal;
}

/** A failed request. The message never contains the token or the body of a successful response. */
export class VaultError extends Error {
  /** 0 if no response arrived. */
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }

  /** Vault is unreachable, sealed, overloaded or behind its leader, so the same request may succeed later. */
  get isTemporary(): boolean {
    // This is how Vault refuses to renew a token or lease at the end of its maximum lifetime.
    if (this.status === 500 && this.message.includes("past the max TTL")) return false;
    return this.status < 400 || this.status === 412 || this.status === 429 || this.status >= 500;
  }
}

/** Sends one request and returns the JSON of the response, or an empty object if it has no body. @throws VaultError */
export async function requestVault<T>(connection: VaultConnection, request: VaultRequest): Promise<T> {
  const { status, body } = await exchange(connection, request).catch((error: unknown) => {
    throw new VaultError(0, `cannot reach Vault at ${connection.address}: ${errorMessage(error)}`);
  });
  const json = parseObject(body);
  if (status >= 200 && status < 300) {
    if (json === undefined) throw new VaultError(status, `the response of ${connection.address} is not JSON`);
    return (request.includesText ? { ...json, responseText: body } : json) as T;
  }
  const { errors } = (json ?? {}) as { errors?: unknown };
  const reason = (Array.isArray(errors) ? errors.join("; ") : "").replace(/^\d+ errors? occurred:\s*\* /, "");
  const safe = (request.token ? reason.replaceAll(request.token, "<token>") : reason).replace(/\s+/g, " ").trim();
  throw new VaultError(status, `Vault responded ${status}${safe && `: ${safe.slice(0, REASON_LENGTH_MAX)}`}`);
}

function parseObject(body: string): object | undefined {
  try {
    const value: unknown = JSON.parse(body || "{}");
    return typeof value === "object" && value !== null ? value : undefined;
  } catch {
    // The parser's message would quote the body, which may contain a secret.
    return undefined;
  }
}

async function exchange(connection: VaultConnection, request: VaultRequest): Promise<{ status: number; body: string }> {
  const { address, namespace } = connection;
  const { method, token, signal } = request;
  const url = new URL(`${address.replace(/\/+$/, "")}/v1/${request.path}`);
  const options: LimitedRequest = {
    method,
    headers: {
      // Requests are minutes apart, so an idle connection for each node would only burden Vault.
      Connection: "close",
      "X-Vault-Request": "true",
      ...(token && { "X-Vault-Token": token }),
      ...(namespace && { "X-Vault-Namespace": namespace }),
    },
    body: request.body && JSON.stringify(request.body),
    timeoutMs: TIMEOUT_MS,
    bytesMax: RESPONSE_BYTES_MAX,
    ...(url.protocol === "https:" && { tls: await readTlsOptions(connection) }),
    signal,
  };
  let response = await sendLimitedRequest(url, options);
  // A standby server that cannot forward a request redirects it to the active one, which needs the token too.
  if (response.status === 307 && response.headers.location !== undefined) {
    response.body.destroy();
    const active = new URL(response.headers.location, url);
    if (active.protocol !== url.protocol) throw new Error(`it redirects from ${url.protocol} to ${active.protocol}`);
    response = await sendLimitedRequest(active, options);
  }
  return { status: response.status, body: await text(response.body) };
}

/** The files are read for every request, so that a renewed certificate needs no reload. */
async function readTlsOptions(connection: VaultConnection): Promise<NonNullable<LimitedRequest["tls"]>> {
  const { caFile, caPath, certFile, keyFile, serverName, skipVerify } = connection;
  const read = async (file: string, kind: "certificate" | "key" = "certificate"): Promise<string> =>
    readPem(await readFile(file), kind, file);
  const inDirectory = caPath && !caFile ? await readdir(caPath, { withFileTypes: true }) : [];
  const authorities = caFile
    ? [caFile]
    : inDirectory.filter((entry) => !entry.isDirectory()).map(({ name }) => path.join(caPath, name));
  return {
    ...((caFile || caPath) && { ca: await Promise.all(authorities.map((file) => read(file))) }),
    ...(certFile && { cert: await read(certFile) }),
    ...(keyFile && { key: await read(keyFile, "key") }),
    ...(serverName && { servername: serverName }),
    rejectUnauthorized: !skipVerify,
  };
}
