import { Type } from "@sinclair/typebox";
import {
  AllocListStubSchema,
  CountResponseSchema,
  EvalDeleteRequestSchema,
  EvalDeleteResponseSchema,
  EvaluationSchema,
} from "@steppe/structs";

import { defineEndpoints, list } from "../endpoint.js";
import { REGION_QUERY_THEN_BODY } from "./targets.js";

export const evaluationEndpoints = defineEndpoints({
  listEvaluations: {
    method: "GET",
    path: "/v1/evaluations",
    kind: "read",
    blocking: true,
    capability: "read-job",
    list: list(),
    rowKey: ["ID"],
    responseSchema: Type.Array(EvaluationSchema),
    summary: "Lists evaluations, by `job` or `status`.",
  },
  deleteEvaluations: {
    method: "DELETE",
    path: "/v1/evaluations",
    kind: "write",
    capability: "management",
    body: "optional",
    bodySchema: EvalDeleteRequestSchema,
    responseSchema: EvalDeleteResponseSchema,
    target: REGION_QUERY_THEN_BODY,
    summary: "Deletes evaluations by `EvalIDs` or `Filter`, while the evaluation broker is paused.",
  },
  countEvaluations: {
    method: "GET",
    path: "/v1/evaluations/count",
    kind: "read",
    blocking: true,
    capability: "read-job",
    responseSchema: CountResponseSchema,
    summary: "Counts evaluations.",
  },
  getEvaluation: {
    method: "GET",
    path: "/v1/evaluation/:id",
    kind: "read",
    blocking: true,
    capability: "read-job",
    namespaceOf: "object",
    responseSchema: EvaluationSchema,
    summary: "Reads an evaluation. `related=true` adds related ones.",
  },
  listEvaluationAllocations: {
    method: "GET",
    path: "/v1/evaluation/:id/allocations",
    kind: "read",
    blocking: true,
    capability: "read-job",
    namespaceOf: "object",
    responseSchema: Type.Array(AllocListStubSchema),
    summary: "Lists the allocations that an evaluation created or changed.",
  },
});
