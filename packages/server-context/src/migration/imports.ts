// The part of an import that Nomad's and Consul's APIs share. Each API knows how to admit its own kinds of objects.
import { followedRegion, type ParsedRequest, type WriteResult } from "@steppe/pipeline";
import { defineErrors, SteppeError, yieldToEventLoop } from "@steppe/shared";
import {
  decideImport,
  type ImportedObject,
  importedRowKey,
  importKey,
  type ImportKind,
  type ImportValue,
  type ReadView,
  tables,
} from "@steppe/state";
import {
  decode,
  deepEqual,
  IMPORT_ITEMS_MAX,
  type ImportItem,
  type ImportNote,
  ImportRequestSchema,
  type ImportResult,
} from "@steppe/structs";
import { limitEnvQuoting } from "../cluster/env-quoting.js";
import type { ServerContext } from "../server-context.js";

const KEY_CHARACTERS_MAX = 2048;
const LABEL_CHARACTERS_MAX = 512;
const NOTES_MAX = 32;

export const importErrors = defineErrors({
  importInvalid: { message: "invalid import: {reason}", status: 400 },
  importRefused: { message: "{reason}", status: 400 },
});

/** The context of one object's admission. */
export interface ImportScope {
  readonly context: ServerContext;
  readonly note: (type: "loss" | "right" | "warning", text: string) => void;
}

/** How an API admits one kind. Each function refuses an object by throwing a `SteppeError`. */
export interface Importer<K extends ImportKind> {
  /** Validates the object as the old cluster returns it, and returns the rows to store. */
  admit(value: unknown, scope: ImportScope): ImportValue<K> | Promise<ImportValue<K>>;
  /** Work outside the state that must succeed before the object is written, or deleted if `value` is null. */
  prepare?(context: ServerContext, key: string, value: ImportValue<K> | null): Promise<void>;
  /** For a dry run: `Obstacle` of the result. `planned` is the request's `Planned`. */
  obstacle?(context: ServerContext, value: ImportValue<K>, planned: ReadonlySet<string>): Promise<string | undefined>;
  /** Whether it needs ACLs. */
  readonly acl?: true;
  /** Whether all regions replicate it from the authoritative one. */
  readonly replicated?: true;
}

export type Importers = { readonly [K in ImportKind]?: Importer<K> };

/** Whether an object with this key exists here without being a copy of this kind. */
export function isOwnObject(view: ReadView, kind: ImportKind, key: string): boolean {
  const { table, rowKey } = importedRowKey(kind, key);
  return view.get(table, rowKey) !== undefined && view.get("imports", importKey(kind, key)) === undefined;
}

/** Handles an import request. All objects that change are written by one log entry. @throws 400 */
export async function importObjects(
  context: ServerContext,
  request: ParsedRequest,
  importers: Importers,
): Promise<WriteResult> {
  const {
    Source: source,
    Kind,
    DryRun: isDryRun,
    Planned,
    Items: items,
  } = decode(ImportRequestSchema, request.body ?? {});
  const invalid = (reason: string): Error => importErrors.importInvalid({ reason });
  if (!Object.hasOwn(importers, Kind)) throw invalid(`Kind must be one of ${Object.keys(importers).join(", ")}`);
  if (items.length > IMPORT_ITEMS_MAX) throw invalid(`a request has at most ${IMPORT_ITEMS_MAX} items`);
  if ([source, ...items.map(({ Revision }) => Revision)].some((text) => text.length > LABEL_CHARACTERS_MAX))
    throw invalid(`Source and Revision have at most ${LABEL_CHARACTERS_MAX} characters`);
  const kind = Kind as ImportKind;
  const importer = importers[kind] as Importer<ImportKind>;
  const results: ImportResult[] = [];
  const writes: { object: ImportedObject; result: ImportResult }[] = [];
  const planned = new Set(Planned ?? []);
  for (const item of items) {
    const { result, object } = await admitItem({ context, kind, importer, isDryRun, planned }, item);
    results.push(result);
    if (object) writes.push({ object, result });
    await yieldToEventLoop(context.clock);
  }
  if (writes.length === 0) return { data: { Results: results, Index: 0 } };
  await limitEnvQuoting(context);
  const objects = writes.map(({ object }) => object);
  const { index, result } = await context.propose("objectsImport", {
    source,
    kind,
    objects,
    nowMs: context.clock.nowMs(),
  });
  for (const [position, { outcome, reason }] of result.entries()) {
    const isWritten = outcome !== "kept" && outcome !== "refused";
    Object.assign(writes[position]?.result ?? {}, { Outcome: outcome, Reason: reason }, isWritten ? {} : { Notes: [] });
  }
  return { data: { Results: results, Index: index }, index };
}

