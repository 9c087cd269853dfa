import type { TSchema } from "@sinclair/typebox";

/**
 * How a request is served.
 * - `read`: reads the state synchronously, in the consistency mode that the client requested.
 * - `write`: runs on the leader and proposes a command.
 * - `local`: the server that receives the request responds from its own data.
 * - `stream`: the handler writes the response body itself (logs, events).
 * - `unsupported`: status 501 with the endpoint's `reason`; there is no handler.
 */
export type EndpointKind = "read" | "write" | "local" | "stream" | "unsupported";

/** The prefix of Consul's API on the main HTTP port. Servers forward requests there, and node agents use it. */
export const CONSUL_PREFIX = "/consul";
/** The prefix of Consul requests that a node agent has received and forwards to a server. */
export const CONSUL_AGENT_PREFIX = "/consul-agent";

export type HttpMethod = "GET" | "PUT" | "POST" | "DELETE";

/** The content type of a response to `?changes` that holds only changed rows instead of the whole list. */
export const CHANGES_TYPE = "application/vnd.steppe.changes+json";

/** The query parameters that a list endpoint supports. */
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
 * Where a request can name its target, in order of precedence: the first non-empty source wins. A source is `?name` for
 * a query parameter, `:name` for a path parameter, or else a field of the body (`Job.Region`).
 */
export interface TargetSources {
  readonly namespace?: readonly string[];
  readonly region?: readonly string[];
  /** The handler gets the result as the parameter `id`. */
  readonly id?: readonly string[];
}

/** One row of the endpoint table. */
export interface Endpoint {
  /** A PUT endpoint accepts POST too, unless `putOnly` is set. */
  readonly method: HttpMethod;
  readonly putOnly?: boolean;
  /** Overrides `method` for an endpoint that accepts several. */
  readonly methods?: readonly HttpMethod[];
  /** For `unsupported` endpoints: the reason that is sent to the client. */
  readonly reason?: string;
  /**
   * Each segment is a literal, `:name` (one segment) or `:name+` (one or more, so that a job's ID may contain slashes).
   * The segments after `:name+` are matched against the end of the request's path.
   */
  readonly path: string;
  readonly kind: EndpointKind;
  /** Supports blocking queries with `index` and `wait`. Only for reads. */
  readonly blocking?: boolean;
  /**
   * For a `local` endpoint or a stream whose response comes from the replicated state. With `current`, the server first
   * catches up with the leader, unless the request is `stale`, and sends the headers of a read. With `own`, it only
   * must have caught up once.
   */
  readonly readsState?: "current" | "own";
  /** On a busy server, `urgent` requests go before all others, and a backlog of `bulk` requests delays no others. */
  readonly priority?: "urgent" | "bulk";
  /**
   * The ACL capability that the caller needs: a namespace capability (`read-job`), a scoped one (`node:read`), or a
   * keyword. `none` allows all callers, `any` does too but the handler filters the response by the caller's token, and
   * `management` needs a management token. `|` separates alternatives, and `+` joins capabilities that are all
   * required.
   */
  readonly capability: string;
  /** The request's token is ignored: a client that logs in or bootstraps may still send another cluster's token. */
  readonly anonymous?: boolean;
  /** Needs no token even with `acl.deny_anonymous`. */
  readonly public?: boolean;
  /** A task's workload identity is authorized in its own namespace, without any policy. */
  readonly tasks?: boolean;
  /** The servers of a federated region are authorized, whatever the capability. */
  readonly regions?: boolean;
  /**
   * The namespace in which the capability is checked; by default the request's. With `object` it is the stored object's
   * (an allocation found by ID), which only the handler knows and checks with `requireNamespace`.
   */
  readonly namespaceOf?: "request" | "object";
  /** Set if the body can name the namespace, region or ID. By default only the query and the path do. */
  readonly target?: TargetSources;
  /** Set if the request pipeline does the list's paging, filtering and ordering. */
  readonly list?: ListSupport;
  /** The fields that identify a row. If set, the list supports `?changes`, which returns only changed rows. */
  readonly rowKey?: readonly string[];
  /** `required` rejects an empty body, and `raw` is not parsed as JSON. By default no body is read. */
  readonly body?: "required" | "optional" | "raw";
  readonly bodySchema?: TSchema;
  /** The schema of a JSON response. */
  readonly responseSchema?: TSchema;
  /** Content types of responses that `responseSchema` does not describe. `[]` without a schema means an empty body. */
  readonly responseTypes?: readonly string[];
  /** The status of success; 200 by default. */
  readonly successStatus?: 204;
  /** For health endpoints: the status that accompanies the normal body if the subject is unhealthy. */
  readonly unhealthyStatus?: 429 | 500;
  /**
   * False for endpoints about the agent itself: `?region=` is ignored and the request is never forwarded. With a list,
   * that holds unless one of these query parameters names an agent.
   */
  readonly regional?: boolean | readonly string[];
  /** Writes data that all regions share. Other regions forward the request to the authoritative region. */
  readonly authoritative?: boolean;
  /** The status for a wrong method: 405, unless the original API uses another. */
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

/** A list that supports all query parameters, except those that are switched off. */
export function list(except: Partial<ListSupport> = {}): ListSupport {
  return { prefix: true, filter: true, paging: true, reverse: true, namespaceWildcard: true, ...except };
}

/** All methods that an endpoint accepts. */
export function methodsOf(endpoint: Endpoint): readonly HttpMethod[] {
  if (endpoint.methods !== undefined) return endpoint.methods;
  return endpoint.method === "PUT" && endpoint.putOnly !== true ? ["PUT", "POST"] : [endpoint.method];
}
