import type { CSIClaim, Job, JobRun, RememberedRun, WorkItem } from "@steppe/structs";
import type { Template } from "../collections/encoded-texts.js";

export type {
  Allocation,
  CatalogCheck,
  CatalogIndex,
  CatalogNode,
  CatalogService,
  ConfigEntry,
  ControllerHost,
  Deployment,
  EncryptedVariable,
  Engine,
  EngineBuild,
  EngineInstance,
  Evaluation,
  Job,
  JobScalingEvents,
  JobSubmission,
  JobSummary,
  KeyLockDelay,
  KeyTombstone,
  KeyValue,
  Namespace,
  Node,
  NodeCoordinate,
  NodePool,
  PreparedQuery,
  ScalingPolicy,
  SchedulerConfig,
  ServiceRegistration,
  Session,
  UserEvent,
  WorkItem,
} from "@steppe/structs";

/** When a periodic job was last launched, in nanoseconds. */
export interface PeriodicLaunch {
  Namespace: string;
  ID: string;
  Launch: number;
  CreateIndex: number;
  ModifyIndex: number;
}

/** A cluster-wide value that belongs in no other table. */
export interface MetaRow {
  Key: string;
  Value: unknown;
  CreateIndex: number;
  ModifyIndex: number;
}

/**
 * A part of a snapshot that is about to be restored: rows of one table or, before log version 4, lines of text. With
 * `Templates`, the rows are packed allocations on the disk. In memory they are unpacked, and the list is empty.
 */
export type RestorePart = { RestoreID: string; Number: number } & (
  { Table: string; Rows: readonly object[]; Templates?: readonly Template[] } | { Lines: string }
);

/** The key of a service's instance. The prefix up to the name, with its NUL, finds all instances. */
export const serviceKey = (row: { Namespace: string; ServiceName: string; ID: string }): string =>
  `${row.Namespace}\0${row.ServiceName}\0${row.ID}`;

/** The key of a job, of its summary, and the value of the `byJob` indexes. */
export const jobKey = (namespace: string, jobID: string): string => `${namespace}\0${jobID}`;

/** The key of the job that an allocation, an evaluation or a similar row belongs to. */
export const jobKeyOf = (row: { readonly Namespace: string; readonly JobID: string }): string =>
  jobKey(row.Namespace, row.JobID);

export const variableKey = (namespace: string, path: string): string => jobKey(namespace, path);

/** Like a job, a CSI volume is identified by its namespace and its ID. */
export const csiVolumeKey = (namespace: string, id: string): string => jobKey(namespace, id);

/** The key of a superseded version, and of a submission. */
export const versionKey = (namespace: string, jobID: string, version: number): string =>
  `${namespace}\0${jobID}\0${padded(version, 10)}`;

/**
 * The key of a job kept only because allocations refer to it: a job that was purged and registered again starts over at
 * version 0.
 */
export const allocJobKey = (job: Pick<Job, "Namespace" | "ID" | "CreateIndex" | "Version">): string =>
  `${jobKey(job.Namespace, job.ID)}\0${padded(job.CreateIndex, 20)}\0${padded(job.Version, 10)}`;

/** A sort key for creation order: the value of the `byCreate` indexes, `<CreateIndex, 20 digits>.<ID>`. */
export const createKey = (row: { CreateIndex: number; ID: string }): string =>
  `${padded(row.CreateIndex, 20)}.${row.ID}`;

/** A sort key for modification order: the value of `byModify`, `<ModifyIndex, 20 digits>.<Namespace>NUL<ID>`. */
export const modifyKey = (row: { ModifyIndex: number; Namespace: string; ID: string }): string =>
  `${padded(row.ModifyIndex, 20)}.${jobKey(row.Namespace, row.ID)}`;

/** The key of a remembered run. The prefix up to the job, with its NUL, finds the job's runs. */
export const runKey = (run: Pick<JobRun, "Namespace" | "JobID" | "ID">): string =>
  `${jobKey(run.Namespace, run.JobID)}\0${run.ID}`;

/** A job's last failure counts as this much younger. Were it kept for ever, old failures would leave no room. */
const LAST_FAILURE_BONUS_MS = 30 * 24 * 3600e3;

