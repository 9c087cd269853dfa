import type { Endpoint } from "../endpoint.js";
import { aclLoginEndpoints } from "./access/acl-logins.js";
import { aclEndpoints } from "./access/acl.js";
import { allocationEndpoints } from "./allocations/allocations.js";
import { clientEndpoints } from "./allocations/client.js";
import { backupEndpoints } from "./backup.js";
import { agentEndpoints } from "./cluster/agent.js";
import { eventEndpoints } from "./cluster/events.js";
import { operatorEndpoints } from "./cluster/operator.js";
import { referenceEndpoints } from "./cluster/reference.js";
import { systemEndpoints } from "./cluster/system.js";
import { clusterNetworkEndpoints } from "./cluster-network.js";
import { csiEndpoints } from "./csi.js";
import { deploymentEndpoints } from "./deployments.js";
import { evaluationEndpoints } from "./evaluations.js";
import { httpsEndpoints } from "./https.js";
import { imageEndpoints } from "./images.js";
import { problemEndpoints } from "./problems.js";
import { jobHistoryEndpoints } from "./jobs/job-history.js";
import { jobOperationEndpoints, scalingEndpoints } from "./jobs/job-operations.js";
import { jobParseEndpoints } from "./jobs/job-parse.js";
import { jobStatusEndpoints } from "./jobs/job-statuses.js";
import { jobEndpoints } from "./jobs/jobs.js";
import { multiregionEndpoints } from "./jobs/multiregion.js";
import { planEndpoints } from "./jobs/plans.js";
import { whyEndpoints } from "./jobs/why.js";
import { keyringEndpoints } from "./keyring.js";
import { machineEndpoints } from "./machines.js";
import { regionEndpoints } from "./regions.js";
import { importEndpoints } from "./migration.js";
import { namespaceEndpoints } from "./namespaces/namespaces.js";
import { quotaEndpoints } from "./namespaces/quotas.js";
import { nodeAgentEndpoints, nodeEndpoints } from "./nodes/nodes.js";
import { poolEndpoints } from "./nodes/pools.js";
import { searchEndpoints } from "./search.js";
import { serviceEndpoints } from "./services.js";
import { unsupportedEndpoints } from "./unsupported.js";
import { variableEndpoints } from "./variables.js";
import { volumeEndpoints } from "./volumes.js";

/**
 * All endpoints of Nomad's HTTP API. Routing, validation, the API reference, the typed clients and the contract tests
 * are derived from this table. A name without a handler is a compile error.
 */
export const endpoints = {
  ...jobEndpoints,
  ...jobStatusEndpoints,
  ...jobOperationEndpoints,
  ...jobHistoryEndpoints,
  ...scalingEndpoints,
  ...jobParseEndpoints,
  ...nodeEndpoints,
  ...nodeAgentEndpoints,
  ...allocationEndpoints,
  ...clientEndpoints,
  ...serviceEndpoints,
  ...httpsEndpoints,
  ...imageEndpoints,
  ...problemEndpoints,
  ...evaluationEndpoints,
  ...eventEndpoints,
  ...deploymentEndpoints,
  ...operatorEndpoints,
  ...backupEndpoints,
  ...planEndpoints,
  ...multiregionEndpoints,
  ...referenceEndpoints,
  ...searchEndpoints,
  ...systemEndpoints,
  ...whyEndpoints,
  ...aclEndpoints,
  ...aclLoginEndpoints,
  ...namespaceEndpoints,
  ...poolEndpoints,
  ...quotaEndpoints,
  ...variableEndpoints,
  ...keyringEndpoints,
  ...machineEndpoints,
  ...regionEndpoints,
  ...agentEndpoints,
  ...unsupportedEndpoints,
  ...volumeEndpoints,
  ...csiEndpoints,
  ...clusterNetworkEndpoints,
  ...importEndpoints,
} as const;

export type Endpoints = typeof endpoints;
export type EndpointName = keyof Endpoints;

/** The table as `[name, endpoint]` pairs. */
export const endpointEntries = Object.entries(endpoints) as readonly [EndpointName, Endpoint][];
