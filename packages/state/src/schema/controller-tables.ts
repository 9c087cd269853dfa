import {
  type ControllerHost,
  createKey,
  type Engine,
  type EngineBuild,
  type EngineInstance,
  queueKey,
  queuePrefix,
  statusPrefix,
  timeKey,
  type WorkItem,
} from "./rows.js";
import { table } from "./table-spec.js";

/** Indexes finished rows by the time at which they finished. */
const endKey = (row: { EndedAtMs: number; ID: string }): string | undefined =>
  row.EndedAtMs > 0 ? timeKey(row.EndedAtMs, row.ID) : undefined;

/** The tables of the Controller API. */
export const controllerTables = {
  controllerHosts: table("controllerHosts", (row: ControllerHost) => row.ID, {
    byToken: { value: (row: ControllerHost) => row.TokenHash, unique: true },
    byMachine: {
      value: (row: ControllerHost) => row.Info.cloudProviderInstanceId || row.Info.dockerHostID || undefined,
    },
  }),
  engines: table("engines", (row: Engine) => row.ID, {
    byReplacement: { value: (row: Engine) => row.ReplacementEngineID || undefined },
  }),
  engineBuilds: table("engineBuilds", (row: EngineBuild) => row.ID, {
    byEngine: { value: (row: EngineBuild) => row.EngineID, fixed: true },
  }),
  engineInstances: table("engineInstances", (row: EngineInstance) => row.ID, {
    byToken: { value: (row: EngineInstance) => row.TokenHash, unique: true },
    byLaunch: { value: (row: EngineInstance) => row.LaunchID || undefined, fixed: true },
    byHost: { value: (row: EngineInstance) => row.HostID || undefined, fixed: true },
    byEngine: { value: (row: EngineInstance) => row.EngineID, fixed: true },
    byEnd: { value: (row: EngineInstance) => endKey(row), unique: true },
  }),
  workItems: table("workItems", (row: WorkItem) => row.ID, {
    /** Contains only queued items, so leasing the next one needs no scan. */
    queue: { value: (row: WorkItem) => (row.Status === "queued" ? queueKey(row) : undefined), unique: true },
    byInstance: { value: (row: WorkItem) => (row.Status === "leased" ? row.Lease?.InstanceID : undefined) },
    byDue: { value: (row: WorkItem) => (row.Status === "delayed" ? timeKey(row.DueAtMs, row.ID) : undefined) },
    byEnd: { value: (row: WorkItem) => endKey(row), unique: true },
    byEngine: {
      value: (row: WorkItem) => `${queuePrefix(row.EngineID)}${createKey(row)}`,
      unique: true,
      fixed: true,
    },
    byStatus: {
      value: (row: WorkItem) => `${statusPrefix(row.EngineID, row.Status)}${createKey(row)}`,
      countedBy: (row: WorkItem) => statusPrefix(row.EngineID, row.Status),
      unique: true,
    },
  }),
} as const;
