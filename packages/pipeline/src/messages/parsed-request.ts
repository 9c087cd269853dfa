import type { Endpoint } from "@steppe/api";

import type { Identity } from "./access.js";
import type { ApiRequest } from "./api-message.js";
import type { Query } from "./query.js";

export type ConsistencyMode = "default" | "stale" | "consistent";

export interface NamespacedObject {
  readonly Namespace: string;
  readonly JobID?: string | undefined;
}

/** A request as handlers receive it: routed, authenticated, and with its body parsed. */
export interface ParsedRequest<P extends string = string> {
  readonly name: string;
  readonly endpoint: Endpoint;
  /** The parameters of the path, decoded. */
  readonly params: Readonly<Record<P, string>>;
  readonly query: Query;
  /** From `?namespace=` or the endpoint's `target`, or else `default`. In a list, `*` means all namespaces. */
  readonly namespace: string;
  /** This server's region. Requests for other regions are forwarded before they are parsed. */
  readonly region: string;
  readonly mode: ConsistencyMode;
  /** The parsed JSON body; undefined where the endpoint takes none or it is empty. */
  readonly body: unknown;
  /** The unparsed body, for endpoints that declare one (`body: "raw"`, `"optional"` or `"required"`). */
  readonly rawBody: Buffer | undefined;
  /** The caller. */
  readonly identity: Identity;
  /** For the audit log: the object in whose own namespace the handler has found the right. */
  checkedObject?: NamespacedObject;
  /** The header's value; the name in lower case. */
  header(name: string): string | undefined;
  readonly remoteAddress: string;
  readonly source: ApiRequest;
}
