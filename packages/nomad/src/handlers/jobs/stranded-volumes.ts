// Explains that a group cannot be placed because the node of its volumes is down or removed. The scheduler's reasons
// are about the other nodes, and after a move its constraint still has the ID of the node that the volumes have left.
import { isNodePin } from "@steppe/scheduler";
import { namespaceFlag } from "@steppe/shared";
import { jobKey, type ReadView, volumeClaimsOf } from "@steppe/state";
import {
  type DynamicHostVolume,
  groupVolumeUses,
  HostVolumeState,
  isUnresponsiveNode,
  type Job,
  PROJECT_META,
  shownNodeStatus,
  type TaskGroup,
} from "@steppe/structs";

import { shellWord } from "../../finding.js";

/** The cause and the ways out, or undefined if each of the group's volumes is on a node that responds. */
export function describeStrandedVolumes(view: ReadView, job: Job, groupName: string): string | undefined {
  const group = job.TaskGroups.find(({ Name }) => Name === groupName);
  const stranded = group?.Volumes ? strandedVolumes(view, job, group) : [];
  const nodeID = stranded[0]?.NodeID;
  if (nodeID === undefined) return undefined;
  const names = stranded.filter(({ NodeID }) => NodeID === nodeID).map(({ Name }) => Name);
  const volumes = names.length === 1 ? `volume ${names[0]} is` : `volumes ${names.join(", ")} are`;
  const owner = shellWord(job.Meta?.[PROJECT_META] ?? (job.ParentID || job.ID));
  const restore = `steppe backup restore${namespaceFlag(job.Namespace)} ${owner} -node OTHER_NODE -old-node-is-off`;
  return (
    `cannot place group ${groupName}: its ${volumes} on node ${describeNode(view, job, nodeID)}. ` +
    "If that machine runs, start its agent, which loses nothing. " +
    `If it is lost for good, make sure that it is off and run \`${restore}\``
  );
}

function strandedVolumes(view: ReadView, job: Job, group: TaskGroup): DynamicHostVolume[] {
  const names = new Set<string>();
  for (let index = 0; index < group.Count; index++)
    for (const { name } of groupVolumeUses(group, index)) names.add(name);
  if (names.size === 0) return [];
  const pins = [...(job.Constraints ?? []), ...(group.Constraints ?? [])].filter(isNodePin);
  const claims = [...volumeClaimsOf(view, job).values()].filter(
    ({ Released, TaskGroupName }) => !Released && TaskGroupName === group.Name,
  );
  const isUsable = ({ Namespace, Name, State, NodeID, FormerNodeIDs }: DynamicHostVolume): boolean =>
    Namespace === job.Namespace &&
    names.has(Name) &&
    State !== HostVolumeState.retired &&
    pins.every(({ RTarget }) => RTarget === NodeID || FormerNodeIDs?.includes(RTarget));
  const isAway = ({ NodeID }: DynamicHostVolume): boolean => {
    const node = view.get("nodes", NodeID);
    return node === undefined || isUnresponsiveNode(node);
  };
  const isClaimed = ({ Name, NodeID }: DynamicHostVolume): boolean =>
    claims.some((claim) => claim.VolumeName === Name && claim.NodeID === NodeID);
  // Several nodes can have a volume of one name. Any of them serves an allocation without a claim.
  const byName = Map.groupBy([...view.scan("hostVolumes")].filter(isUsable), ({ Name }) => Name);
  return [...byName.values()].flatMap((same) => (same.every(isAway) ? same : same.filter(isClaimed).filter(isAway)));
}

function describeNode(view: ReadView, job: Job, id: string): string {
  const node = view.get("nodes", id);
  if (node) return `${node.Name}, which is ${shownNodeStatus(node)}`;
  const allocations = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
  const name = allocations.find(({ NodeID }) => NodeID === id)?.NodeName || id.slice(0, 8);
  return `${name}, which is no longer in the cluster`;
}
