import { JobPlanRequestSchema, JobPlanResponseSchema } from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";
import { SUBMITTED_JOB } from "./targets.js";

export const planEndpoints = defineEndpoints({
  planJob: {
    method: "PUT",
    path: "/v1/job/:id+/plan",
    kind: "write",
    capability: "plan-job|submit-job",
    body: "required",
    bodySchema: JobPlanRequestSchema,
    responseSchema: JobPlanResponseSchema,
    target: SUBMITTED_JOB,
    summary: "Shows what registering a job would do.",
  },
});
