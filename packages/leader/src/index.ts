export { AclReplication } from "./acl-replication.js";
export { readAutopilotConfiguration, readAutopilotHealth, setAutopilotConfiguration } from "./cluster/autopilot.js";
export { serverStatistics } from "./cluster/statistics.js";
export {
  importErrors,
  type Importer,
  type Importers,
  importObjects,
  type ImportScope,
  isOwnObject,
  requireAuthoritative,
} from "./cluster/imports.js";
export { memberName, removePeer, transferLeadership } from "./cluster/peers.js";
export { restoreSnapshot, saveSnapshot } from "./cluster/snapshots.js";
export { awaitsPromotion, deploymentEvaluation, healthyCanaries } from "./rules/deployment-progress.js";
export { rollbackOf } from "./rules/deployment-rollback.js";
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
export { Deadlines } from "./deadlines.js";
export { KeyringManager, shareRootKeys } from "./keyring-manager.js";
export type { LeaderContext } from "./leader-context.js";
export {
  type FullPass,
  type LeaderLoop,
  type LoopQueue,
  type LoopRun,
  type LoopStatus,
  type Pace,
  type Reconciler,
  TICK,
} from "./leader-loop.js";
export { LeaderLoops } from "./leader-loops.js";
export { LogVersions } from "./log-versions.js";
export { LoopRunner } from "./loop-runner.js";
export { MultiregionWatcher } from "./multiregion-watcher.js";
export { jobEvaluation } from "./rules/job-evaluation.js";
export { moveAllocations } from "./rules/move-allocations.js";
export { nodeEvaluations } from "./rules/node-evaluations.js";
export { launchPeriodic } from "./rules/periodic-launch.js";
export { describeMoves, withoutDelay } from "./rules/move-allocations.js";
export { describeRollingRestarts } from "./rules/rolling-restart.js";
export { SCHEDULER_KINDS } from "./scheduler-kinds.js";
export { heapBudgetBytes, stateLimitBytes } from "./snapshot/heap-budget.js";
export { inspectArchive } from "./snapshot/inspect.js";
export { AbandonedRestores, restoreOpenArchive, type SavedRows } from "./snapshot/restore.js";
export { SnapshotSchedule } from "./snapshot/schedule.js";
