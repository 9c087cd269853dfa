import { defineEndpoints, type HttpMethod } from "../endpoint.js";

const ALL: readonly HttpMethod[] = ["GET", "PUT", "POST", "DELETE"];
const WRITES: readonly HttpMethod[] = ["PUT", "POST"];

const ENTERPRISE = "Nomad Enterprise only endpoint";

/** A path of Nomad's API that Steppe does not implement. The response gives the reason. */
function unsupported<const Path extends string>(path: Path, methods: readonly HttpMethod[], reason: string) {
  const [method = "GET"] = methods;
  const summary: string = `Not supported: ${reason}.`;
  return { path, method, methods, reason, kind: "unsupported", capability: "none", summary } as const;
}

/** The endpoints that respond with status 501. */
export const unsupportedEndpoints = defineEndpoints({
  sentinelPolicies: unsupported("/v1/sentinel/policies", ALL, ENTERPRISE),
  sentinelPolicy: unsupported("/v1/sentinel/policy/:name", ALL, ENTERPRISE),
  recommendation: unsupported("/v1/recommendation", ALL, ENTERPRISE),
  recommendations: unsupported("/v1/recommendations", ALL, ENTERPRISE),
  recommendationsApply: unsupported("/v1/recommendations/apply", ALL, ENTERPRISE),
  recommendationById: unsupported("/v1/recommendation/:id", ALL, ENTERPRISE),
  setLicense: unsupported("/v1/operator/license", WRITES, ENTERPRISE),
  exportUtilization: unsupported("/v1/operator/utilization", WRITES, ENTERPRISE),
  pauseTasks: unsupported("/v1/client/allocation/:id/pause", ["GET", "PUT", "POST"], ENTERPRISE),
});
