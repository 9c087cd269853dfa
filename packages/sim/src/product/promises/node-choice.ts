// Where a new allocation may be placed, and where it should be, by docs/running-jobs/placement.md.
import { SCHEDULER_CONFIG_KEY } from "@steppe/state";
import { type Allocation, DISK_ATTRIBUTES, type Node } from "@steppe/structs";

import { firstName, hasDistinctHosts, type JobRules } from "../model/job-file.js";
import type { Problem } from "../model/observations.js";
import { AMPLE_MEMORY_MB } from "../nodes/node-row.js";
import { describe, isLive } from "./committed-state.js";
import { type Entry, groupOf, memoryOf, siblingsOf } from "./entry.js";
import { imageOf } from "./images.js";

export function wrongNode(entry: Entry, alloc: Allocation): Problem | undefined {
  const rules = entry.model.rules.get(alloc.Job.ParentID || alloc.JobID);
  if (!rules) return undefined;
  const obstacle = obstacleTo(entry, alloc, rules);
  if (obstacle !== undefined)
    return { rule: "a copy runs only where it fits", text: `${describe(alloc)} ${obstacle}`, job: alloc.JobID };
  const better = rules.type.startsWith("sys") ? undefined : betterNode(entry, alloc, rules);
  if (!better) return undefined;
  const text = `${describe(alloc)} is placed, although ${better.node.Name} has room and ${better.reason}`;
  return { rule: "a copy takes the node that it prefers", text, job: alloc.JobID };
}

function obstacleTo({ view, known, nodes }: Entry, alloc: Allocation, rules: JobRules): string | undefined {
  const node = view.get("nodes", alloc.NodeID);
  if (!node) return undefined;
  const settings = nodes.machineOf(node.ID)?.settings;
  if (settings?.outsider) return `is placed in spite of the node's ${settings.outsider}`;
  if (rules.needsLicence && settings && !settings.meta["unique.licence"]) return "is placed without a licence";
  if (known.has("nodes", node.ID) && !isResponding(node)) return "is placed on a node that does not respond";
  const live = siblingsOf(view, alloc).filter(isLive);
  const neighbour = live.find(({ NodeID }) => NodeID === node.ID);
  if (neighbour && hasDistinctHosts(alloc.Job, groupOf(alloc))) return `is placed beside ${describe(neighbour)}`;
  // The replacement of a copy that moves with `start_first` may exceed the quota.
  if (new Set([alloc, ...live].map(({ Name }) => firstName(Name))).size > rules.copiesMax) return "exceeds the quota";
  const onNode = view.byIndex("allocations", "byNode", node.ID).filter(isLive);
  if (onNode.reduce((sum, one) => sum + memoryOf(one), 0) > (settings?.memoryMB ?? Infinity))
    return "exceeds the node's memory";
  const mayPreempt =
    rules.type === "system" ||
    !known.has("schedulerConfig", SCHEDULER_CONFIG_KEY) ||
    view.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.PreemptionConfig.BatchSchedulerEnabled === true;
  return alloc.PreemptedAllocations?.length && !mayPreempt ? "preempts, although that is switched off" : undefined;
}

const packs = ({ view, known }: Entry): boolean =>
  known.has("schedulerConfig", SCHEDULER_CONFIG_KEY) &&
  view.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.SchedulerAlgorithm !== "spread";

const isResponding = ({ Status, SilentSince }: Node): boolean => Status === "ready" && !SilentSince;

/** The nodes on which the copy would certainly have fitted, apart from the other copies of its group. */
function openNodes({ view, known, nodes }: Entry, rules: JobRules): Node[] {
  return nodes.insiders
    .flatMap(({ settings }) => (known.has("nodes", settings.id) ? (view.get("nodes", settings.id) ?? []) : []))
    .filter(
      (node) =>
        isResponding(node) &&
        node.Drivers?.["raw_exec"]?.Healthy === true &&
        node.SchedulingEligibility === "eligible" &&
        node.NodeResources?.Memory.MemoryMB === AMPLE_MEMORY_MB &&
        node.Attributes?.[DISK_ATTRIBUTES.low] === undefined &&
        (!rules.needsLicence || node.Meta?.["unique.licence"] !== undefined),
    );
}

/** The scores of several preferences add up, so this reports only a node against which nothing speaks. */
function betterNode(entry: Entry, alloc: Allocation, rules: JobRules): { node: Node; reason: string } | undefined {
  const { view } = entry;
  const [group, siblings] = [groupOf(alloc), siblingsOf(view, alloc)];
  const previous = entry.before.get("allocations", alloc.PreviousAllocation ?? "");
  const others = openNodes(entry, rules).filter(({ ID }) => ID !== alloc.NodeID);
  const because = (reason: string, node: Node | undefined) => node && { node, reason };
  if (!group || rules.volume === "host" || previous?.DesiredTransition?.MoveTo) return undefined;
  if (rules.disk) {
    // The servers know of a start only from the node's report.
    const hasStarted = Object.values(previous?.TaskStates ?? {}).some(({ StartedAt }) => StartedAt);
    const hasDisk = previous && hasStarted && !previous.DesiredTransition?.Migrate;
    return because("its sticky disk", hasDisk ? others.find(({ ID }) => ID === previous.NodeID) : undefined);
  }
  // A return to an earlier image goes where that has run, and a copy that has waited for a pull goes to its node.
  if (entry.nodes.machineOf(alloc.NodeID)?.images.has(imageOf(alloc.Job))) return undefined;
  const failedOn = (alloc.RescheduleTracker?.Events ?? []).map(({ PrevNodeID }) => PrevNodeID);
  const unused = others.filter(({ ID }) => !failedOn.includes(ID) && siblings.every(({ NodeID }) => NodeID !== ID));
  const [affinity] = group.Affinities ?? [];
  if (affinity)
    return because(
      "an affinity",
      unused.find(({ Name }) => Name === affinity.RTarget),
    );
  const live = siblings.filter((one) => isLive(one) && one.ID !== previous?.ID);
  if (group.Spreads?.[0]?.Attribute === "${meta.rack}") {
    const rackOf = ({ NodeID }: Allocation): string | undefined => view.get("nodes", NodeID)?.Meta?.["rack"];
    const isCrowded = live.some((one) => rackOf(one) === rackOf(alloc));
    const inEmptyRack = unused.find(({ Meta }) => siblings.every((one) => rackOf(one) !== Meta?.["rack"]));
    return because("no copy in its rack", isCrowded ? inEmptyRack : undefined);
  }
  if (previous?.ClientStatus === "failed" && previous.NodeID === alloc.NodeID && failedOn.includes(alloc.NodeID))
    return because("it has not failed there", unused[0]);
  // Only the default algorithm promises to keep copies apart.
  const isShared = rules.type === "service" && packs(entry) && live.some(({ NodeID }) => NodeID === alloc.NodeID);
  return because("no copy of the group", isShared ? unused[0] : undefined);
}
