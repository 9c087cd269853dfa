import { compileFilter, filterRowSchemas } from "@steppe/api";
import { jobKey, type ReadView } from "@steppe/state";
import { type Allocation, type Deployment, toDeploymentResponse } from "@steppe/structs";

import { customList } from "@steppe/pipeline";
import { allocStubView, stubOptions } from "../allocations/allocations.js";
import type { Handlers } from "../nomad-context.js";
import { pageOf } from "../pages.js";
import { newest } from "./job-statuses.js";

/** A page token that sorts allocations in creation order. */
const pageKey = ({ CreateIndex, ID }: Allocation): string => `${String(CreateIndex).padStart(16, "0")}.${ID}`;

/** Reads of one job and its related objects. */
export const jobReadHandlers = {
  getJob: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const row = view.get("jobs", key);
    return row ? { row, index: row.ModifyIndex } : { missing: "job not found", index: view.rowIndex("jobs", key) };
  },

  listJobAllocations: (view, { params, namespace, query }) => {
    const key = jobKey(namespace, params.id);
    const all = query.bool("all");
    const job = all ? undefined : view.get("jobs", key);
    // The set of the job's allocations is redefined when the job is purged, and when it is registered again.
    const purgedAt = (): number =>
      view.byIndex("allocations", "byJob", key).length > 0 ? view.rowIndex("jobs", key) : 0;
    const redefinedAt = all ? 0 : (job?.CreateIndex ?? purgedAt());
    const filter = query.get("filter");
    const matches = filter ? compileFilter(filter, filterRowSchemas["allocations"]) : undefined;
    const options = stubOptions(query);
    const render = (alloc: Allocation): object => allocStubView(alloc, options);
    // Allocations of an earlier, purged job with the same ID belong to another job.
    const isOwn = (alloc: Allocation): boolean => job === undefined || alloc.Job.CreateIndex === job.CreateIndex;
    const isWanted = (alloc: Allocation): boolean => isOwn(alloc) && (matches?.matches(alloc) ?? true);
    return customList({
      table: "allocations",
      includes: (alloc) => alloc.JobID === params.id && alloc.Namespace === namespace && isWanted(alloc),
      render,
      redefinedAt,
      whole: () => {
        const wanted = view.byIndex("allocations", "byJob", key).filter(isWanted);
        // Unpaged lists keep the order of the index, for compatibility.
        const isPaged = query.has("per_page") || query.has("reverse");
        const ordered = isPaged ? [...wanted].sort((a, b) => (pageKey(a) < pageKey(b) ? -1 : 1)) : wanted;
        const { rows, ...next } = pageOf(ordered, query, pageKey);
        const index = Math.max(view.valueIndex("allocations", "byJob", key), identityIndex(view, key));
        return { data: rows.map(render), index, ...next };
      },
    });
  },

  listJobEvaluations: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    return { rows: view.byIndex("evaluations", "byJob", key), index: view.valueIndex("evaluations", "byJob", key) };
  },

  getJobSummary: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const row = view.get("jobSummaries", key);
    if (row) return { row, index: row.ModifyIndex };
    return { missing: "job not found", index: view.rowIndex("jobSummaries", key) };
  },

  listJobDeployments: (view, { params, namespace, query }) => {
    const key = jobKey(namespace, params.id);
    const rows = query.bool("all") ? view.byIndex("deployments", "byJob", key) : ownDeployments(view, key);
    return { rows, render: toDeploymentResponse, index: deploymentsIndex(view, key) };
  },

  getJobDeployment: (view, { params, namespace }) => {
    const key = jobKey(namespace, params.id);
    const row = newest(ownDeployments(view, key));
    const index = deploymentsIndex(view, key);
    return row ? { row, render: toDeploymentResponse, index } : { data: null, index };
  },
} satisfies Partial<Handlers>;

/** When the job was created, or at least when it was purged. Both change which rows belong to it. */
const identityIndex = (view: ReadView, key: string): number =>
  view.get("jobs", key)?.CreateIndex ?? view.rowIndex("jobs", key);

const deploymentsIndex = (view: ReadView, key: string): number =>
  Math.max(view.valueIndex("deployments", "byJob", key), identityIndex(view, key));

/** A purged job's deployments stay until they are collected. They do not belong to a new job with the same ID. */
export function ownDeployments(view: ReadView, key: string): Deployment[] {
  const createIndex = view.get("jobs", key)?.CreateIndex;
  return view.byIndex("deployments", "byJob", key).filter(({ JobCreateIndex }) => JobCreateIndex === createIndex);
}
