// Sticky disks that no allocation has. Each may be the only copy of its data.
import type { Finding } from "@steppe/leader";
import { lastStarted } from "@steppe/scheduler";
import { NS_PER_SECOND } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import {
  AllocClientStatus,
  type Allocation,
  DISK_ATTRIBUTES,
  EMPTY_DISK_MESSAGE,
  findGroup,
  hasStarted,
  isTrialCanary,
  isUnreachableNode,
  KEPT_DISK_ENDINGS,
  keepsFiles,
  type Node,
} from "@steppe/structs";

import { finding } from "../finding.js";

/** Long enough for a weekend, and short enough that a job which is stopped for one raises no alert. */
const NOTICE_MS = 3 * 86_400_000;

/** Each disk is its own problem, so that one which the team has left does not suppress the alert for the next. */
export function stickyDiskProblems(view: ReadView, node: Node, nowMs: number): Finding[] {
  const { keptPrefix } = DISK_ATTRIBUTES;
  const Command = `steppe node status -verbose ${node.ID.slice(0, 8)}`;
  const problem = (id: string, what: string, Detail = ""): Finding => {
    const Summary = `Allocation ${id.slice(0, 8)} ${what}`;
    return finding("disk", `${node.Name}/${id.slice(0, 8)}`, { Severity: "warning", Summary, Detail, Command });
  };
  const stranded = `was replaced without its sticky disk, whose only copy is on ${node.Name}`;
  const kept = Object.keys(node.Attributes).filter((key) => key.startsWith(keptPrefix));
  const reported = kept.flatMap((key) => {
    const [id, value = ""] = [key.slice(keptPrefix.length), node.Attributes[key]];
    const Detail = `the files stay in ${value}`;
    const alloc = view.get("allocations", id);
    // A replacement that has no node yet may still take the files over.
    const awaitsReplacement = alloc !== undefined && !alloc.NextAllocation;
    if (value.endsWith(KEPT_DISK_ENDINGS.stranded)) return awaitsReplacement ? [] : problem(id, stranded, Detail);
    const day = /\d{4}-\d\d-\d\d$/.exec(value)?.[0];
    if (day === undefined || Date.parse(day) - nowMs > NOTICE_MS) return [];
    return problem(id, `has left a sticky disk, which ${node.Name} deletes on ${day}`, Detail);
  });
  // A node that is away reports nothing, and may never return.
  const away = isUnreachableNode(node) ? view.byIndex("allocations", "byNode", node.ID) : [];
  const replaced = away.filter((alloc) => isReplacedWithoutDisk(view, node, alloc));
  return [...reported, ...replaced.map(({ ID }) => problem(ID, stranded))];
}

function isReplacedWithoutDisk(view: ReadView, node: Node, alloc: Allocation): boolean {
  const group = alloc.NextAllocation ? findGroup(alloc.Job, alloc.TaskGroup) : undefined;
  if (!group || !keepsFiles(alloc.Job, group) || isTrialCanary(alloc)) return false;
  // One that has not started has the disk of its predecessor on this node, or leaves it there.
  const writer = lastStarted(view, alloc);
  if (!hasStarted(writer) || writer.NodeID !== node.ID) return false;
  if (alloc.ClientStatus === AllocClientStatus.lost || alloc.ClientStatus === AllocClientStatus.unknown) return true;
  // It had ended before the node left. The node has reported, or deleted, what was left behind until then.
  const states = Object.values(view.get("allocations", alloc.NextAllocation ?? "")?.TaskStates ?? {});
  return states
    .flatMap((state) => state?.Events ?? [])
    .some(
      ({ Message, Time }) => Message?.startsWith(EMPTY_DISK_MESSAGE) && Time >= node.StatusUpdatedAt * NS_PER_SECOND,
    );
}
