import type { Readable } from "node:stream";

import type { Endpoint, PathParams } from "@steppe/api";
import type { ReadView, RowOf, TableName } from "@steppe/state";

import type { ApiResponse } from "../messages/api-message.js";
import type { ChangingList, ListChanges } from "../lists/changes.js";
import type { ListSource } from "../lists/list-source.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import type { PipelineContext } from "./pipeline-context.js";

/**
 * The result of a read handler. The pipeline adds the index and consistency headers, implements blocking (it records
 * what the handler read from the view), serializes and compresses.
 *
 * - `data`: a value built for this request. It is serialized every time.
 * - `row`: a row of the state, or a part of one. Its JSON is cached for as long as the row lives. `render` converts it
 *   to the client's view, and must be the same function on every call, because it is part of the cache key.
 * - `rows`: a list of rows, each converted by `render`.
 * - `missing`: a 404 with this text. It has the index and consistency headers, and supports blocking.
 * - `bytes`: a body that is not JSON.
 * - `changes`: the response to `?changes`, which the pipeline computes itself.
 *
 * `index` becomes `X-Nomad-Index`: an object's ModifyIndex, or `view.tableIndex(...)` for a collection or a missing
 * object.
 */
export type ReadResult =
  | { readonly data: unknown; readonly index: number; readonly headers?: Readonly<Record<string, string>> }
  | { readonly row: object; readonly render?: (row: never) => unknown; readonly index: number }
  | {
      readonly rows: readonly object[];
      readonly render?: (row: never) => unknown;
      readonly index: number;
      readonly headers?: Readonly<Record<string, string>>;
    }
  | { readonly missing: string; readonly index: number }
  | { readonly bytes: Buffer; readonly contentType: string; readonly index: number }
  | { readonly changes: ListChanges; readonly index: number };

/** A list that the handler builds itself instead of returning a `ListSource`, and that still supports `?changes`. */
export interface CustomList extends ChangingList {
  /** Builds the whole list. */
  readonly whole: () => ReadResult;
}

/** Infers a custom list's row type from its table. */
export function customList<T extends TableName>(
  list: ChangingList<RowOf<T>> & { readonly table: T; readonly whole: () => ReadResult },
): CustomList {
  return list as unknown as CustomList;
}

/** The result of a write handler. Without `data` the body is empty, and without `index` there is no `X-Nomad-Index`. */
export interface WriteResult {
  readonly data?: unknown;
  /** An alternative to `data`. It is sent as plain text, unless `contentType` is set. */
  readonly text?: string;
  /** An alternative to `data`: its JSON, which is too long to be serialized at once. */
  readonly json?: Buffer;
  readonly contentType?: string;
  readonly index?: number;
  /** Default 200. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The result of a local handler: JSON in `data`, or `text` or `bytes` with a `contentType`, or else an empty body. */
export interface LocalResult {
  readonly data?: unknown;
  readonly text?: string;
  readonly bytes?: Buffer;
  readonly contentType?: string;
  /** Default 200. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The result of a stream handler. The stream is sent until it ends or the client disconnects. */
export interface StreamResult {
  readonly stream: Readable;
  readonly contentType: string;
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

type ParamsOf<E extends Endpoint> = PathParams<E["path"]>;

/** Handlers throw errors. A `SteppeError` becomes a response with its `status` and its `message` as text. */
export type ReadHandler<P extends string, C = PipelineContext> = (
  view: ReadView,
  request: ParsedRequest<P>,
  context: C,
) => ReadResult | CustomList;
export type ListHandler<P extends string, C = PipelineContext> = (
  view: ReadView,
  request: ParsedRequest<P>,
  context: C,
) => ListSource;
export type WriteHandler<P extends string, C = PipelineContext> = (
  context: C,
  request: ParsedRequest<P>,
) => Promise<WriteResult>;
export type LocalHandler<P extends string, C = PipelineContext> = (
  context: C,
  request: ParsedRequest<P>,
) => LocalResult | Promise<LocalResult>;
export type StreamHandler<P extends string, C = PipelineContext> = (
  context: C,
  request: ParsedRequest<P>,
) => StreamResult | ApiResponse | Promise<StreamResult | ApiResponse>;

/** The handler type that an endpoint's declaration requires. */
export type HandlerOf<E extends Endpoint, C> = E extends { kind: "read"; list: object }
  ? ListHandler<ParamsOf<E>, C>
  : E extends { kind: "read" }
    ? ReadHandler<ParamsOf<E>, C>
    : E extends { kind: "write" }
      ? WriteHandler<ParamsOf<E>, C>
      : E extends { kind: "local" }
        ? LocalHandler<ParamsOf<E>, C>
        : StreamHandler<ParamsOf<E>, C>;

/** One handler for each endpoint of a table, all with the same context. A missing one is a compile error. */
export type HandlersWith<T extends Readonly<Record<string, Endpoint>>, C> = {
  readonly [N in keyof T as T[N] extends { kind: "unsupported" } ? never : N]: HandlerOf<T[N], C>;
};

/** The handlers of any table, by endpoint name. The endpoint's `kind` determines a handler's type. */
export type AnyHandlers = Readonly<Record<string, unknown>>;
