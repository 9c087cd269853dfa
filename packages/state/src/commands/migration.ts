// An import copies objects from another cluster. Each copy has a record with the stamp that the import left on it, so
// a later import can tell its own copies from objects that were made or changed here, and leaves those alone.
import { SteppeError } from "@steppe/shared";
import {
  type AclToken,
  type CatalogCheck,
  type CatalogNode,
  CSI_LOG_VERSION,
  type ImportNote,
  type ImportOutcome,
  type Job,
  type JobSubmission,
  JobStatus,
} from "@steppe/structs";

import type { RangeOptions } from "../collections/ordered-map.js";
import { errors } from "../errors.js";
import { forgetRuns } from "../rules/jobs/job-history.js";
import { SEED_INDEX } from "../rules/seed.js";
import type { ReadView } from "../schema/read-view.js";
import { importKey, SCHEDULER_CONFIG_KEY } from "../schema/rows.js";
import type { RowOf, TableName } from "../schema/tables.js";
import type { Txn } from "../txn.js";
import { aclRoleUpsert, authMethodUpsert, bindingRuleUpsert, deleteTokens, putTokens } from "./access/acl.js";
import { consulBindingRuleSet, consulPolicySet, consulRoleSet } from "./access/consul-acl.js";
import { command } from "./command.js";
import { csiVolumeUpsert } from "./csi.js";
import { deleteJob } from "./jobs/jobs.js";
import { syncScalingPolicies } from "./jobs/scaling-policies.js";
import { deleteKeys, setKey } from "./keys/key-values.js";
import { checkNamespaceEmpty, checkNamespaceIdle, namespaceUpsert } from "./namespaces/namespaces.js";
import { nodePoolDelete } from "./nodes/pools.js";
import { preparedQuerySet } from "./services/catalog-queries.js";
import { putCheck, putNode, putService, removeCheck, removeNode, removeService } from "./services/catalog.js";
import { variableSet } from "./variables.js";
import { hostVolumeDelete, hostVolumeUpsert } from "./volumes.js";

/** How one kind is stored. `write` and `remove` must throw before their first write, because the entry continues. */
interface KindStorage<T extends TableName, More> {
  readonly table: T;
  /** Whether the key has two parts, which the table joins with NUL. */
  readonly twoParts: boolean;
  readonly write: (txn: Txn, value: { row: RowOf<T> } & More, nowMs: number) => unknown;
  readonly remove: (txn: Txn, row: RowOf<T>, rowKey: string, nowMs: number) => unknown;
}

const storage = <T extends TableName, More = unknown>(
  table: T,
  special: Partial<Omit<KindStorage<T, More>, "table">> = {},
): KindStorage<T, More> => ({
  table,
  twoParts: false,
  write: (txn, { row }) => txn.put(table, row),
  remove: (txn, _row, rowKey) => txn.delete(table, rowKey),
  ...special,
});

