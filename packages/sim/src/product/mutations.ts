import type { Mutation } from "../mutations.js";
import { missingFeatures } from "./missing-features.js";

const AVAILABILITY = "packages/scheduler/src/availability.ts";
const RECONCILIATION = "packages/scheduler/src/reconciliation";
const DRAINER = "packages/leader/src/nodes/drainer.ts";
const CLIENT = "packages/client/src";
const PEERS = "packages/peers/src";

const REPORTED_HEALTH = "if (reported !== undefined) return reported;";

/** Bugs of the whole product, which the simulation of whole clusters must find from seeds alone. */
const bugs: readonly Omit<Mutation, "suite">[] = [
  {
    name: "copies that await a new verdict restart at once",
    file: AVAILABILITY,
    before: REPORTED_HEALTH,
    after: `if (alloc.DeploymentID && !alloc.DeploymentStatus) return "unhealthy"; ${REPORTED_HEALTH}`,
  },
  {
    name: "a missed healthy_deadline counts for ever",
    file: AVAILABILITY,
    before: REPORTED_HEALTH,
    after: `if (alloc.DeploymentStatus?.Healthy === false) return "unhealthy"; ${REPORTED_HEALTH}`,
  },
  {
    name: "a value that does not render stops the task",
    file: `${CLIENT}/hooks/templates/hook.ts`,
    before: "if (!failure) return waiting;",
    after: `if (!failure) return waiting;
      if (this.#context.running) this.#context.applyChangeMode({ mode: "restart", reason: "", delayMs: 0 });`,
  },
  {
    name: "a purge starts the whole queue",
    needs: ["worker"],
    file: `${RECONCILIATION}/launch-queue.ts`,
    before: " ?? lastInQueue(view, parentKey);",
    after: ";",
    also: [
      {
        file: "packages/nomad/src/handlers/jobs/jobs.ts",
        before: "if (purges) await closeQueue(context, job);",
        after: "",
      },
    ],
  },
  {
    name: "a cancelled drain leaves its marks",
    needs: ["licensed"],
    file: DRAINER,
    before: "successors.length === 0 && this.#leadsNowhere(alloc)",
    after: "MoveTo && successors.length === 0 && this.#leadsNowhere(alloc)",
    also: [
      {
        file: `${RECONCILIATION}/replacements.ts`,
        before: ": staysOnItsNode;",
        after: ": false;",
      },
    ],
  },
  {
    name: "a port is given out while its holder stops",
    file: `${CLIENT}/hooks/previous-allocation/hook.ts`,
    before: "if (!held) break;",
    after: "if (!held || held.holder) break;",
  },
  {
    name: "an ID is given out while its holder stops",
    needs: ["web", "api"],
    file: `${CLIENT}/hooks/previous-allocation/held-resources.ts`,
    before: "all.set(key, 1);",
    after: "all.set(key, 0);",
  },
  {
    name: "a quota counts the copy that start_first replaces",
    file: `${RECONCILIATION}/start-first.ts`,
    before: "placedNames.has(leaving.Name) ||",
    after: "",
  },
  {
    name: "a rebalance restarts a copy where it is",
    needs: ["rebalance", "cordon"],
    file: `${RECONCILIATION}/replacements.ts`,
    before: "? outcome.node.ID !== targetNodeID",
    after: "? false",
    also: [{ file: DRAINER, before: "if (!target || !nodeReady(target))", after: "if (!target)" }],
  },
  {
    name: "a new version skips its dependencies",
    file: `${RECONCILIATION}/dependencies.ts`,
    before: "own).some((version) => !needsReplacement(version, job, group.Name))",
    after: "own).length > 0",
  },
  {
    name: "new metadata wakes no blocked evaluation",
    needs: ["licensed"],
    file: "packages/leader/src/evaluations/blocked-evaluations.ts",
    before: "!deepEqual([before.Meta, before.Attributes], [after.Meta, after.Attributes]) ||",
    after: "",
  },
  {
    name: "a service that a client deregisters stays away",
    file: "packages/consul/src/leader/services/job-services.ts",
    before: "if (key !== undefined && this.#rowOf(key)) queue.enqueue(key);",
    after: "",
  },
  {
    name: "an older release opens newer data",
    file: `${PEERS}/membership/data-format.ts`,
    before: "await directory.raiseFormat(version >= FORMAT_4_LOG_VERSION ? 4 : 3);",
    after: "await directory.raiseFormat(2);",
  },
  {
    name: "servers that peers.json left out come back",
    file: `${PEERS}/raft/peers-file.ts`,
    before: "if (recovery.wasLeftOut === true || ![...voters, ...learners].every(isListed))",
    after: "if (recovery.wasLeftOut === true)",
  },
  {
    name: "nodes report nothing again after a restore",
    file: `${CLIENT}/node/follow-servers.ts`,
    before: "services.resendAll();\n      allocations.reportAll();",
    after: "",
  },
  {
    name: "a write's index omits the offset of a restore",
    file: `${PEERS}/raft/propose.ts`,
    before: "index: index + state.index - state.appliedIndex,",
    after: "index,",
  },
  {
    name: "the CSI loop acts without readIndex",
    needs: ["db"],
    file: "packages/leader/src/csi/claim-driver.ts",
    before: "await raft.readIndex();",
    after: "",
  },
  {
    name: "a claim waits for a controller that its plugin does not have",
    needs: ["db"],
    file: "packages/nomad/src/handlers/csi/claims.ts",
    before: "needsAttachment(state, volume) ?",
    after: "plugin.RequiresControllerPlugin ?",
  },
  {
    name: "a deployment ignores copies that are down",
    file: AVAILABILITY,
    before: "counted.take(alloc, limit)",
    after: "counted.take(alloc, Infinity)",
  },
  {
    name: "rolling restarts ignore copies that are down",
    file: "packages/leader/src/allocations/rolling-restart.ts",
    before: "!budget.take(alloc, group.Update?.MaxParallel || 1)",
    after: "granted.length + busy.length >= (group.Update?.MaxParallel || 1)",
  },
  {
    name: "nodes miss the changes of a group in the cluster network",
    file: "packages/state/src/commands/cluster-network.ts",
    before: "scopes.add(networkScopeOf(entry));",
    after: 'if (entry.Kind !== "group" || entry.Targets.length === 0) scopes.add(networkScopeOf(entry));',
  },
  {
    name: "a retry ignores the limit on failed validations",
    file: "packages/leader/src/https/order-schedule.ts",
    before: "roomFromMs(order.ValidationTimesMs, VALIDATIONS),",
    after: "roomFromMs([], VALIDATIONS),",
  },
  {
    name: "a new leader forgets the drains",
    needs: ["drain", "killServer"],
    file: DRAINER,
    before: "this.#track(node.ID, node.DrainStrategy);",
    after: ";",
  },
  {
    name: "auto_revert takes a version that is not stable",
    file: "packages/leader/src/deployments/deployment-rollback.ts",
    before: "if (!stable.Stable ||",
    after: "if (stable.Version === current.Version ||",
  },
  {
    name: "a group leaves its sticky volume",
    needs: ["cache"],
    file: "packages/scheduler/src/nodes/volumes.ts",
    before: "if (own) return own.NodeID === node.ID;",
    after: "if (own) return true;",
  },
  {
    name: "superseded canaries are not stopped",
    needs: ["isNarrow", "canary = 1", "deployTwice"],
    file: `${RECONCILIATION}/canaries.ts`,
    before: "if (!isLost) canaries.stale.push(alloc);",
    after: ";",
  },
  {
    name: "a node that registers again loses its cordon",
    file: "packages/state/src/commands/nodes/nodes.ts",
    before: "node.SchedulingEligibility = existing.SchedulingEligibility;",
    after: 'node.SchedulingEligibility = "eligible";',
  },
  {
    name: "a health report clears the canary flag",
    needs: ["isNarrow", "canary = 1", "deploy"],
    file: "packages/state/src/commands/allocations/allocations.ts",
    before: "Canary: known?.Canary ?? false,",
    after: "Canary: false,",
  },
  {
    name: "a replacement knows only its last predecessor",
    needs: ["store"],
    file: `${RECONCILIATION}/predecessors.ts`,
    before: "hasStarted(previous) ? [] : predecessorsOf(previous);",
    after: "predecessorsOf(previous).slice(0, 0);",
  },
  {
    name: "a replacement that has waited has no predecessor",
    needs: ["isNarrow", "store", "needs a licence", "maintain"],
    file: `${RECONCILIATION}/reconciler.ts`,
    before: "const returning = displacedWithSlot(job, lists, [...kept, ...replaced], group);",
    after: `const isHalted = keptVersion === undefined && (!rollout.mayPlace || rollout.canarying);
      const returning = isHalted ? displacedWithSlot(job, lists, [...kept, ...replaced], group) : [];`,
  },
  {
    name: "an empty disk has no event",
    needs: ["store"],
    file: `${CLIENT}/hooks/previous-allocation/hook.ts`,
    before: "context.emit(events.diskMigration(`Starting with an empty disk: ${reason}`));",
    after: "",
  },
  {
    name: "a system job's canary spreads while its old copies are away",
    needs: ["isNarrow", "canary = 30", "maintain"],
    file: "packages/scheduler/src/system.ts",
    before: "(keepsOldVersion ? oldVersion : undefined)",
    after: "(keepsOldVersion ? outdated[0]?.previous.Job : undefined)",
  },
  {
    name: "the collector deletes the last allocation of a displaced copy",
    needs: ["isNarrow", "needs a licence", "maintain", "hasFastCollector"],
    file: "packages/leader/src/cluster/garbage.ts",
    before: "if (run.copyRecords.has(view, job, alloc)) return false;",
    after: "",
  },
  {
    name: "a lower count keeps the copies that are down",
    needs: ["actWhileDown"],
    file: `${RECONCILIATION}/names.ts`,
    before: "firsts.length > count ? firsts.filter(stopsFirst) : []",
    after: "firsts.slice(0, 0)",
  },
  {
    name: "a start or a new count rolls out a rejected version",
    needs: ["isNarrow", "web", "deployAndHalt", "scale"],
    file: "packages/state/src/rules/jobs/rejected-versions.ts",
    before: "if (!newest) return unchanged;",
    after: "if (!newest || newest.Version >= 0) return unchanged;",
  },
  {
    name: "a nearly full node takes any work",
    needs: ["crowdDisk"],
    file: "packages/scheduler/src/placement/low-disk.ts",
    before: "node.Attributes?.[DISK_ATTRIBUTES.low] !== undefined",
    after: "node.Attributes?.[DISK_ATTRIBUTES.low] === null",
  },
  {
    name: "an old copy returns in the new version during a pause",
    needs: ["isNarrow", "web", "deployAndHalt", "maintain"],
    file: `${RECONCILIATION}/reconciler.ts`,
    before: "rollout.hasFailed || rollout.isPaused;",
    after: "rollout.hasFailed;",
  },
  {
    name: "an equal priority preempts",
    needs: ["hasPreemption"],
    file: "packages/scheduler/src/placement/preemption.ts",
    before: "job.Priority - MIN_PRIORITY_DELTA",
    after: "job.Priority + MIN_PRIORITY_DELTA",
  },
  {
    name: "work is rescheduled once too often",
    needs: ["import"],
    file: `${RECONCILIATION}/reschedule.ts`,
    before: "failedMs) >= policy.Attempts",
    after: "failedMs) > policy.Attempts",
  },
  {
    name: "a changed env is applied in place",
    file: `${RECONCILIATION}/task-changes.ts`,
    before: "task.Env,",
    after: "",
  },
  {
    name: "a sticky disk prefers no node",
    needs: ["store"],
    file: `${RECONCILIATION}/replacements.ts`,
    before: "node?.Status === NodeStatus.ready ? node",
    after: "node?.Status !== NodeStatus.ready ? node",
  },
  {
    name: "a drain stops batch work before its deadline",
    needs: ["import"],
    file: DRAINER,
    before: "alloc.Job.Type !== JobType.service || alloc",
    after: "alloc",
  },
  {
    name: "prohibit_overlap overlooks a pending child",
    needs: ["report", "cordonAll"],
    file: "packages/leader/src/jobs/periodic-dispatcher.ts",
    before: "child.Status !== JobStatus.dead",
    after: "child.Status === JobStatus.running",
  },
  {
    name: "the collector forgets finished batch work",
    needs: ["import", "hasFastCollector"],
    file: "packages/leader/src/cluster/garbage.ts",
    before: "return job.Stop && !run.dependedOn.has(key);",
    after: "return !run.dependedOn.has(key);",
  },
  {
    name: "a new count applies to every group",
    needs: ["shop", "scale"],
    file: "packages/state/src/commands/jobs/scaling.ts",
    before: "(one.Name === name ? { ...one, Count: count }",
    after: "(group.Name === name ? { ...one, Count: count }",
  },
  {
    name: "a failed version becomes stable",
    needs: ["auto_revert"],
    file: "packages/state/src/commands/deployments.ts",
    before: "if (update.Status === DeploymentStatus.successful) {",
    after: "if (update.Status !== DeploymentStatus.running) {",
  },
  {
    name: "one copy of several meets a dependency",
    needs: ["api"],
    file: `${RECONCILIATION}/dependencies.ts`,
    before: "wanted === 0 || met < wanted",
    after: "wanted === 0 || met < 1",
  },
  {
    name: "a batch task that crashes counts as done",
    needs: ["import"],
    file: `${CLIENT}/runners/restart-tracker.ts`,
    before: "outcome.success && !this.#restartsOnSuccess",
    after: "!this.#restartsOnSuccess",
  },
];

export const productMutations: readonly Mutation[] = [...bugs, ...missingFeatures].map((bug) => ({
  ...bug,
  suite: "product",
}));