/** The order in which runs are deleted when there are too many in all. */
export const evictionKey = (run: RememberedRun): string =>
  timeKey(Math.floor(run.FinishTime / 1e6) + (run.IsLastFailure ? LAST_FAILURE_BONUS_MS : 0), runKey(run));

export const importKey = (kind: string, key: string): string => `${kind}/${key}`;

export const restorePartKey = (restoreID: string, number: number): string => `${restoreID}\0${padded(number, 10)}`;

/** The lookup key for catalog node and service names, which preserve their case but match case-insensitively. */
export const caselessName = (name: string): string => name.toLowerCase();

/** Keys of the catalog's services and checks: the node's name and the id on it. */
export const catalogServiceKey = (node: string, id: string): string => `${node}\0${id}`;
export const checkKey = (node: string, id: string): string => `${node}\0${id}`;
export const configEntryKey = (kind: string, name: string): string => `${kind}\0${name}`;

/** Sorts events in the order in which they were fired. */
export const userEventKey = (row: { LTime: number; ID: string }): string => `${padded(row.LTime, 20)}.${row.ID}`;

/** Keys of `catalogIndexes`. */
export const serviceSubject = (name: string): string => `service\0${caselessName(name)}`;
export const nodeSubject = (name: string): string => `node\0${caselessName(name)}`;

/** The only key of table `schedulerConfig`. */
export const SCHEDULER_CONFIG_KEY = "config";

/** A sort key for a time in milliseconds. */
export const timeKey = (atMs: number, id: string): string => `${padded(atMs, 16)}.${id}`;

/**
 * A work item's sort key in its engine's queue: higher priority first, then submission order. A retried item keeps its
 * key.
 */
export const queueKey = (row: Pick<WorkItem, "EngineID" | "Priority" | "CreateIndex" | "Position" | "ID">): string =>
  `${queuePrefix(row.EngineID)}${padded(PRIORITY_MAX - row.Priority, 10)}.${padded(row.CreateIndex, 20)}.${padded(row.Position, 6)}.${row.ID}`;

/** The prefix of all keys in an engine's queue. */
export const queuePrefix = (engineID: string): string => `${engineID}\0`;

/** The prefix of the `byStatus` keys of an engine's items with this status, which sort in submission order. */
export const statusPrefix = (engineID: string, status: string): string => `${queuePrefix(engineID)}${status}\0`;

/** Priorities of work are whole numbers between this and its negative. */
export const PRIORITY_MAX = 1_000_000;

const ZEROS = "00000000000000000000";

/** Zero-padded, so that the strings sort like the numbers. */
function padded(value: number, digits: number): string {
  const text = String(value);
  return ZEROS.slice(0, digits - text.length) + text;
}

export const csiClaimKey = (claim: Pick<CSIClaim, "Namespace" | "VolumeID" | "AllocID">): string =>
  `${claim.Namespace}\0${claim.VolumeID}\0${claim.AllocID}`;

/** Identifies a volume of a storage system, which can be registered under several names. */
export const storageKey = ({ PluginID, ExternalID }: Pick<CSIClaim, "PluginID" | "ExternalID">): string =>
  `${PluginID}\0${ExternalID}`;

/** Identifies the name under which a storage system creates a volume. */
export const storageNameKey = ({ PluginID, Name }: { PluginID: string; Name: string }): string =>
  `${PluginID}\0${Name}`;

/** The only value of the indexes that select the jobs and nodes with CSI plugins. */
export const CSI_INDEX_VALUE = "csi";

/** The value of `byKey` for a CSI volume whose secrets are not encrypted yet. */
export const NO_ROOT_KEY = "none";

export const orderKey = (domain: string, directory: string): string => `${domain}\0${directory}`;

/** What an entry of the cluster network holds, if it holds anything. */
export const assignmentKey = ({ Kind, Assigned }: { Kind: string; Assigned?: string }): string | undefined =>
  Assigned ? `${Kind}\0${Assigned}` : undefined;

/** Most writes of a job change only its status, and share the groups with the row before. */
export const hasSameGroups = (before: Job, after: Job): boolean =>
  before.TaskGroups === after.TaskGroups && before.ParentID === after.ParentID;
