import type { Api } from "./api.js";
import type { Failure } from "./failure.js";
import type { ListDelta } from "./list-delta.js";
import type { ListKindName } from "./rows.js";

/** The most rows in one message. The page can render between messages, and shows the first batch at once. */
export const BATCH_ROWS_MAX = 500;

/** A live query: the path to fetch, and the events that invalidate the response. */
export interface LiveSpec {
  /** Nomad's by default. */
  readonly api?: Api;
  /** The least time between two blocking queries, if it is longer than the default. */
  readonly intervalMs?: number;
  /** Path and query, without the region. */
  readonly path: string;
  /** Set for lists that are compared row by row. */
  readonly list?: ListKindName;
  /** The event topics that signal a possible change. If the stream lacks any of them, blocking queries are used. */
  readonly topics: readonly string[];
  /** If set, only events with this key or filter key are relevant. */
  readonly about?: string;
  /** An error status that still comes with a valid body, such as 429 from a health endpoint. */
  readonly acceptStatus?: number;
}

/** An event of the cluster's stream. */
export interface ClusterEvent {
  readonly Topic: string;
  readonly Type: string;
  readonly Key: string;
  readonly Namespace: string;
  readonly FilterKeys: readonly string[] | null;
  readonly Index: number;
  /** The object's name and state, and the event's time in Unix nanoseconds (0 if unknown). */
  readonly Subject?: { readonly name: string; readonly state: string; readonly time: number };
}

/** The state of the connection: `events` uses the event stream, and `queries` only blocking queries. */
export type ConnectionState =
  | { readonly mode: "connecting" }
  | { readonly mode: "events" }
  | { readonly mode: "queries" }
  | { readonly mode: "retrying"; readonly failure: Failure };

export interface LiveSession {
  readonly token: string;
  readonly region: string;
  /** The page came from the port of the Consul API, which has neither Nomad's API nor an event stream. */
  readonly onConsulPort?: boolean;
}

export type ToWorker =
  | { readonly type: "session"; readonly session: LiveSession }
  | { readonly type: "open"; readonly id: number; readonly spec: LiveSpec }
  | { readonly type: "close"; readonly id: number }
  /** The tab is closing or has been hidden. */
  | { readonly type: "leave" }
  | { readonly type: "refresh"; readonly id: number }
  | { readonly type: "events"; readonly wanted: boolean };

export type FromWorker =
  | { readonly type: "value"; readonly id: number; readonly value: unknown; readonly index: number }
  | { readonly type: "delta"; readonly id: number; readonly delta: ListDelta<unknown>; readonly last: boolean }
  | { readonly type: "failure"; readonly id: number; readonly failure: Failure }
  | { readonly type: "link"; readonly link: ConnectionState }
  | { readonly type: "events"; readonly events: readonly ClusterEvent[] };
