import { AlertSettingsSchema, AlertStatusSchema, ProblemListSchema } from "@steppe/structs";

import { defineEndpoints } from "../endpoint.js";

export const problemEndpoints = defineEndpoints({
  listProblems: {
    method: "GET",
    path: "/v1/problems",
    kind: "local",
    capability: "any",
    responseSchema: ProblemListSchema,
    summary: "The region's present problems that the token may see. A server without a leader responds too.",
  },
  setAlerts: {
    method: "PUT",
    path: "/v1/alerts",
    kind: "write",
    capability: "management",
    body: "required",
    bodySchema: AlertSettingsSchema,
    responseSchema: AlertStatusSchema,
    summary: "Sends a test message, and stores the URLs for alerts if it is accepted. No endpoint returns them.",
  },
  deleteAlerts: {
    method: "DELETE",
    path: "/v1/alerts",
    kind: "write",
    capability: "management",
    responseTypes: [],
    summary: "Forgets the URLs for alerts.",
  },
});
