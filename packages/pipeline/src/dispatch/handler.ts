import type { Readable } from "node:stream";

import type { Endpoint, PathParams } from "@steppe/api";
import type { ReadView, RowOf, TableName } from "@steppe/state";

import type { ApiResponse } from "../messages/api-message.js";
import type { ChangingList, ListChanges } from "../lists/changes.js";
import type { ListSource } from "../lists/list-source.js";
import type { ParsedRequest } from "../messages/parsed-request.js";
import type { PipelineContext } from "./pipeline-context.js";

/**
 * What a read handler found. The pipeline adds the index and consistency headers, waits for changes (it records what the
 * handler read from the view), serializes and compresses.
 *
 * - `data`: a value made for this request; serialized anew every time.
 * - `row`: a row of the state (or a part of one). Its bytes are kept as long as the row lives; where the client must not see it
 *   as stored, `render` says what it sees, and must be one and the same function at every call (the bytes are kept per function).
 * - `rows`: the same for a list of rows.
 * - `missing`: 404 with this text, with the index and consistency headers, and blocking works.
 * - `bytes`: what is stored is no JSON; it goes out as it is.
 * - `changes`: what is new in a list; the pipeline finds it by itself.
 *
 * `index` is the `X-Nomad-Index`: an object's ModifyIndex, `view.tableIndex(...)` for a collection and for what is missing.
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

/** A list that the handler makes by itself, and that can tell what is new in it all the same. */
export interface MadeList extends ChangingList {
  /** Everything. */
  readonly whole: () => ReadResult;
}

/** Types such a list by its table. */
export function madeList<T extends TableName>(
  list: ChangingList<RowOf<T>> & { readonly table: T; readonly whole: () => ReadResult },
): MadeList {
  return list as unknown as MadeList;
}

/** What a write handler did. Without `data` the body is empty; without `index` there is no `X-Nomad-Index`. */
export interface WriteResult {
  readonly data?: unknown;
  /** In place of `data`: sent as plain text, unless `contentType` says otherwise. */
  readonly text?: string;
  readonly contentType?: string;
  readonly index?: number;
  /** Default 200. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What a local handler answers: JSON in `data`, or `text` or `bytes` with their `contentType`; none is an empty body. */
export interface LocalResult {
  readonly data?: unknown;
  readonly text?: string;
  readonly bytes?: Buffer;
  readonly contentType?: string;
  /** Default 200. */
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** What a stream handler answers: pieces as they come, to the end of the request's signal or of the stream. */
export interface StreamResult {
  readonly stream: Readable;
  readonly contentType: string;
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
}

type ParamsOf<E extends Endpoint> = PathParams<E["path"]>;

/** Errors are thrown: a SteppeError's `status` and `message` are the answer, as text. */
export type ReadHandler<P extends string, C = PipelineContext> = (
  view: ReadView,
  request: ParsedRequest<P>,
  context: C,
) => ReadResult | MadeList;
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

/** The handler that an endpoint needs follows from its declaration. */
export type HandlerOf<E extends Endpoint, C> = E extends { kind: "read"; list: object }
  ? ListHandler<ParamsOf<E>, C>
  : E extends { kind: "read" }
    ? ReadHandler<ParamsOf<E>, C>
    : E extends { kind: "write" }
      ? WriteHandler<ParamsOf<E>, C>
      : E extends { kind: "local" }
        ? LocalHandler<ParamsOf<E>, C>
        : StreamHandler<ParamsOf<E>, C>;

/** One handler for each endpoint of a table, all with the same context: a missing one does not compile. */
export type HandlersWith<T extends Readonly<Record<string, Endpoint>>, C> = {
  readonly [N in keyof T as T[N] extends { kind: "unsupported" } ? never : N]: HandlerOf<T[N], C>;
};

/** Handlers by their endpoints' names, whatever the table: which kind one is follows from its endpoint. */
export type AnyHandlers = Readonly<Record<string, unknown>>;
