// The servers give a node up within seconds, also if only its agent is stopped. Its copies then still serve, and a
// service with a single one would be down until the replacement has started.
import { areInterchangeable, availability, needsReplacement } from "@steppe/scheduler";
import { jobKey, type ReadView } from "@steppe/state";
import {
  type Allocation,
  AllocClientStatus,
  AllocDesiredStatus,
  disconnectPolicy,
  findGroup,
  hasStarted,
  isUnreachableNode,
  NodeStatus,
  terminalStatus,
} from "@steppe/structs";

/**
 * Whether a lost copy gets calls while no other serves. A node that sends them first probes the copy's machine.
 *
 * The job must still want the copy's tasks, or a retired version would serve again. A copy with data of its
 * own gets none, because a replacement or a restore would lose its writes. Nor does one that its node stops by itself.
 */
export function isLastResort(view: ReadView, alloc: Allocation): boolean {
  const node = view.get("nodes", alloc.NodeID);
  if (!node || !isUnreachableNode(node)) return false;
  // The registrations end with the node, before the scheduler has marked its allocations.
  const isAboutToBeLost = node.Status === NodeStatus.down && !terminalStatus(alloc);
  if (alloc.ClientStatus !== AllocClientStatus.lost && !isAboutToBeLost) return false;
  const job = view.get("jobs", jobKey(alloc.Namespace, alloc.JobID));
  const group = findGroup(job, alloc.TaskGroup);
  if (!job || !group || job.Stop || group.Count === 0 || job.CreateIndex !== alloc.Job.CreateIndex) return false;
  if (alloc.DesiredTransition?.Migrate || needsReplacement(alloc.Job, job, group.Name)) return false;
  if (!areInterchangeable(job, group) || Object.keys(group.Volumes ?? {}).length > 0) return false;
  if (!hasStarted(alloc) || disconnectPolicy(alloc).stopAfterMs !== undefined) return false;
  const lastReport = { ...alloc, ClientStatus: AllocClientStatus.running, DesiredStatus: AllocDesiredStatus.run };
  return availability(lastReport, Infinity) === "serving";
}
