import type { Mutation } from "../mutations.js";

/** The leader's loops that have work in a simulated cluster, each with what a seed needs to give it work. */
const LOOPS: Readonly<Record<string, readonly string[]>> = {
  "pending-evaluations": [],
  "blocked-evaluations": [],
  heartbeats: [],
  "disconnected-nodes": ["lost_after = 4s"],
  "stranded-allocations": ["purgeNodeAtPlan"],
  "missed-system-jobs": ["hasIngress", "hasLateNode"],
  "lost-services": ["lost_after = 4s"],
  "failed-engines": ["hasEngineFaults"],
  "cluster-network": ["hasClusterNetwork"],
  deployments: [],
  drainer: [],
  "release-pulls": ["hasContainers"],
  "target-images": ["hasContainers"],
  "drain-targets": ["hasContainers"],
  "rolling-restarts": ["web"],
  "periodic-jobs": ["report"],
  "run-recorder": ["import"],
  "run-output-reader": ["import"],
  "garbage-collector": ["hasFastCollector"],
  "image-collector": ["hasStoredImages"],
  keyring: [],
  certificates: ["hasIngress"],
  "csi-claims": ["db"],
  "abandoned-restores": ["loseLeaderInRestore"],
  "catalog-nodes": [],
  "catalog-job-services": [],
  "log-versions": [],
};

const START = "if (queue.signal !== undefined || queue.loop.isNeeded?.() === false) return;";

/** Whole features that do nothing. A search that passes without one does not know what that feature is for. */
export const missingFeatures: readonly Omit<Mutation, "suite">[] = [
  ...Object.entries(LOOPS).map(([loop, needs]) => ({
    needs,
    name: `without the loop ${loop}`,
    file: "packages/leader/src/loops/loop-runner.ts",
    before: START,
    after: `if (queue.loop.name === "${loop}") return; ${START}`,
  })),
  {
    name: "without rescheduling",
    needs: ["hasLastFailure"],
    file: "packages/scheduler/src/reconciliation/reschedule.ts",
    before: 'if (atMs === Infinity) return { kind: "never" };',
    after: 'if (atMs > -Infinity) return { kind: "never" };',
  },
  {
    name: "without the early revert",
    needs: ["cache", "auto_revert", "deploy"],
    file: "packages/leader/src/deployments/early-revert.ts",
    before: "if (deployment.Status !== DeploymentStatus.running) return [];",
    after: "if (deployment.Status !== DeploymentStatus.running || nowMs > 0) return [];",
  },
  {
    name: "without the wait for images",
    needs: ["hasContainers"],
    file: "packages/scheduler/src/reconciliation/awaited-images.ts",
    before: "(isSpare || !isRolling) && mayReplaceOthers(run, job, group))",
    after: "(isSpare || !isRolling))",
  },
  {
    name: "without auto_revert",
    file: "packages/leader/src/deployments/deployment-rollback.ts",
    before: "deployment.TaskGroups[name]?.AutoRevert))",
    after: "deployment.TaskGroups[name]?.AutoRevert) || nowMs > 0)",
  },
];