const KINDS = {
  pool: storage("nodePools", { remove: (txn, { Name }) => nodePoolDelete.apply(txn, { names: [Name] }) }),
  namespace: storage("namespaces", {
    write: (txn, { row }) => namespaceUpsert.apply(txn, { namespaces: [row] }),
    remove: (txn, { Name }) => {
      if (txn.list("jobs", { prefix: `${Name}\0` }).length > 0) throw errors.importInUse({ user: "a job" });
      checkNamespaceIdle(txn, Name, "global");
      checkNamespaceEmpty(txn, Name);
      forgetRuns(txn, Name);
      txn.delete("namespaces", Name);
    },
  }),
  scheduler: storage("schedulerConfig", { remove: () => undefined }),
  policy: storage("aclPolicies"),
  role: storage("aclRoles", {
    write: (txn, { row }) => aclRoleUpsert.apply(txn, { roles: [row], checkPolicies: false }),
  }),
  token: storage("aclTokens", {
    write: (txn, { row }) => putTokens(txn, [row]),
    remove: (txn, { AccessorID }) => deleteTokens(txn, [AccessorID]),
  }),
  authMethod: authMethods(),
  bindingRule: storage("bindingRules", { write: (txn, { row }) => bindingRuleUpsert.apply(txn, { rules: [row] }) }),
  variable: storage("variables", {
    twoParts: true,
    write: (txn, { row }) => variableSet.apply(txn, { variable: row, checkIndex: null, lockID: "" }),
  }),
  volume: storage("hostVolumes", {
    write: (txn, { row }) => hostVolumeUpsert.apply(txn, { volume: row }),
    remove: (txn, { ID }) => hostVolumeDelete.apply(txn, { id: ID }),
  }),
  csiVolume: storage("csiVolumes", {
    twoParts: true,
    write: (txn, { row }) => csiVolumeUpsert.apply(txn, { volume: row }),
    remove: (txn, { Namespace: namespace, ID: id }) => {
      if (txn.list("csiClaims", { prefix: `${namespace}\0${id}\0` }).length > 0)
        throw errors.importInUse({ user: "an allocation" });
      txn.delete("csiVolumes", `${namespace}\0${id}`);
    },
  }),
  job: storage<"jobs", JobHistory>("jobs", {
    twoParts: true,
    write: putJob,
    remove: (txn, job) => deleteJob(txn, job, "purge"),
  }),
  consulPolicy: storage("consulPolicies", { write: (txn, { row }) => consulPolicySet.apply(txn, { policy: row }) }),
  consulRole: storage("consulRoles", { write: (txn, { row }) => consulRoleSet.apply(txn, { role: row }) }),
  /** The anonymous token has only grants. */
  consulToken: storage<"consulTokenGrants", { token: AclToken | null }>("consulTokenGrants", {
    write: (txn, { row, token }) => {
      if (token) putTokens(txn, [token]);
      txn.put("consulTokenGrants", row);
    },
    remove: (txn, { AccessorID }) => deleteTokens(txn, [AccessorID]),
  }),
  consulAuthMethod: authMethods(),
  consulBindingRule: storage("consulBindingRules", {
    write: (txn, { row }) => consulBindingRuleSet.apply(txn, { rule: row }),
  }),
  key: storage("keyValues", {
    write: (txn, { row }, nowMs) =>
      setKey(txn, { key: row.Key, value: row.Value, flags: row.Flags, mode: "set" }, nowMs),
    remove: (txn, { Key }, _rowKey, nowMs) => deleteKeys(txn, { key: Key, mode: "delete" }, nowMs),
  }),
  externalService: storage<"catalogServices", ExternalParts>("catalogServices", {
    twoParts: true,
    write: putExternalService,
    remove: (txn, { Node, ServiceID }, _rowKey, nowMs) => {
      removeService(txn, Node, ServiceID, nowMs);
      const isUnused = (["catalogServices", "sessions"] as const).every(
        (table) => txn.byIndex(table, "byNode", Node).length === 0,
      );
      if (isUnused) removeNode(txn, Node, nowMs);
    },
  }),
  query: storage("preparedQueries", {
    write: (txn, { row }) => preparedQuerySet.apply(txn, { query: row, update: false }),
  }),
  configEntry: storage("configEntries", { twoParts: true }),
};

export type ImportKind = keyof typeof KINDS;
export type ImportValue<K extends ImportKind> = Parameters<(typeof KINDS)[K]["write"]>[1];

/** The storage of any kind. The payload's `kind` says which values and rows it gets. */
interface AnyStorage extends Pick<KindStorage<TableName, unknown>, "table" | "twoParts"> {
  readonly write: (txn: Txn, value: unknown, nowMs: number) => unknown;
  readonly remove: (txn: Txn, row: unknown, rowKey: string, nowMs: number) => unknown;
}

const storageOf = (kind: ImportKind): AnyStorage => KINDS[kind] as AnyStorage;

/** The table of a kind, and the key in it of the object with this import key. */
export function importedRowKey(kind: ImportKind, key: string): { table: TableName; rowKey: string } {
  const { table, twoParts } = storageOf(kind);
  return { table, rowKey: kind === "scheduler" ? SCHEDULER_CONFIG_KEY : twoParts ? key.replace("/", "\0") : key };
}

function authMethods(): KindStorage<"authMethods", unknown> {
  return storage("authMethods", {
    write: (txn, { row }) => authMethodUpsert.apply(txn, { methods: [row] }),
    remove: (txn, { Name }) => {
      for (const table of ["bindingRules", "consulBindingRules"] as const)
        if (txn.byIndex(table, "byMethod", Name).length > 0) throw errors.importInUse({ user: "a binding rule" });
      txn.delete("authMethods", Name);
    },
  });
}

