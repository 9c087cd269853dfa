import { JobSchema } from "../objects/job.js";
import { NodeSchema } from "../objects/node.js";
import { compiledChecks } from "../compiled-checks.js";
import {
  AllocUpdateRequestSchema,
  JobEvaluateRequestSchema,
  JobPlanRequestSchema,
  JobRegisterRequestSchema,
  JobValidateRequestSchema,
  NodeDrainRequestSchema,
  NodeEligibilityRequestSchema,
  NodeHeartbeatRequestSchema,
  NodeRegisterRequestSchema,
} from "../api/requests.js";
import { ServiceUpdateRequestSchema } from "../objects/service-registration.js";
import { useCheck } from "../schema/type-check.js";

/** The schemas whose checks are big or often asked for. */
export const checkedSchemas = [
  JobSchema,
  NodeSchema,
  JobPlanRequestSchema,
  JobRegisterRequestSchema,
  JobValidateRequestSchema,
  JobEvaluateRequestSchema,
  NodeDrainRequestSchema,
  NodeEligibilityRequestSchema,
  NodeHeartbeatRequestSchema,
  NodeRegisterRequestSchema,
  AllocUpdateRequestSchema,
  ServiceUpdateRequestSchema,
];

/**
 * Makes the checks of request bodies ready: to be called before a server takes part in Raft, so that no request holds up heartbeats.
 * Where they were not compiled with the program, that takes about 0.1 s.
 */
export function warmRequestChecks(): void {
  for (const [i, schema] of checkedSchemas.entries()) useCheck(schema, compiledChecks[i]);
}
