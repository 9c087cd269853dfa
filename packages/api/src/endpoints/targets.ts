import type { TargetSources } from "../endpoint.js";

// Nomad has no single order of precedence. Each of these is what Nomad 1.11 does for the endpoints that use it.

export const QUERY_THEN_BODY = {
  namespace: ["?namespace", "Namespace"],
  region: ["?region", "Region"],
} as const satisfies TargetSources;

export const REGION_QUERY_THEN_BODY = { region: QUERY_THEN_BODY.region } as const satisfies TargetSources;

export const REGION_BODY_THEN_QUERY = { region: ["Region", "?region"] } as const satisfies TargetSources;

export const SUBMITTED_JOB = {
  namespace: ["?namespace", "Namespace", "Job.Namespace"],
  region: ["Region", "?region", "Job.Region"],
} as const satisfies TargetSources;

export const SUBMITTED_VOLUME = {
  namespace: ["Volume.Namespace", "?namespace", "Namespace"],
  region: QUERY_THEN_BODY.region,
} as const satisfies TargetSources;

/** The handler checks the namespaces of any further volumes. */
export const SUBMITTED_VOLUMES = {
  namespace: ["Volumes.0.Namespace", "?namespace", "Namespace"],
  region: QUERY_THEN_BODY.region,
} as const satisfies TargetSources;
