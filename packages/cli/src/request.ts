import type { BodyOf, EndpointName, HttpMethod, ParamsOf } from "@steppe/api";

import { errors } from "./errors.js";
import { ROUTES } from "./routes.js";

/** `operator api` puts this before a path that is given without a leading slash. */
export const API_PREFIX = "/v1/";

export type Query = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;

export interface RequestOptions {
  readonly query?: Query | undefined;
  /** How long the connection may be idle. 0 disables the timeout. */
  readonly timeoutMs?: number;
  /** Names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
}

/** A request to an endpoint: its path parameters by name, its JSON body, and options. */
export type ApiRequest<N extends EndpointName> = ParamsOf<N> &
  RequestOptions & { readonly body?: BodyOf<N> | undefined };

/** The request is optional for an endpoint without path parameters. */
export type RequestArgument<N extends EndpointName, Extra = unknown> = [keyof ParamsOf<N>] extends [never]
  ? [request?: ApiRequest<N> & Extra]
  : [request: ApiRequest<N> & Extra];

/** The method and the path of a request to an endpoint, with the path parameters filled in. */
export function route(name: EndpointName, params: object = {}): { method: HttpMethod; path: string } {
  const found = ROUTES[name];
  if (found === undefined) throw new Error(`the endpoint ${name} has no route: run npm run generate`);
  const [method, pattern] = found;
  const path = pattern.replaceAll(/:(\w+)\+?/g, (_, param: string) => {
    const encoded = encodeURIComponent(String(Reflect.get(params, param)));
    // With an empty segment, the path could be that of another endpoint.
    if (encoded === "" && method === "DELETE") throw errors.emptyArgument();
    // A variable's path keeps its slashes. A job's ID must not: `web/summary` would address another endpoint.
    return param === "path" ? encoded.replaceAll("%2F", "/") : encoded;
  });
  return { method, path };
}

/** A job, an allocation or another object that lives in a namespace. */
export interface NamespacedId {
  readonly ID: string;
  readonly Namespace: string;
}

/** The `id` parameter and the `namespace` query of a request about this object. */
export function byId({ ID, Namespace }: NamespacedId, query: Query = {}): { id: string; query: Query } {
  return { id: ID, query: { namespace: Namespace, ...query } };
}

/** The job of an allocation, an evaluation or a deployment. */
export const jobOf = ({ JobID, Namespace }: { JobID: string; Namespace: string }): NamespacedId => ({
  ID: JobID,
  Namespace,
});
