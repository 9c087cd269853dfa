export { type AwaitedPull, type Pull, SchedulerCache, type SchedulerContext, type SchedulerResult } from "./context.js";
export { canPullAhead } from "./reconciliation/awaited-images.js";
export { jsonEqual } from "./reconciliation/task-changes.js";
export { awaitedImagesOf, unreleasedField } from "./reconciliation/recorded-image-waits.js";
export { availability, DisruptionBudget, isKnownToServe, isRestarting, withoutSilentCopies } from "./availability.js";
export { StopReason } from "./reconciliation/stop-reasons.js";
export { constraintHolds, describeConstraint, resolveTarget } from "./nodes/constraints.js";
export { admittedChildren, isWaiting, waitingChildren } from "./reconciliation/launch-queue.js";
export { keptVersions } from "./reconciliation/kept-versions.js";
export { countsAsHealthy } from "./reconciliation/deployments.js";
export { hasSameImages, imageOutcomesOf, imagesOf } from "./placement/image-nodes.js";
export { isStillAwaited, unmetDependencies } from "./reconciliation/dependencies.js";
export { mustRunAlone, stopsOnClient, survivesDisconnect, wasStoppedOnClient } from "./reconciliation/disconnection.js";
export { matchesRegex } from "./nodes/patterns.js";
export {
  explain,
  type Explanation,
  type ExplanationOptions,
  type GroupExplanation,
} from "./explanation/explanation.js";
export { JobOverlay } from "./explanation/job-overlay.js";
export { annotateDiff } from "./plans/plan-annotations.js";
export { type InFlight, type PlanFit, planFits } from "./plans/plan-fits.js";
export { QuotaBudget, quotaOf } from "./nodes/quotas.js";
export {
  allowsRescheduling,
  isAbandonedIn,
  ownReschedulePolicy,
  rescheduleDecision,
  retriesImages,
} from "./reconciliation/reschedule.js";
export { isSameProject, projectJobsIn } from "./project-jobs.js";
export { canRunOn, planRebalance, reasonToStay, REBALANCE_MOVES_MAX } from "./rebalance.js";
export { overlapping, succeeds } from "./reconciliation/start-first.js";
export { schedule } from "./schedule.js";
export { type Demand, groupDemand } from "./nodes/resources.js";
export { preemptionEnabled } from "./placement/preemption.js";
export { UsageCache } from "./nodes/usage.js";
export { changedJob, type WhatIf } from "./explanation/what-if.js";
export { isMalformedConstraint } from "./nodes/constraints.js";
export { missingFeatures } from "./nodes/missing-features.js";
export { CSIUsage } from "./nodes/csi.js";
export { type IdAndTime, newEvaluation, nextEvaluation } from "./new-evaluation.js";
export { isFullyRunning, pendingTasks } from "./pending-tasks.js";
export { hasServedAtLastReport, isLastResort, mayServeUntilReplaced, staysRegistered } from "./lost-copies.js";
export { OutageEvent, wasDrainedInOutage } from "./outages.js";
export { keptByReturningNode, lostWithNode } from "./returning-node.js";
export { displacedCopies, hasSlot } from "./reconciliation/displaced-copies.js";
export { inPoolAndDatacenters, poolsClosedTo } from "./nodes/node-set.js";
export { diskHolders } from "./reconciliation/disk-holders.js";
export { awaitsDownNode } from "./reconciliation/disk-wait.js";
export { DISK_WAIT_MS } from "./reconciliation/disk-wait-terms.js";
export { findRegrouping } from "./reconciliation/regrouping.js";
export { isNodePin } from "./nodes/volumes.js";
export { obstacleToMove, type VolumeMove } from "./volume-move.js";
export { copiesOf, presentGroup } from "./reconciliation/renamed-copies.js";
export { lastStarted } from "./reconciliation/predecessors.js";