interface ImportRun {
  readonly context: ServerContext;
  readonly kind: ImportKind;
  readonly importer: Importer<ImportKind>;
  readonly isDryRun: boolean;
  readonly planned: ReadonlySet<string>;
}

/** Returns the expected result, and the object if it has to be proposed. */
async function admitItem(run: ImportRun, item: ImportItem): Promise<{ result: ImportResult; object?: ImportedObject }> {
  const { context, kind, importer, isDryRun } = run;
  const { Key: key, Value: given } = item;
  const intent = { key, revision: given === null ? null : item.Revision, reclaim: item.Reclaim === true };
  const { outcome, reason } = decideImport(context.state, kind, intent);
  const notes: ImportNote[] = [];
  const result: ImportResult = { Outcome: outcome, Reason: reason, Notes: notes };
  try {
    checkAvailable(run, key);
    const note = (Type: string, Text: string): void => {
      // Rights are never left out.
      if (notes.length < NOTES_MAX || Type === "right") notes.push({ Type, Text });
    };
    const value = given === null ? null : await importer.admit(given, { context, note });
    const { table, rowKey } = importedRowKey(kind, key);
    if (value && (tables[table].key as (row: unknown) => string)(value.row) !== rowKey)
      throw importErrors.importRefused({ reason: "the object's ID is not the item's key" });
    if (outcome === "kept") {
      const isSame = value !== null && hasSameContent(context.state.get(table, rowKey), value.row);
      return { result: isSame ? { Outcome: "unchanged", Reason: "", Notes: [] } : { ...result, Notes: [] } };
    }
    const Obstacle = isDryRun && value ? await importer.obstacle?.(context, value, run.planned) : undefined;
    if (isDryRun || outcome === "unchanged")
      return { result: { ...result, ...(Obstacle !== undefined && { Obstacle }) } };
    await importer.prepare?.(context, key, value);
    return { result, object: { ...intent, value, notes } };
  } catch (error) {
    if (!(error instanceof SteppeError)) throw error;
    return { result: { Outcome: "refused", Reason: error.message, Notes: [] } };
  }
}

/** @throws `importRefused` if this region cannot have such an object */
function checkAvailable({ context, importer }: ImportRun, key: string): void {
  const refuse = (reason: string): Error => importErrors.importRefused({ reason });
  if (key === "" || key.length > KEY_CHARACTERS_MAX) throw refuse(`a key has 1 to ${KEY_CHARACTERS_MAX} characters`);
  if (importer.acl && !context.acl.enabled) throw refuse("ACLs are off in this cluster");
  if (importer.replicated) requireAuthoritative(context);
}

/** @throws `importRefused` in a region that replicates from another, which would delete the copy again */
export function requireAuthoritative(context: ServerContext): void {
  const region = followedRegion(context);
  if (region !== undefined)
    throw importErrors.importRefused({ reason: `all regions share it: copy it into ${region}` });
}

function hasSameContent(stored: object | undefined, row: object): boolean {
  const metadata = { CreateIndex: 0, ModifyIndex: 0, Hash: "" };
  return stored !== undefined && deepEqual({ ...stored, ...metadata }, { ...row, ...metadata });
}
