import type { Endpoint } from "@steppe/api";

/**
 * An endpoint of the Controller API. In addition to the ACL capabilities, `capability` can be `host` or `instance`,
 * which allow the host or the engine instance that the path's `:id` names.
 */
export interface ControllerEndpoint extends Endpoint {
  /** Alternative paths with the same parameters. */
  readonly aliases?: readonly string[];
  /**
   * The kind of object that the path's `:id` names. The capability is checked in that object's namespace, whatever
   * namespace the request gives. Only the table of this kind is searched, because clients choose IDs: an engine's ID
   * may equal that of another tenant's work item. Undefined if the path names nothing that has a namespace.
   */
  readonly idOf?: ObjectKind;
  /** The supported query parameters, for the OpenAPI document. */
  readonly query?: readonly QueryKind[];
}

/** `page` is `limit`, `offset` and `next_token`. */
export type QueryKind = "status" | "filter" | "page";

/** `instance or engine` is the instance with that ID if there is one, and otherwise the engine. */
export type ObjectKind = "engine" | "build" | "work" | "instance" | "instance or engine";

export function defineControllerEndpoints<const T extends Readonly<Record<string, ControllerEndpoint>>>(table: T): T {
  return table;
}

/** Every path is also served under this prefix. */
export const EDGE_PREFIX = "/edge/v1";

/** Expands the table to one entry for each path and alias, with and without `EDGE_PREFIX`. */
export function expandPaths(
  table: Readonly<Record<string, ControllerEndpoint>>,
): readonly (readonly [string, ControllerEndpoint])[] {
  return Object.entries(table).flatMap(([name, endpoint]) =>
    [endpoint.path, ...(endpoint.aliases ?? [])].flatMap((path) =>
      [path, EDGE_PREFIX + path].map((spelling) => [name, { ...endpoint, path: spelling }] as const),
    ),
  );
}
