import { Type } from "@sinclair/typebox";
import { JobStatusSchema, JobStatusesRequestSchema } from "@steppe/structs";

import { defineEndpoints } from "../../endpoint.js";

const SUMMARY =
  "Jobs with allocations, newest deployment and `Health`, latest changes first. `brief` only counts allocations. " +
  "`problems` lists only the jobs that have one.";

export const jobStatusEndpoints = defineEndpoints({
  listJobStatuses: {
    method: "GET",
    path: "/v1/jobs/statuses",
    kind: "read",
    blocking: true,
    capability: "read-job",
    rowKey: ["Namespace", "ID"],
    responseSchema: Type.Array(JobStatusSchema),
    summary: SUMMARY,
  },
  queryJobStatuses: {
    method: "POST",
    path: "/v1/jobs/statuses",
    kind: "read",
    blocking: true,
    capability: "read-job",
    rowKey: ["Namespace", "ID"],
    body: "optional",
    bodySchema: JobStatusesRequestSchema,
    responseSchema: Type.Array(JobStatusSchema),
    summary: SUMMARY,
  },
});
