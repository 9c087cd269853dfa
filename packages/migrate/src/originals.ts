import { createHash } from "node:crypto";

import type { ImportStatus, Job } from "@steppe/structs";

import type { ClusterApi } from "./clusters.js";

/** An object of the old cluster. */
export interface Original {
  readonly key: string;
  /** For the report, where the key says little or is a secret. */
  readonly name?: string;
  readonly revision: string;
  /** Reads the value to import, which only a new revision needs. Undefined if it was deleted since it was listed. */
  readonly load: () => Promise<unknown>;
  /** Why it is not copied. `loss` if a user would miss it. An earlier copy is deleted. */
  readonly omitted?: { readonly type: "loss" | "warning"; readonly text: string };
  /** What the operator must decide, and only a comparison with other objects of the old cluster shows. */
  readonly decisions?: readonly string[];
  /** For a job: its versions, newest first. */
  readonly versions?: readonly Job[];
}

/** One kind of object, and how the old cluster lists it. */
export interface ObjectKind {
  /** The kind's name in the import API. */
  readonly kind: string;
  readonly title: string;
  readonly list: (api: ClusterApi) => Promise<Original[]>;
}

export interface Indexed {
  readonly CreateIndex: number;
  readonly ModifyIndex: number;
}

export const indexRevision = ({ CreateIndex, ModifyIndex }: Indexed): string => `${CreateIndex}.${ModifyIndex}`;

/** For objects without an index that covers them. The parts must not be secrets, because revisions are stored. */
export const hashRevision = (parts: unknown): string =>
  createHash("sha256").update(JSON.stringify(parts)).digest("base64url").slice(0, 22);

/** An object that its list contains whole. */
export const listed = (key: string, row: Indexed): Original => ({
  key,
  revision: indexRevision(row),
  load: () => Promise.resolve(row),
});

/** An object that has to be read from `path`. */
export const readFrom = (api: ClusterApi, path: string, key: string, stub: Indexed): Original => ({
  key,
  revision: indexRevision(stub),
  load: () => api.find(path),
});

export const omit = (original: Original, type: "loss" | "warning", text: string): Original => ({
  ...original,
  omitted: { type, text },
});

/** Go's zero time means that a token does not expire. */
export function hasExpired(time: string | null | undefined): boolean {
  const endMs = Date.parse(time ?? "");
  return endMs > 0 && endMs <= Date.now();
}

/** The new cluster's records of its copies, of one kind or of all. `prefix` narrows the keys of a kind. */
export async function readRecords(here: ClusterApi, kind = "", prefix = ""): Promise<ImportStatus[]> {
  const records: ImportStatus[] = [];
  let from = "";
  do {
    const path = `/v1/imports?kind=${kind}&prefix=${encodeURIComponent(prefix)}&from=${encodeURIComponent(from)}`;
    const page = await here.get<{ Records: ImportStatus[]; Next: string }>(path);
    for (const record of page.Records) records.push(record);
    from = page.Next;
  } while (from !== "");
  return records;
}
