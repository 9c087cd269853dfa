import type { QueryMeta } from "@steppe/structs";

import type { WriteResult } from "@steppe/pipeline";

/** The metadata fields of a write's response body. They carry no consistency information. */
export function writeMeta(index: number): QueryMeta {
  return { Index: index, LastContact: 0, KnownLeader: false, NextToken: "" };
}

/** The metadata fields of a read whose body repeats the headers. */
export function readMeta(index: number): QueryMeta {
  return { Index: index, LastContact: 0, KnownLeader: true, NextToken: "" };
}

/** A write's result with its index in both the body and the header. */
export function writeResult(index: number, fields: Record<string, unknown>): WriteResult {
  return { data: { ...fields, Index: index }, index };
}
