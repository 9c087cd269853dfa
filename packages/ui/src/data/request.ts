import { responseError } from "./failure.js";
import { session } from "./session.js";

export interface RequestOptions {
  readonly method?: "GET" | "PUT" | "POST" | "DELETE";
  readonly query?: Readonly<Record<string, string | number | boolean | undefined>>;
  readonly body?: unknown;
  readonly signal?: AbortSignal | undefined;
  /** Overrides the session's token. */
  readonly token?: string;
}

/** The path and query of a request to the session's region. */
export function urlOf(path: string, query: RequestOptions["query"] = {}, region = session.get().region): string {
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries(query))
    if (value !== undefined && value !== "") parameters.set(name, String(value));
  if (region !== "") parameters.set("region", region);
  const text = parameters.toString();
  if (text === "") return path;
  return `${path}${path.includes("?") ? "&" : "?"}${text}`;
}

/** Sends a request and returns the raw response. @throws RequestError unless the status is 2xx */
export async function send(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = "GET", query, body, signal, token = session.get().token } = options;
  const response = await fetch(urlOf(path, query), {
    method,
    headers: {
      ...(token === "" ? {} : { "X-Nomad-Token": token }),
      ...(body === undefined ? {} : { "Content-Type": "application/json" }),
    },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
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
