import type { Endpoint } from "../endpoint.js";
import { aclEndpoints } from "./acl.js";
import { aclLoginEndpoints } from "./acl-logins.js";
import { agentEndpoints } from "./agent.js";
import { allocationEndpoints } from "./allocations.js";
import { clientEndpoints } from "./client.js";
import { csiEndpoints } from "./csi.js";
import { deploymentEndpoints } from "./deployments.js";
import { eventEndpoints } from "./events.js";
import { evaluationEndpoints } from "./evaluations.js";
import { importEndpoints } from "./imports.js";
import { jobParseEndpoints } from "./job-parse.js";
import { jobStatusEndpoints } from "./job-statuses.js";
import { jobEndpoints } from "./jobs.js";
import { jobOperationEndpoints, scalingEndpoints } from "./job-operations.js";
import { nodeAgentEndpoints, nodeEndpoints } from "./nodes.js";
import { namespaceEndpoints } from "./namespaces.js";
import { operatorEndpoints } from "./operator.js";
import { planEndpoints } from "./plans.js";
import { quotaEndpoints } from "./quotas.js";
import { referenceEndpoints } from "./reference.js";
import { searchEndpoints } from "./search.js";
import { serviceEndpoints } from "./services.js";
import { systemEndpoints } from "./system.js";
import { whyEndpoints } from "./why.js";
import { variableEndpoints } from "./variables.js";
import { unsupportedEndpoints } from "./unsupported.js";
import { volumeEndpoints } from "./volumes.js";

/**
 * All endpoints of Nomad's HTTP API. Routing, validation, the API reference, the typed clients and the contract tests
 * are derived from this table. A name without a handler is a compile error.
 */
export const endpoints = {
  ...jobEndpoints,
  ...jobStatusEndpoints,
  ...jobOperationEndpoints,
  ...scalingEndpoints,
  ...jobParseEndpoints,
  ...nodeEndpoints,
  ...nodeAgentEndpoints,
  ...allocationEndpoints,
  ...clientEndpoints,
  ...serviceEndpoints,
  ...evaluationEndpoints,
  ...eventEndpoints,
  ...deploymentEndpoints,
  ...operatorEndpoints,
  ...planEndpoints,
  ...referenceEndpoints,
  ...searchEndpoints,
  ...systemEndpoints,
  ...whyEndpoints,
  ...aclEndpoints,
  ...aclLoginEndpoints,
  ...namespaceEndpoints,
  ...quotaEndpoints,
  ...variableEndpoints,
  ...agentEndpoints,
  ...unsupportedEndpoints,
  ...volumeEndpoints,
  ...csiEndpoints,
  ...importEndpoints,
} as const;

export type Endpoints = typeof endpoints;
export type EndpointName = keyof Endpoints;

/** The table as `[name, endpoint]` pairs. */
export const endpointEntries = Object.entries(endpoints) as readonly [EndpointName, Endpoint][];
