// Whether what a placed allocation depends on is up. The scheduler's `unmetDependencies` decides something else: when a
// version may begin, for which all copies must be ready. One copy is enough for a task that only starts again.
import { startOfInstanceMs } from "@steppe/api";
import { hasServedAtLastReport, isFullyRunning, isKnownToServe, isLastResort, pendingTasks } from "@steppe/scheduler";
import type { ServerContext } from "@steppe/server-context";
import { NS_PER_MS } from "@steppe/shared";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  awaitedGroups,
  type AwaitedJob,
  dependenciesOf,
  type Dependency,
  DependencyCondition,
  type DependencyStatus,
  FINISHED_MESSAGE,
  hasSucceeded,
  isUnresponsiveNode,
  JobStatus,
  needsEvaluation,
  terminalStatus,
} from "@steppe/structs";

import { instanceOf } from "./node-holders.js";

type Leader = Pick<ServerContext, "state" | "raft" | "duties">;

const PROBES_MAX = 10;

const contacts = new WeakMap<ServerContext["state"], { readonly term: number; readonly nodeIDs: Set<string> }>();

/** The IDs of the nodes that have registered or sent a heartbeat in this leader's term. */
export function contactedNodes({ state, raft }: Leader): Set<string> {
  const known = contacts.get(state);
  const current = known?.term === raft.term() ? known : { term: raft.term(), nodeIDs: new Set<string>() };
  contacts.set(state, current);
  return current.nodeIDs;
}

export async function dependencyStatus(
  leader: Leader,
  { Job, TaskGroup }: Allocation,
  downIDs: ReadonlySet<string>,
): Promise<DependencyStatus> {
  const { state } = leader;
  const unmet: Promise<AwaitedJob[]>[] = [];
  let Settled = true;
  for (const dependency of dependenciesOf(Job, TaskGroup)) {
    const { Namespace, Job: JobID, Condition } = dependency;
    const allocs = state.byIndex("allocations", "byJob", jobKey(Namespace, JobID));
    for (const Group of expectedGroups(state, dependency)) {
      const copies = allocs.filter((alloc) => alloc.TaskGroup === Group);
      const live = copies.filter((alloc) => !terminalStatus(alloc));
      if (live.length === 0 ? copies.some(hasSucceeded) : live.every(hasFinished)) continue;
      const running = live.filter(
        (alloc) => isFullyRunning(alloc) && !downIDs.has(alloc.ID) && isReportCurrent(leader, alloc),
      );
      // A copy serves as soon as its checks pass, so `min_healthy_time` delays no return.
      const isMet =
        Condition === DependencyCondition.started
          ? running.length > 0
          : running.some((alloc) => isKnownToServe(state, alloc, Infinity));
      const Reason = running.length === 0 ? "no copy is known to run" : "no copy passes its checks";
      const awaited = { TaskGroup, Namespace, JobID, Group, Condition, Reason };
      if (!isMet) unmet.push(mayServeWithoutAgent(leader, copies).then((mayServe) => (mayServe ? [] : [awaited])));
      Settled &&= running.some((alloc) => isKnownToServe(state, alloc, 0));
    }
  }
  return { Unmet: (await Promise.all(unmet)).flat(), Settled };
}

/** A copy whose agent is away still gets calls while its machine responds, and no wait would tell more about it. */
async function mayServeWithoutAgent({ state, duties }: Leader, copies: readonly Allocation[]): Promise<boolean> {
  const nodes = copies.flatMap((alloc) => {
    const node = state.get("nodes", alloc.NodeID);
    if (!node || !isUnresponsiveNode(node)) return [];
    return (terminalStatus(alloc) ? isLastResort(state, alloc) : hasServedAtLastReport(alloc)) ? [node] : [];
  });
  const probes = [...new Set(nodes)].slice(0, PROBES_MAX).map((node) => duties.machineResponds(node, "private"));
  return (await Promise.all(probes)).includes(true);
}

/** The groups of a dependency that are intended to run. No wait would bring back the others. */
function expectedGroups(view: ReadView, { Namespace, Job: id, Group, Condition }: Dependency): string[] {
  const job = view.get("jobs", jobKey(Namespace, id));
  if (!job || job.Stop || job.Status === JobStatus.dead || !needsEvaluation(job)) return [];
  if (Condition === DependencyCondition.complete) return [];
  return awaitedGroups({ Group }, job).map(({ Name }) => Name);
}

function hasFinished(alloc: Allocation): boolean {
  const pending = pendingTasks(alloc);
  const isFinished = (task: string): boolean =>
    alloc.TaskStates?.[task]?.Events?.at(-1)?.DisplayMessage.startsWith(FINISHED_MESSAGE) === true;
  return pending.length > 0 && pending.every(isFinished);
}

/**
 * After a power cut of all machines, the state says that every copy runs. A row counts only if its node has reached
 * this leader, and the node's present agent has reported it. A report's time is that of the node's clock.
 */
function isReportCurrent(leader: Leader, { NodeID, ModifyTime }: Allocation): boolean {
  const node = leader.state.get("nodes", NodeID);
  if (!node || isUnresponsiveNode(node) || !contactedNodes(leader).has(NodeID)) return false;
  return ModifyTime / NS_PER_MS >= startOfInstanceMs(instanceOf(node));
}
