// When the servers may take a copy from its node, by docs/operating/nodes.md.
import { type Allocation, INGRESS_JOB } from "@steppe/structs";

import { isSameName } from "../model/job-file.js";
import type { Problem } from "../model/observations.js";
import { describe, isLive } from "./committed-state.js";
import type { DisruptionPromises } from "./disruptions.js";
import { type ChangeOf, durationMs, type Entry, groupOf, runTimeMs, siblingsOf } from "./entry.js";
import { TOLERANCE_MS } from "./retries.js";

const DRAIN = "a drain keeps its order and its deadline";
const DISCONNECT = "a copy waits for its node as its job says";
/** Longer than the servers wait for a heartbeat, and an agent for its next attempt. */
const ABSENCE_MS = 20_000;

const isMarked = ({ DesiredTransition }: Allocation): boolean => DesiredTransition?.Migrate === true;
const isUnreachable = (status: string | undefined): boolean => status === "down" || status === "disconnected";

/** The services and the batch work that a drain has yet to move, or to wait for. */
const remainingOn = ({ view }: Entry, nodeID: string): Allocation | undefined =>
  view
    .byIndex("allocations", "byNode", nodeID)
    .find((one) => isLive(one) && !isMarked(one) && one.ClientStatus !== "unknown" && !one.Job.Type.startsWith("sys"));

export class DeparturePromises {
  readonly #disruptions: DisruptionPromises;
  /** By the ID of a node, and of an allocation that is `unknown`. */
  readonly #unreachableSinceMs = new Map<string, number>();

  constructor(disruptions: DisruptionPromises) {
    this.#disruptions = disruptions;
  }

  onNode(entry: Entry, { key, before, after }: ChangeOf<"nodes">): Problem | undefined {
    const { state, model, known } = entry;
    if (!before || !after) return undefined;
    if (isUnreachable(after.Status) && !isUnreachable(before.Status)) {
      this.#unreachableSinceMs.set(key, state.nowMs);
      const sinceMs = state.nowMs - ABSENCE_MS;
      const wasAway = model.hasHappened("nodeAway", key, sinceMs) || model.hasHappened("restore", "", sinceMs);
      if (!wasAway && known.isPrompt && entry.nodes.machineOf(key))
        return { rule: "a node that responds is not given up", text: `${after.Name} is ${after.Status}` };
    }
    const { Deadline = 0, ForceDeadline = "" } = after.DrainStrategy ?? {};
    if (!before.DrainStrategy && Deadline > 0 && known.isPrompt) {
      const errorMs = runTimeMs(ForceDeadline) - state.nowMs - durationMs(Deadline);
      if (Math.abs(errorMs) > TOLERANCE_MS) return { rule: DRAIN, text: `the deadline of ${after.Name} is wrong` };
    }
    const isComplete = before.DrainStrategy && !after.DrainStrategy && after.SchedulingEligibility === "ineligible";
    const left = isComplete && known.isPrompt ? remainingOn(entry, key) : undefined;
    return left && { rule: DRAIN, text: `the drain ends before ${describe(left)} has left`, job: left.JobID };
  }