interface JobHistory {
  /** The versions before `row`. */
  readonly versions: readonly Job[];
  readonly submissions: readonly JobSubmission[];
}

/** Replaces the whole job. It gets a new CreateIndex, so that no allocation is taken for one of a copied version. */
function putJob(txn: Txn, { row, versions, submissions }: { row: Job } & JobHistory): void {
  if (!txn.get("namespaces", row.Namespace)) throw errors.namespaceMissing({ jobID: row.ID, namespace: row.Namespace });
  const existing = txn.get("jobs", `${row.Namespace}\0${row.ID}`);
  if (existing) deleteJob(txn, existing, "collection");
  const indexes = { CreateIndex: txn.index, ModifyIndex: txn.index, JobModifyIndex: txn.index };
  for (const version of versions) txn.put("jobVersions", { ...version, ...indexes });
  for (const submission of submissions) txn.put("jobSubmissions", { ...submission, JobModifyIndex: txn.index });
  syncScalingPolicies(txn, undefined, txn.put("jobs", { ...row, ...indexes, Stop: true, Status: JobStatus.dead }));
}

interface ExternalParts {
  readonly node: CatalogNode;
  /** The checks of the service and of its node. */
  readonly checks: readonly CatalogCheck[];
}

function putExternalService(txn: Txn, value: { row: RowOf<"catalogServices"> } & ExternalParts, nowMs: number): void {
  const { row, node, checks } = value;
  putNode(txn, node);
  putService(txn, row);
  for (const { ServiceID, CheckID } of txn.byIndex("catalogChecks", "byNode", node.Node))
    if (ServiceID === row.ServiceID && !checks.some((check) => check.CheckID === CheckID))
      removeCheck(txn, node.Node, CheckID, nowMs);
  for (const check of checks) putCheck(txn, check, nowMs);
}

type Reader = Pick<Txn, "get"> & (Pick<Txn, "list"> | Pick<ReadView, "scan">);

/** A text that changes when a user changes the object. It is empty if the object is missing, or still as seeded. */
function stampOf(read: Reader, kind: ImportKind, key: string): string {
  const { table, rowKey } = importedRowKey(kind, key);
  if (kind === "job") {
    const job = read.get("jobs", rowKey);
    if (!job) return "";
    const range: RangeOptions = { prefix: `${rowKey}\0` };
    const versions = "list" in read ? read.list("jobVersions", range) : [...read.scan("jobVersions", range)];
    // A job's ModifyIndex also changes with its status.
    return JSON.stringify([job.JobModifyIndex, ...[...versions, job].flatMap((one) => one.VersionTag?.Name ?? [])]);
  }
  const rows = [read.get(table, rowKey) as { ModifyIndex: number } | undefined];
  if (kind === "consulToken") rows.push(read.get("aclTokens", rowKey));
  const index = rows.reduce((most, row) => Math.max(most, row?.ModifyIndex ?? 0), 0);
  const builtIn = read.get("meta", BUILT_IN_KEY)?.Value as RestoredBuiltIns | undefined;
  const isSeeded = index <= SEED_INDEX || (index === builtIn?.index && builtIn.rows.includes(`${table}/${rowKey}`));
  return isSeeded ? "" : String(index);
}

/** The key in table `meta` of the built-in rows that nobody had changed when a restore gave them a new ModifyIndex. */
export const BUILT_IN_KEY = "built-in-rows";

interface RestoredBuiltIns {
  readonly index: number;
  /** `TABLE/KEY`. */
  readonly rows: readonly string[];
}

const BUILT_IN = [
  ["namespace", "default"],
  ["pool", "all"],
  ["pool", "default"],
  ["scheduler", ""],
] as const;

/** The value for `BUILT_IN_KEY` after a restore of `saved` that gives every row this ModifyIndex. */
export function restoredBuiltIns(saved: Reader, index: number): RestoredBuiltIns {
  const unchanged = BUILT_IN.filter(([kind, key]) => stampOf(saved, kind, key) === "");
  const names = unchanged.map(([kind, key]) => importedRowKey(kind, key));
  return { index, rows: names.map(({ table, rowKey }) => `${table}/${rowKey}`) };
}

