import type { TSchema } from "@sinclair/typebox";

/**
 * How a request is served.
 * - `read`: a synchronous look at the state, under the consistency mode that the client asked for.
 * - `write`: runs on the leader and proposes a command.
 * - `local`: answered by the server that was asked, from what it knows itself.
 * - `stream`: the handler writes the answer as it comes (logs, events).
 * - `unsupported`: 501 with the endpoint's `reason`; there is no handler.
 */
export type EndpointKind = "read" | "write" | "local" | "stream" | "unsupported";

/** Below this path the main HTTP API has Consul's: for the requests that servers hand each other, and for node agents. */
export const CONSUL_PREFIX = "/consul";
/** The same for what a node agent was asked and hands over. */
export const CONSUL_AGENT_PREFIX = "/consul-agent";

export type HttpMethod = "GET" | "PUT" | "POST" | "DELETE";

/** The type of what is new in a list, which is no list itself. */
export const CHANGES_TYPE = "application/vnd.steppe.changes+json";

/** What a list endpoint understands in its query. */
export interface ListSupport {
  readonly prefix: boolean;
  readonly filter: boolean;
  /** `per_page` and `next_token`. */
  readonly paging: boolean;
  readonly reverse: boolean;
  /** `namespace=*` lists the rows of all namespaces. */
  readonly namespaceWildcard: boolean;
}

/**
 * The places in which a request can name its target, in order of precedence: the first that is not empty counts.
 * A place is `?name` for a query parameter, `:name` for a path parameter, or else a field of the body (`Job.Region`).
 */
export interface TargetSources {
  readonly namespace?: readonly string[];
  readonly region?: readonly string[];
  /** The handler gets the result as the parameter `id`. */
  readonly id?: readonly string[];
}

/** One row of the table of endpoints: everything about it that is data. */
export interface Endpoint {
  /** PUT answers POST as well, unless `putOnly`. */
  readonly method: HttpMethod;
  readonly putOnly?: boolean;
  /** In place of `method`, where one endpoint answers several. */
  readonly methods?: readonly HttpMethod[];
  /** Why it is not supported, for the client. */
  readonly reason?: string;
  /**
   * Segments after slashes: literal, `:name` (one segment) or `:name+` (one or more; whatever literal segments the path
   * has after it must be the last ones of the request, so that a job's id may contain slashes).
   */
  readonly path: string;
  readonly kind: EndpointKind;
  /** Waits for `index` and `wait`; reads only. */
  readonly blocking?: boolean;
  /**
   * The ACL capability that the caller needs: one of a namespace (`read-job`), of a scope (`node:read`), or a word: `none` is open to
   * everybody, `any` too but shows each caller what is theirs, `management` needs a management token. Alternatives are separated by
   * `|`, what is needed together by `+`.
   */
  readonly capability: string;
  /** The token that comes with a request is not looked at: who asks for the first one may still have that of another cluster. */
  readonly anonymous?: boolean;
  /** Tasks may in their own namespace, by nothing but their identity. */
  readonly tasks?: boolean;
  /**
   * `object`: the capability is needed in the namespace of the stored object (an allocation by its ID), which only the
   * handler knows and checks with `requireNamespace`. Default: in the request's.
   */
  readonly namespaceOf?: "request" | "object";
  /** Set if the body can name the namespace, region or ID. By default only the query and the path do. */
  readonly target?: TargetSources;
  /** Set for the lists whose paging, filter and order the pipeline does. */
  readonly list?: ListSupport;
  /** The fields that tell the rows of a list apart: it answers `?changes` with those that were written or removed. */
  readonly rowKey?: readonly string[];
  /** What the body must be: `required` refuses an empty one, `raw` is not JSON. Default: no body is read. */
  readonly body?: "required" | "optional" | "raw";
  readonly bodySchema?: TSchema;
  /** What the answer holds, where it is JSON. */
  readonly responseSchema?: TSchema;
  /** The types of what it may hold that is no JSON of that schema; with none and without a schema its body is empty. */
  readonly responseTypes?: readonly string[];
  /** The status of success; 200 unless told. */
  readonly successStatus?: 204;
  /** Another status that comes with the same answer: what it tells of is not well. */
  readonly unhealthyStatus?: 429 | 500;
  /** False: `?region=` is ignored, the agent that was asked answers (what is about this very agent). */
  readonly regional?: boolean;
  /** Writes what all regions share: other regions pass it on to the authoritative one. */
  readonly authoritative?: boolean;
  /** The status of a wrong method; 405 unless the API that people know says otherwise. */
  readonly wrongMethodStatus?: number;
  /** One line for the API reference. */
  readonly summary: string;
}

/** The names of a path's parameters: `"id" | "name"` of `/v1/job/:id+/versions/:name/tag`. */
export type PathParams<Path extends string> = Path extends `${infer Head}/${infer Tail}`
  ? PathParams<Head> | PathParams<Tail>
  : Path extends `:${infer Name}+`
    ? Name
    : Path extends `:${infer Name}`
      ? Name
      : never;

/** Keeps the literal types of a table of endpoints while checking each row. */
export function defineEndpoints<const T extends Readonly<Record<string, Endpoint>>>(table: T): T {
  return table;
}

/** A list with everything but what is switched off. */
export function list(except: Partial<ListSupport> = {}): ListSupport {
  return { prefix: true, filter: true, paging: true, reverse: true, namespaceWildcard: true, ...except };
}

/** All methods that an endpoint answers to. */
export function methodsOf(endpoint: Endpoint): readonly HttpMethod[] {
  if (endpoint.methods !== undefined) return endpoint.methods;
  return endpoint.method === "PUT" && endpoint.putOnly !== true ? ["PUT", "POST"] : [endpoint.method];
}
