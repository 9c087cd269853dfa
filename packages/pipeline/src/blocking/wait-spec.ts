import { NS_PER_MS, parseDuration } from "@steppe/shared";

import { httpErrors } from "../errors.js";
import { type ApiRequest, withChanges } from "../messages/api-message.js";
import { Query, withoutParameters } from "../messages/query.js";

/** The parameters of a blocking query: `?index=` and `?wait=`. */
export interface WaitSpec {
  readonly minIndex: number;
  readonly waitMs: number;
}

/** The query parameters that make a read block. */
export const WAIT_PARAMETERS = ["index", "wait"] as const;
const WAIT_DEFAULT_MS = 5 * 60_000;
const WAIT_MAX_MS = 10 * 60_000;

/** A blocking query for another attempt, which ends when the first would have. Other requests stay as they are. */
export function withRemainingWait(request: ApiRequest, waitedMs: number): ApiRequest {
  const { query } = request;
  const waitMs = query.has("index") ? waitMsOf(query) : undefined;
  if (waitMs === undefined) return request;
  const remainingMs = Math.max(1, Math.round(waitMs - waitedMs));
  return withChanges(request, { query: new Query(`${withoutParameters(query.text, ["wait"])}&wait=${remainingMs}ms`) });
}

/** Undefined if `?wait=` is invalid. */
function waitMsOf(query: Query): number | undefined {
  const wait = query.get("wait");
  const ns = wait === undefined || wait === "" ? 0 : parseDuration(wait);
  if (ns === undefined) return undefined;
  return ns > 0 ? Math.min(ns / NS_PER_MS, WAIT_MAX_MS) : WAIT_DEFAULT_MS;
}

/** Parses `?index=` and `?wait=`. Undefined if the read does not block. @throws 400 */
export function parseWait(query: Query): WaitSpec | undefined {
  if (query.text === "") return undefined;
  const index = query.get("index");
  const waitMs = waitMsOf(query);
  if (waitMs === undefined) throw httpErrors.invalidWait();
  if (index === undefined || index === "") return undefined;
  if (!/^\d+$/.test(index)) throw httpErrors.invalidIndex();
  const minIndex = Number(index);
  return minIndex === 0 ? undefined : { minIndex, waitMs };
}
