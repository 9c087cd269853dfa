import {
  ImagePullRequestSchema,
  ImagePullResponseSchema,
  JobPlanRequestSchema,
  JobPlanResponseSchema,
  RebalanceCancelResponseSchema,
  RebalancePlanSchema,
  RebalanceRequestSchema,
} from "@steppe/structs";

import { defineEndpoints } from "../../endpoint.js";
import { SUBMITTED_JOB } from "../targets.js";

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
  pullImage: {
    method: "PUT",
    path: "/v1/images/pull",
    kind: "local",
    capability: "submit-job",
    body: "required",
    bodySchema: ImagePullRequestSchema,
    responseSchema: ImagePullResponseSchema,
    summary: "Has the nodes for a group pull and describe an `Image`. Repeat it while one of them is `pulling`.",
  },
  planRebalance: {
    method: "GET",
    path: "/v1/jobs/rebalance",
    kind: "local",
    readsState: "current",
    capability: "read-job",
    responseSchema: RebalancePlanSchema,
    summary: "Plans moves to better nodes, for `job` or for the services of `node_pool`.",
  },
  rebalance: {
    method: "PUT",
    path: "/v1/jobs/rebalance",
    kind: "write",
    capability: "alloc-lifecycle",
    body: "required",
    bodySchema: RebalanceRequestSchema,
    responseTypes: [],
    summary: "Carries out the `Moves` of such a plan.",
  },
  cancelRebalance: {
    method: "DELETE",
    path: "/v1/jobs/rebalance",
    kind: "write",
    capability: "alloc-lifecycle",
    responseSchema: RebalanceCancelResponseSchema,
    summary: "Cancels the moves that have not begun, for `job` or for the services of `node_pool`.",
  },
});
