import { Semaphore } from "@steppe/shared/mutex";

import { type Api, apiUrl, tokenHeader } from "./api.js";
import { RequestError, responseError } from "./failure.js";
import { ON_CONSUL_PORT, session } from "./session.js";

export interface RequestOptions {
  /** Nomad's by default. */
  readonly api?: Api;
  readonly method?: "GET" | "PUT" | "POST" | "DELETE";
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>;
  /** Bytes are sent as they are, and anything else as JSON. */
  readonly body?: unknown;
  readonly signal?: AbortSignal | undefined;
  /** Overrides the session's token. */
  readonly token?: string;
}

/** The path and query of a request to the session's region. */
export function urlOf(path: string, query: RequestOptions["query"] = {}, api: Api = "nomad"): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    if (value !== undefined && value !== "") parameters.set(name, String(value));
  return apiUrl(api, path, parameters, { ...session.get(), onConsulPort: ON_CONSUL_PORT });
}

/** Sends a request and returns the raw response. @throws RequestError unless the status is 2xx */
export async function send(path: string, options: RequestOptions = {}): Promise<Response> {
  const { api = "nomad", method = "GET", query, body, signal, token = session.get().token } = options;
  const bytes = body instanceof Uint8Array ? (body as Uint8Array<ArrayBuffer>) : undefined;
  const response = await fetch(urlOf(path, query, api), {
    method,
    headers: {
      ...tokenHeader(api, token),
      ...(body === undefined || bytes ? {} : { "Content-Type": "application/json" }),
    },
    ...(body === undefined ? {} : { body: bytes ?? JSON.stringify(body) }),
    ...(signal === undefined ? {} : { signal }),
    cache: "no-store",
  });
  if (!response.ok) throw responseError(response, await response.text());
  return response;
}

/** Sends a request and parses the JSON response. */
export async function request<T>(path: string, options?: RequestOptions): Promise<T> {
  const response = await send(path, options);
  const text = await response.text();
  return (text === "" ? undefined : JSON.parse(text)) as T;
}

/**
 * For a "New" form whose request would also replace an object of that name, as the API has no check-and-set for it.
 * @throws RequestError if `path` exists
 */
export async function requireUnusedName(path: string, noun: string): Promise<void> {
  try {
    await send(path);
  } catch (error) {
    if (error instanceof RequestError && error.status === 404) return;
    throw error;
  }
  throw new RequestError(400, `A ${noun} with this name exists already`);
}

const NODE_TIMEOUT_MS = 3000;
/** A browser has six connections to the agent, and nodes that hang must not take them all. */
const nodeRequests = new Semaphore(2);

/** Runs one of many requests that the agent forwards to nodes. `signal` ends the wait for its turn. */
export const askNode = <T>(read: (signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> =>
  nodeRequests.run(() => read(AbortSignal.timeout(NODE_TIMEOUT_MS)), signal);
