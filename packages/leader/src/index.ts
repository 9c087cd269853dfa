export { AclReplication } from "./access/acl-replication.js";
export { proposeRows, updateReplicationRecord } from "./access/replica.js";
export { RegionTable } from "./regions/region-table.js";
export { blockTokens, revokeTokens } from "./regions/token-blocks.js";
export { updateOwnRegion, updateRegion, updateRegions } from "./regions/region-updates.js";
export { awaitsPromotion, deploymentEvaluation, healthyCanaries } from "./deployments/deployment-progress.js";
export { assignedConfinement } from "./cluster-network/confinement.js";
export { rollbackOf } from "./deployments/deployment-rollback.js";
export { failDeployment } from "./deployments/deployment-failure.js";
export { CSIClaimDriver } from "./csi/claim-driver.js";
export {
  callController,
  controllerAbilities,
  expandOnNode,
  ignoreNotFound,
  releaseOnNode,
  volumeUseOf,
  wasRefused,
} from "./csi/plugin-calls.js";
export { Deadlines } from "./loops/deadlines.js";
export { KeyringManager, shareRootKeys } from "./keyring/keyring-manager.js";
export type { LeaderContext } from "./loops/leader-context.js";
export {
  type FullPass,
  type LeaderLoop,
  type LoopQueue,
  type LoopRun,
  type Pace,
  type Reconciler,
  TICK,
} from "./loops/leader-loop.js";
export { LeaderLoops } from "./leader-loops.js";
export { LogVersions } from "./cluster/log-versions.js";
export { LoopRunner } from "./loops/loop-runner.js";
export { MultiregionWatcher } from "./deployments/multiregion-watcher.js";
export { awaitedDisksOf } from "./evaluations/awaited-disks.js";
export { jobEvaluation } from "./evaluations/job-evaluation.js";
export { moveAllocations } from "./allocations/move-allocations.js";
export { nodeEvaluations } from "./nodes/node-evaluations.js";
export { allocationEvents, deploymentEvents, jobEvent } from "./jobs/job-events.js";
export { JobHistory } from "./jobs/job-history.js";
export { activeRun, runsToCompletion, shortened, unrecordedRuns } from "./jobs/runs.js";
export { earlierRivals, mayStillRun, replacedRuns, unendedLaunch, unendedRuns } from "./jobs/exclusive-runs.js";
export { launchPeriodic } from "./jobs/periodic-launch.js";
export { describeMoves, withoutDelay } from "./allocations/move-allocations.js";
export { canBeSpared, describeRollingRestarts } from "./allocations/rolling-restart.js";
export { SCHEDULER_KINDS } from "./evaluations/evaluation-broker.js";
export { AbandonedRestores } from "./backup/abandoned-restores.js";
export { dispatchedChild } from "./jobs/job-children.js";
export { MachineManager, nodesByMachine, rotateMachineAuthority } from "./machines.js";
export { CertificateManager } from "./https/certificate-manager.js";
export { domainStatuses, ingressProblem, isDomainWanted } from "./https/domain-status.js";
export { domainRows, renewalTimeMs, usableCertificate } from "./https/order-schedule.js";
export {
  instancesOf,
  isProxyServing,
  lostInstancesOf,
  namedDomains,
  namedRoutes,
  proxiesOf,
  type RouteInstance,
} from "./https/routes.js";
export { rankIndex, servingInstances } from "./services/serving-instances.js";
export { heartbeatIntervalMs } from "./nodes/heartbeat-times.js";
export type { MachineProbe } from "./nodes/heartbeats.js";
export { jobKeptMs, jobThresholds } from "./cluster/garbage.js";
export { formatOfUrl, minuteText, titleOf } from "./problems/alert-message.js";
export { alertsRow, alertTargetsOf, sendAlert, sendHeartbeat } from "./problems/alert-targets.js";
export { type AlertFailures, PROBLEM_INTERVAL_MS, type ProblemFinder, ProblemLoop } from "./problems/problem-loop.js";
export { type Finding, ProblemTimeline, type RecordChanges } from "./problems/problem-timeline.js";
export { QuorumAlert } from "./problems/quorum-alert.js";
export { BackupLoop, OPERATIONS_MAX } from "./backup/backup-loop.js";
export { workOnNode } from "./backup/node-work.js";
export { checkMachinesAreOff, withOwnMachine } from "./backup/old-machine.js";
export { afterCancel, afterEnd, isRunning, nameInState, newOperation, savingOf } from "./backup/operation.js";
export { stateIntervalMs } from "./backup/schedule.js";
export {
  areBackupsSuspended,
  backupSecretsOf,
  backupSettingsOf,
  backupStorageOf,
  openRepository,
} from "./backup/settings.js";
export { isNodeSilent } from "./backup/switching-steps.js";
export { VolumeHandovers } from "./backup/volume-handovers.js";
export {
  allocationsOfVolume,
  backupSetOf,
  backupSetsIn,
  firstIdOf,
  groupsNeeding,
  isCovered,
  lastBackupOf,
  nodeNameOf,
  volumeBackupOf,
  type VolumeSet,
  volumeSets,
  volumeMoveOf,
} from "./backup/volume-sets.js";
export { ImageCollector } from "./images.js";
export { releaseRecordFor } from "./compose/release-record.js";
export { schedulesBehind } from "./compose/unfinished-release.js";
