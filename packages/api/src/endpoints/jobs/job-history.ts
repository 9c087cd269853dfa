import { Type } from "@sinclair/typebox";
import { JobEventSchema, JobRunOutputSchema, JobRunsResponseSchema } from "@steppe/structs";

import { defineEndpoints } from "../../endpoint.js";

export const jobHistoryEndpoints = defineEndpoints({
  listJobRuns: {
    method: "GET",
    path: "/v1/job/:id+/runs",
    kind: "read",
    blocking: true,
    capability: "read-job",
    responseSchema: JobRunsResponseSchema,
    summary: "The waiting, running and remembered runs of a batch job, also after it was collected.",
  },
  getJobRunOutput: {
    method: "GET",
    path: "/v1/job/:id+/runs/output",
    kind: "read",
    capability: "read-logs|read-fs",
    responseSchema: JobRunOutputSchema,
    summary: "The end of the output of the failed `run`.",
  },
  getJobTimeline: {
    method: "GET",
    path: "/v1/job/:id+/timeline",
    kind: "read",
    blocking: true,
    capability: "read-job",
    responseSchema: Type.Array(JobEventSchema),
    summary: "Versions, deployments, scaling, restarts, failures and lost nodes, the newest first.",
  },
});
