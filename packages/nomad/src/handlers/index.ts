import { aclAuthMethodHandlers } from "./access/acl-auth-methods.js";
import { aclLoginHandlers } from "./access/acl-logins.js";
import { aclPermissionHandlers } from "./access/acl-permissions.js";
import { aclPolicyHandlers } from "./access/acl-policies.js";
import { aclReplicationHandlers } from "./access/acl-replication.js";
import { aclTokenHandlers } from "./access/acl-tokens.js";
import { identityHandlers } from "./access/identities.js";
import { allocationHandlers } from "./allocations/allocations.js";
import { clientHandlers } from "./allocations/client.js";
import { previousDiskHandlers } from "./allocations/previous-disk.js";
import { backupHandlers } from "./backup/backups.js";
import { agentOperationHandlers } from "./cluster/agent-operations.js";
import { agentHandlers } from "./cluster/agent.js";
import { clusterUsageHandlers } from "./cluster/cluster-usage.js";
import { clusterHandlers } from "./cluster/cluster.js";
import { eventHandlers } from "./cluster/events.js";
import { gossipKeyHandlers } from "./cluster/gossip-keys.js";
import { operatorHandlers } from "./cluster/operator.js";
import { referenceHandlers } from "./cluster/reference.js";
import { deploymentWriteHandlers } from "./deployments/deployment-writes.js";
import { deploymentHandlers } from "./deployments/deployments.js";
import { evaluationHandlers } from "./evaluations/evaluations.js";
import { schedulerWorkerHandlers } from "./evaluations/scheduler-workers.js";
import { domainHandlers } from "./https/domains.js";
import { ingressHandlers } from "./https/ingress.js";
import { proxyHandlers } from "./https/proxies.js";
import { imageStoreHandlers } from "./images.js";
import { problemHandlers } from "./problems.js";
import { imageHandlers } from "./jobs/images.js";
import { jobActionHandlers } from "./jobs/job-actions.js";
import { jobLaunchHandlers } from "./jobs/job-launches.js";
import { jobLogHandlers } from "./jobs/job-logs.js";
import { jobParseHandlers } from "./jobs/job-parse.js";
import { jobQueueHandlers } from "./jobs/job-queues.js";
import { jobReadHandlers } from "./jobs/job-reads.js";
import { jobRunHandlers } from "./jobs/job-runs.js";
import { jobStatusHandlers } from "./jobs/job-statuses.js";
import { jobTimelineHandlers } from "./jobs/job-timeline.js";
import { jobVersionHandlers } from "./jobs/job-versions.js";
import { jobHandlers } from "./jobs/jobs.js";
import { multiregionHandlers } from "./jobs/multiregion-prepared.js";
import { planHandlers } from "./jobs/plans.js";
import { rebalanceHandlers } from "./jobs/rebalance.js";
import { scalingHandlers } from "./jobs/scaling.js";
import { whyHandlers } from "./jobs/why.js";
import { keyringHandlers } from "./keyring/keyring.js";
import { recoveryKeyHandlers } from "./keyring/recovery-key.js";
import { machineAuthorityHandlers } from "./machines/authority.js";
import { joinTokenHandlers } from "./machines/join-tokens.js";
import { regionHandlers } from "./regions/regions.js";
import { joinHandlers } from "./machines/join.js";
import { machineHandlers } from "./machines/machines.js";
import { importHandlers } from "./migration/imports.js";
import { namespaceHandlers } from "./namespaces/namespaces.js";
import { quotaHandlers } from "./namespaces/quotas.js";
import { nodeAdoptionHandlers } from "./nodes/node-adoption.js";
import { nodeAgentHandlers } from "./nodes/node-agent.js";
import { introductionHandlers } from "./nodes/node-introductions.js";
import { nodeHandlers } from "./nodes/nodes.js";
import { poolHandlers } from "./nodes/pools.js";
import type { Handlers } from "./nomad-context.js";
import { clusterNetworkHandlers } from "./cluster-network.js";
import { searchHandlers } from "./search/search.js";
import { serviceHandlers } from "./services/services.js";
import { variableHandlers } from "./variables/variables.js";
import { volumeHandlers } from "./volumes/volumes.js";

/** The handlers of all endpoints. A missing one is a compile error. */
export const handlers: Handlers = {
  ...jobHandlers,
  ...jobActionHandlers,
  ...jobLogHandlers,
  ...jobReadHandlers,
  ...jobStatusHandlers,
  ...jobLaunchHandlers,
  ...jobQueueHandlers,
  ...jobRunHandlers,
  ...jobTimelineHandlers,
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
  ...ingressHandlers,
  ...domainHandlers,
  ...proxyHandlers,
  ...imageStoreHandlers,
  ...problemHandlers,
  ...clusterNetworkHandlers,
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
  ...backupHandlers,
  ...planHandlers,
  ...multiregionHandlers,
  ...imageHandlers,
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
  ...poolHandlers,
  ...quotaHandlers,
  ...identityHandlers,
  ...variableHandlers,
  ...importHandlers,
  ...machineAuthorityHandlers,
  ...joinTokenHandlers,
  ...regionHandlers,
  ...joinHandlers,
  ...machineHandlers,
  ...keyringHandlers,
  ...recoveryKeyHandlers,
  ...aclPolicyHandlers,
  ...aclPermissionHandlers,
};