/** Whether the object is a copy that was neither changed nor deleted in this cluster. */
export function isUnchangedCopy(read: Reader, kind: ImportKind, key: string): boolean {
  const record = read.get("imports", importKey(kind, key));
  return record !== undefined && record.Stamp === stampOf(read, kind, key);
}

/** A record of `saved` for a restore that gives every row this ModifyIndex. An unchanged copy stays one. */
export function restoredImport(saved: Reader, record: RowOf<"imports">, index: number): RowOf<"imports"> {
  const kind = record.Kind as ImportKind;
  const goesByModifyIndex = kind !== "job" && record.Stamp !== "";
  return goesByModifyIndex && isUnchangedCopy(saved, kind, record.Key) ? { ...record, Stamp: String(index) } : record;
}

export interface ImportDecision {
  readonly outcome: ImportOutcome;
  readonly reason: string;
}

interface ImportIntent {
  readonly key: string;
  /** Null if the original was deleted. */
  readonly revision: string | null;
  readonly reclaim: boolean;
}

/** What an import does with one object. The command decides again when it is applied. */
export function decideImport(read: Reader, kind: ImportKind, { key, revision, reclaim }: ImportIntent): ImportDecision {
  const record = read.get("imports", importKey(kind, key));
  const stamp = stampOf(read, kind, key);
  const does = (outcome: ImportOutcome, reason = ""): ImportDecision => ({ outcome, reason });
  if (!record) {
    if (revision === null) return does("unchanged");
    return stamp === "" ? does("created") : does("kept", "this cluster has its own with that name");
  }
  const isIntact = stamp === record.Stamp;
  if (revision === null)
    return isIntact || stamp === "" ? does("deleted") : does("kept", "it was deleted there, but changed here");
  if (reclaim && kind === "job" && read.get("jobs", importedRowKey(kind, key).rowKey)?.Stop !== false)
    return does("updated");
  if (revision === record.Revision) return does("unchanged");
  return isIntact ? does("updated") : does("kept", `it was changed there, and ${stamp ? "changed" : "deleted"} here`);
}

export interface ImportedObject extends ImportIntent {
  readonly value: ImportValue<ImportKind> | null;
  readonly notes: ImportNote[];
}

export interface ObjectsImportPayload {
  readonly source: string;
  readonly kind: ImportKind;
  readonly objects: readonly ImportedObject[];
  readonly nowMs: number;
}

/** Writes or deletes copies of one kind, each together with its record. A refused object does not stop the others. */
export const objectsImport = command<ObjectsImportPayload, ImportDecision[]>({
  since: 4,
  needs: ({ kind }) => (kind === "csiVolume" ? { name: "csi", since: CSI_LOG_VERSION } : undefined),
  apply: (txn, payload) =>
    payload.objects.map((object) => {
      const decision = decideImport(txn, payload.kind, object);
      try {
        if (decision.outcome !== "unchanged" && decision.outcome !== "kept") importObject(txn, payload, object);
        return decision;
      } catch (error) {
        if (!(error instanceof SteppeError)) throw error;
        return { outcome: "refused", reason: error.message };
      }
    }),
});

function importObject(txn: Txn, { source, kind, nowMs }: ObjectsImportPayload, object: ImportedObject): void {
  const { key, revision, value, notes } = object;
  if (value === null || revision === null) {
    const { table, rowKey } = importedRowKey(kind, key);
    const row = txn.get(table, rowKey);
    if (row) storageOf(kind).remove(txn, row, rowKey, nowMs);
    txn.delete("imports", importKey(kind, key));
    return;
  }
  storageOf(kind).write(txn, value, nowMs);
  const record = { Kind: kind, Key: key, Source: source, Revision: revision, Notes: notes };
  txn.put("imports", { ...record, Stamp: stampOf(txn, kind, key), CreateIndex: 0, ModifyIndex: 0 });
}

/** Deletes records. Their objects stay, and count as made in this cluster. */
export const importsForget = command<{ keys: string[] }, { index: number }>({
  since: 4,
  apply: (txn, { keys }) => {
    for (const key of keys) txn.delete("imports", key);
    return { index: txn.index };
  },
});