  onAllocation(entry: Entry, { before, after }: ChangeOf<"allocations">): Problem | undefined {
    if (!after) return undefined;
    if (after.ClientStatus === "unknown" && before?.ClientStatus !== "unknown")
      this.#unreachableSinceMs.set(after.ID, entry.state.nowMs);
    if (!entry.known.isPrompt || (before && !isLive(before))) return undefined;
    const broken = (rule: string, text: string | undefined): Problem | undefined =>
      text === undefined ? undefined : { rule, text: `${describe(after)} ${text}`, job: after.JobID };
    if (!before) return broken(DISCONNECT, this.#earlyReplacement(entry, after));
    if (isMarked(after)) return isMarked(before) ? undefined : broken(DRAIN, this.#earlyMove(entry, after));
    if (isLive(after) || !entry.known.isCurrent(after)) return undefined;
    if (after.ClientStatus === "lost") return broken(DISCONNECT, this.#earlyLoss(entry, before));
    return isNeedless(entry, before, after) ? broken("a copy stops only when it may", "is stopped") : undefined;
  }

  #earlyMove(entry: Entry, alloc: Allocation): string | undefined {
    const { Type, ID, Namespace } = alloc.Job;
    const node = entry.view.get("nodes", alloc.NodeID);
    if (this.#disruptions.stoppedByHand.has(alloc.ID) || alloc.DesiredTransition?.MoveTo || !node) return undefined;
    if (ID === INGRESS_JOB.ID && Namespace === INGRESS_JOB.Namespace) return "must leave, although it is a proxy";
    const isKnown = entry.known.has("nodes", node.ID);
    if (isKnown && !node.DrainStrategy) return "must leave a node that is not drained";
    if (isKnown && Type === "system" && node.DrainStrategy?.IgnoreSystemJobs) return "must leave with -ignore-system";
    if (Type === "service" || this.#disruptions.isDrainOverdue(node.ID)) return undefined;
    if (Type === "batch") return "must stop before the deadline";
    const left = remainingOn(entry, node.ID);
    return left && `must stop before ${describe(left)}`;
  }

  #earlyLoss({ view, state }: Entry, alloc: Allocation): string | undefined {
    const node = view.get("nodes", alloc.NodeID);
    if (!isUnreachable(node?.Status) || node?.SchedulingEligibility !== "eligible") return undefined;
    if (alloc.ClientStatus === "pending") return undefined;
    const sinceMs = Math.min(...[node.ID, alloc.ID].map((id) => this.#unreachableSinceMs.get(id) ?? Infinity));
    const isEarly = state.nowMs - sinceMs < durationMs(groupOf(alloc)?.Disconnect?.LostAfter) - TOLERANCE_MS;
    return isEarly && sinceMs < Infinity ? "is lost before its lost_after" : undefined;
  }

  #earlyReplacement({ view, state, known }: Entry, alloc: Allocation): string | undefined {
    const previous = view.get("allocations", alloc.PreviousAllocation ?? "");
    if (previous?.ClientStatus !== "unknown" || !isLive(previous) || isMarked(previous)) return undefined;
    if (!known.isCurrent(previous) || view.get("nodes", previous.NodeID)?.Status !== "disconnected") return undefined;
    const { Disconnect, ReschedulePolicy } = groupOf(previous) ?? {};
    if (Disconnect?.Replace === false) return `replaces ${describe(previous)} in spite of replace = false`;
    const waitedMs = state.nowMs - (this.#unreachableSinceMs.get(previous.ID) ?? -Infinity);
    const isEarly = waitedMs < durationMs(ReschedulePolicy?.Delay) - TOLERANCE_MS;
    return isEarly ? `replaces ${describe(previous)} before the delay` : undefined;
  }
}

/** Whether a copy of the present version is stopped on a sound node, although its group needs it. */
function isNeedless({ view, known }: Entry, before: Allocation, after: Allocation): boolean {
  const isSound = known.has("nodes", after.NodeID) && view.get("nodes", after.NodeID)?.Status === "ready";
  if (!isSound || after.DesiredStatus !== "stop" || before.ClientStatus !== "running") return false;
  if (after.ClientStatus !== "running" || before.DeploymentStatus?.Canary) return false;
  const isSystem = after.Job.Type.startsWith("sys");
  const others = siblingsOf(view, after).filter(({ NodeID }) => !isSystem || NodeID === after.NodeID);
  const isReplaced = others.some(
    (one) => isSameName(one.Name, after.Name) && one.ID !== after.NextAllocation && one.DesiredStatus === "run",
  );
  const staying = others.filter((one) => isLive(one) && one.ID !== after.NextAllocation);
  return !isReplaced && staying.length < (groupOf(after)?.Count ?? 0);
}
