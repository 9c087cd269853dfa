import { type SchedulerConfig, type TaskGroupSummary, makeRecord } from "@steppe/structs";
import { SUMMARY_COUNTERS } from "../rules/derived.js";
import { emptyGroup, initialSummary } from "../rules/jobs/job-summary.js";
import { type Job, jobKey, SCHEDULER_CONFIG_KEY } from "../schema/rows.js";
import type { Txn } from "../txn.js";
import { command } from "./command.js";

export interface SchedulerConfigSetPayload {
  config: SchedulerConfig;
  /** Set only if the configuration's ModifyIndex is this. */
  checkIndex?: number | null;
}

export const schedulerConfigSet = command<SchedulerConfigSetPayload, { index: number; updated: boolean }>({
  apply: (txn, { config, checkIndex }) => {
    const current = txn.get("schedulerConfig", SCHEDULER_CONFIG_KEY);
    const updated = checkIndex === null || checkIndex === undefined || checkIndex === (current?.ModifyIndex ?? 0);
    if (updated) txn.put("schedulerConfig", config);
    return { index: txn.index, updated };
  },
});

export const SUMMARY_BATCHES_LOG_VERSION = 8;

/**
 * Recounts the summaries of these jobs, or else of all, from their allocations. Queued is preserved: only the scheduler
 * knows it.
 */
export const reconcileSummaries = command<{ keys?: string[] }, { index: number }>({
  fieldsSince: { keys: SUMMARY_BATCHES_LOG_VERSION },
  apply: (txn, { keys }) => {
    for (const job of keys?.flatMap((key) => txn.get("jobs", key) ?? []) ?? txn.list("jobs"))
      reconcileSummary(txn, job);
    return { index: txn.index };
  },
});

function reconcileSummary(txn: Txn, job: Job): void {
  const key = jobKey(job.Namespace, job.ID);
  const old = txn.get("jobSummaries", key);
  const groups = makeRecord<TaskGroupSummary>();
  for (const { Name } of job.TaskGroups) groups[Name] = { ...emptyGroup(), Queued: old?.Summary[Name]?.Queued ?? 0 };
  for (const alloc of txn.byIndex("allocations", "byJob", key)) {
    if (alloc.Job.CreateIndex !== job.CreateIndex) continue;
    const group = (groups[alloc.TaskGroup] ??= emptyGroup());
    const counter = SUMMARY_COUNTERS[alloc.ClientStatus];
    if (counter) group[counter]++;
  }
  txn.put("jobSummaries", { ...initialSummary(txn, job), Summary: groups });
}

/** Changes nothing. Its entry marks the index at which the servers compare their states. */
export const noop = command<Record<string, never>, { index: number }>({
  apply: (txn) => ({ index: txn.index }),
});

export interface MetaSetPayload {
  key: string;
  value: unknown;
  /** Do not overwrite an existing value. */
  onlyIfMissing?: boolean;
  /** Set only if the row has this ModifyIndex; 0 if the row must not exist. */
  checkIndex?: number | null;
}

export const metaSet = command<MetaSetPayload, { index: number; value: unknown; updated: boolean }>({
  apply: (txn: Txn, { key, value, onlyIfMissing = false, checkIndex = null }) => {
    const existing = txn.get("meta", key);
    const refused = checkIndex !== null && checkIndex !== (existing?.ModifyIndex ?? 0);
    if (refused || (existing && onlyIfMissing)) return { index: txn.index, value: existing?.Value, updated: false };
    txn.put("meta", { Key: key, Value: value, CreateIndex: 0, ModifyIndex: 0 });
    return { index: txn.index, value, updated: true };
  },
});
