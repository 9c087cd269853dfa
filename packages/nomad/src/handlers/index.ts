import { serviceHandlers } from "./services.js";
import type { Handlers } from "./nomad-context.js";
import { variableHandlers } from "./variables.js";
import { aclPolicyHandlers } from "./acl-policies.js";
import { aclAuthMethodHandlers } from "./acl-auth-methods.js";
import { aclLoginHandlers } from "./acl-logins.js";
import { aclReplicationHandlers } from "./acl-replication.js";
import { aclTokenHandlers } from "./acl-tokens.js";
import { agentHandlers } from "./agent.js";
import { agentOperationHandlers } from "./agent-operations.js";
import { gossipKeyHandlers } from "./gossip-keys.js";
import { schedulerWorkerHandlers } from "./scheduler-workers.js";
import { allocationHandlers } from "./allocations.js";
import { clientHandlers } from "./client.js";
import { clusterHandlers } from "./cluster.js";
import { clusterUsageHandlers } from "./cluster-usage.js";
import { deploymentWriteHandlers } from "./deployment-writes.js";
import { deploymentHandlers } from "./deployments.js";
import { eventHandlers } from "./events.js";
import { evaluationHandlers } from "./evaluations.js";
import { jobParseHandlers } from "./job-parse.js";
import { jobReadHandlers } from "./job-reads.js";
import { jobStatusHandlers } from "./job-statuses.js";
import { jobActionHandlers } from "./job-actions.js";
import { jobLaunchHandlers } from "./job-launches.js";
import { jobQueueHandlers } from "./job-queues.js";
import { jobVersionHandlers } from "./job-versions.js";
import { jobLogHandlers } from "./job-logs.js";
import { jobHandlers } from "./jobs.js";
import { aclPermissionHandlers } from "./acl-permissions.js";
import { keyringHandlers } from "./keyring.js";
import { identityHandlers } from "./identities.js";
import { importHandlers } from "./imports.js";
import { namespaceHandlers } from "./namespaces.js";
import { nodeAgentHandlers } from "./node-agent.js";
import { introductionHandlers } from "./node-introductions.js";
import { previousDiskHandlers } from "./previous-disk.js";
import { nodeHandlers } from "./nodes.js";
import { operatorHandlers } from "./operator.js";
import { planHandlers } from "./plans.js";
import { rebalanceHandlers } from "./rebalance.js";
import { whyHandlers } from "./why.js";
import { quotaHandlers } from "./quotas.js";
import { referenceHandlers } from "./reference.js";
import { volumeHandlers } from "./volumes.js";
import { nodeAdoptionHandlers } from "./node-adoption.js";
import { recoveryKeyHandlers } from "./recovery-key.js";
import { searchHandlers } from "./search.js";
import { scalingHandlers } from "./scaling.js";

/** The handlers of all endpoints. A missing one is a compile error. */
export const handlers: Handlers = {
  ...jobHandlers,
  ...jobActionHandlers,
  ...jobLogHandlers,
  ...jobReadHandlers,
  ...jobStatusHandlers,
  ...jobLaunchHandlers,
  ...jobQueueHandlers,
  ...jobVersionHandlers,
  ...scalingHandlers,
  ...jobParseHandlers,
  ...nodeHandlers,
  ...nodeAgentHandlers,
  ...nodeAdoptionHandlers,
  ...introductionHandlers,
  ...previousDiskHandlers,
  ...allocationHandlers,
  ...clientHandlers,
  ...serviceHandlers,
  ...evaluationHandlers,
  ...eventHandlers,
  ...deploymentHandlers,
  ...deploymentWriteHandlers,
  ...agentHandlers,
  ...agentOperationHandlers,
  ...gossipKeyHandlers,
  ...schedulerWorkerHandlers,
  ...clusterHandlers,
  ...clusterUsageHandlers,
  ...operatorHandlers,
  ...planHandlers,
  ...whyHandlers,
  ...rebalanceHandlers,
  ...referenceHandlers,
  ...searchHandlers,
  ...volumeHandlers,
  ...aclTokenHandlers,
  ...aclAuthMethodHandlers,
  ...aclLoginHandlers,
  ...aclReplicationHandlers,
  ...namespaceHandlers,
  ...quotaHandlers,
  ...identityHandlers,
  ...variableHandlers,
  ...importHandlers,
  ...keyringHandlers,
  ...recoveryKeyHandlers,
  ...aclPolicyHandlers,
  ...aclPermissionHandlers,
};
