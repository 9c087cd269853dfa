import { EvaluationExplanationSchema, ExplanationSchema } from "@steppe/structs";

import { defineEndpoints } from "../../endpoint.js";

export const whyEndpoints = defineEndpoints({
  explainJob: {
    method: "GET",
    path: "/v1/job/:id+/why",
    kind: "local",
    readsState: "current",
    capability: "read-job",
    responseSchema: ExplanationSchema,
    summary: "Explains why a job is pending. `what_if` tries a change.",
  },
  explainEvaluation: {
    method: "GET",
    path: "/v1/evaluation/:id/why",
    kind: "local",
    readsState: "current",
    capability: "read-job",
    namespaceOf: "object",
    responseSchema: EvaluationExplanationSchema,
    summary: "Explains what an evaluation placed, and what it could not place.",
  },
});
