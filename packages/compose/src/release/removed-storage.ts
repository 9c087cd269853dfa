// A project whose storage is on a node that has left the cluster. Waiting does not help it.
import { namespaceFlag } from "@steppe/shared";
import { findGroup, HostVolumeState, type TaskGroup } from "@steppe/structs";

import { groupsOf, isSameGroup, namesOf, nodeOf } from "./groups.js";
import { NO_NODE } from "./model.js";
import { lastRunOf } from "./one-shots.js";
import { isRemoved, type Situation } from "./situation.js";
import { mountedVolumes } from "./storage.js";

export function isStorageRemoved({ wanted: { nodeID, translation }, observed }: Situation): boolean {
  const names = mountedVolumes(translation.storage);
  // A version from before a move has the ID of the node that its volumes have left.
  const volumes = observed.volumes.filter(
    ({ Name, NodeID, FormerNodeIDs }) => names.includes(Name) && (NodeID === nodeID || FormerNodeIDs?.includes(nodeID)),
  );
  if (volumes.length === 0) return nodeID !== NO_NODE && isRemoved(observed.nodes, nodeID);
  // A token that cannot read nodes still sees a volume's state.
  return volumes.some(
    ({ State, NodeID }) => State === HostVolumeState.unavailable || isRemoved(observed.nodes, NodeID),
  );
}

export function removedStorageText({ name, wanted }: Situation, services: readonly string[]): string {
  const restore = `steppe backup restore${namespaceFlag(wanted.namespace)} ${name} -node OTHER_NODE -old-node-is-off`;
  return (
    `Job "${name}" cannot start ${services.join(", ")}: the node of its storage is no longer in the cluster. ` +
    `Bring that machine back, or make sure that it is off and run \`${restore}\`. ` +
    "To start empty, delete its volumes with `steppe volume delete`, and choose a node with -node"
  );
}

/** The reason to refuse a run that would change or start a service that has that storage, or waits for it. */
export function removedStorage(situation: Situation): string | undefined {
  if (!isStorageRemoved(situation)) return undefined;
  const { groups, running, wanted } = situation;
  const hasStorage = (group: TaskGroup): boolean => group.Count > 0 && nodeOf(group) === wanted.nodeID;
  const withStorage = namesOf(groups.filter(hasStorage));
  const needsStorage = (group: TaskGroup): boolean =>
    hasStorage(group) || (group.Count > 0 && (group.DependsOn ?? []).some(({ Group }) => withStorage.includes(Group)));
  const changed = groups.filter((group) => !isSameGroup(group, findGroup(running, group.Name)));
  const oneShots = wanted.translation.oneShots
    .filter((oneShot) => lastRunOf(situation, oneShot).status === "due")
    .filter(({ job, needs }) => groupsOf(job).some(hasStorage) || needs.some((name) => withStorage.includes(name)));
  const blocked = [...namesOf(changed.filter(needsStorage)), ...oneShots.map(({ service }) => service)];
  return blocked.length === 0 ? undefined : `${removedStorageText(situation, blocked)}. Nothing was changed`;
}
