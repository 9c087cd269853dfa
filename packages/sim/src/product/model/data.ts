// Where each copy's data is, by "Files that stay" in docs/running-jobs/jobs.md and the sticky volumes of volumes.md.
import { appendTo } from "@steppe/shared";

import type { JobRules } from "./job-file.js";
import type { Model } from "./model.js";
import { type Copy, describeCopy, isRunning, type ObservedNode, type Problem } from "./observations.js";

const DISK = "a copy keeps its disk";
const RESPONSE_MS = 100;
const EMPTY_DISK_EVENT = "Starting with an empty disk";

/** The first start of an allocation. */
export interface FirstStart {
  readonly copy: Copy;
  readonly isCanary: boolean;
  /** The earliest time at which the servers can have decided to place it. */
  readonly decidedMs: number;
  /** The allocation that has last written to the ephemeral disk that it finds. Undefined if the disk is empty. */
  readonly lastWriter: string | undefined;
  /** The texts of its task events. Undefined if its agent has died during the start. */
  readonly events: readonly string[] | undefined;
  /** Whether a returning node runs this earlier allocation on until its replacement is healthy. */
  readonly isHandedOver: (allocationId: string) => boolean;
}

export class DataModel {
  readonly #model: Model;
  /** By the name of the copy: each start, and the first start of the newest allocation. */
  readonly #starts = new Map<string, Copy[]>();
  readonly #newest = new Map<string, FirstStart>();
  readonly #decidedMs = new Map<string, number>();
  readonly #canaries = new Set<string>();

  constructor(model: Model) {
    this.#model = model;
  }

  onStart(start: FirstStart): Problem | undefined {
    const { copy } = start;
    const rules = this.#model.rules.get(copy.jobID);
    if (!rules || rules.type.endsWith("batch")) return undefined;
    // Servers of an older release let a canary take the place of the copy.
    if (rules.disk && rules.canary > 0 && this.#model.hasHappened("olderServers", "", 0)) return undefined;
    if (rules.disk && start.isCanary) this.#canaries.add(copy.allocationId);
    if (this.lacksDisk(copy)) return undefined;
    const earlier = this.#starts.get(copy.name) ?? [];
    const isFirst = !this.#decidedMs.has(copy.allocationId);
    const problem = isFirst
      ? (this.#secondCopy(rules, start, earlier) ??
        this.#leftVolume(rules, start) ??
        this.#lostDisk(rules, start, earlier))
      : undefined;
    appendTo(this.#starts, copy.name, copy);
    if (isFirst) this.#decidedMs.set(copy.allocationId, start.decidedMs);
    // A node that was cut off can start an allocation long after a newer one.
    const isNewest = start.decidedMs >= (this.#newest.get(copy.name)?.decidedMs ?? 0);
    if (isFirst && isNewest) this.#newest.set(copy.name, start);
    return problem && { ...problem, job: rules.id };
  }

  lacksDisk({ allocationId }: Copy): boolean {
    return this.#canaries.has(allocationId);
  }

  /** Whether the job's volume certainly lets a copy start on the node. `all` are the nodes that still exist. */
  hasVolume(rules: JobRules, node: ObservedNode, all: readonly ObservedNode[]): boolean {
    if (rules.volume === undefined) return true;
    const model = this.#model;
    // A restore can bring back an earlier claim, and a node can have claimed a volume without starting its task.
    if (model.hasHappened("restore", "", 0) || model.hasHappened("journalLost", "", 0)) return false;
    if (rules.volume === "csi") return true;
    const home = this.#homeOf(rules, `${rules.id}.app[0]`);
    return home
      ? home.nodeID === node.id
      : all.every(({ id }) => model.node(id).now.every((one) => one === "eligible"));
  }

  /** A start on the node of the copy's claim. Undefined if there may be no such claim. */
  #homeOf({ id }: JobRules, name: string): Copy | undefined {
    const model = this.#model;
    const last = this.#newest.get(name);
    if (!last || model.hasHappened("restore", "", last.decidedMs)) return undefined;
    const isReleased =
      model.hasHappened("purge", id, last.decidedMs) || model.hasHappened("deleteClaim", id, last.decidedMs);
    return isReleased ? undefined : last.copy;
  }

  #leftVolume(rules: JobRules, { copy, decidedMs }: FirstStart): Problem | undefined {
    const home = rules.volume === "host" ? this.#homeOf(rules, copy.name) : undefined;
    // A node that was cut off can start an allocation long after a newer one.
    if (!home || home.nodeID === copy.nodeID || this.#model.hasHappened("deleteClaim", rules.id, decidedMs))
      return undefined;
    const text = `${describeCopy(copy)} starts, although its volume is on ${home.nodeName}`;
    return { rule: "a copy stays with its sticky volume", text };
  }

  #secondCopy(rules: JobRules, { copy, isHandedOver }: FirstStart, earlier: readonly Copy[]): Problem | undefined {
    if (rules.startFirst || (rules.canary > 0 && rules.type === "service")) return undefined;
    const mayOverlap = (one: Copy): boolean => !rules.disk && !rules.volume && isHandedOver(one.allocationId);
    const other = earlier.find((one) => isRunning(one) && one.nodeID === copy.nodeID && !mayOverlap(one));
    if (!other || this.#hasEndedSince(rules, other)) return undefined;
    return { rule: "a copy runs once on a node", text: `${describeCopy(copy)} starts beside ${describeCopy(other)}` };
  }

  /** Whether users may have ended the copy since this start, so that the next one of its name is another copy. */
  #hasEndedSince({ id, type, disk }: JobRules, { name, group, allocationId, startedMs }: Copy): boolean {
    const decidedMs = this.#decidedMs.get(allocationId) ?? 0;
    // The command that has asked for the copy is acknowledged a moment after its placement.
    const sinceMs = Math.min(decidedMs + RESPONSE_MS, startedMs);
    // Scaling down may stop any copy without a disk, because it stops first what does not serve.
    const counts = this.#model
      .group(id, group)
      .between(sinceMs)
      .map((one) => (one?.isStopped === false ? one.version.count : 0));
    const index = type === "system" ? 0 : Number(/\[(\d+)\]$/.exec(name)?.[1]);
    const isScaled = !disk && new Set(counts).size > 1 && Math.max(...counts) > 1;
    return isScaled || counts.some((count) => count <= index) || this.#model.hasHappened("restore", "", decidedMs);
  }

  /** A disk outlasts a stop and a lower count, but not the deletion of its job. */
  #isForgotten({ id }: JobRules, { allocationId, startedMs }: Copy): boolean {
    const decidedMs = this.#decidedMs.get(allocationId) ?? 0;
    const since = this.#model.group(id).between(Math.min(decidedMs + RESPONSE_MS, startedMs));
    return since.includes(undefined) || this.#model.hasHappened("restore", "", decidedMs);
  }

  #lostDisk(rules: JobRules, start: FirstStart, earlier: readonly Copy[]): Problem | undefined {
    const { copy, lastWriter, events } = start;
    const last = this.#newest.get(copy.name)?.copy;
    if (!rules.disk || !last || this.#isForgotten(rules, last)) return undefined;
    // While a node is cut off, two allocations run, and either may be the one that the servers keep.
    const owners = earlier.filter(({ endedMs = Infinity }) => endedMs > last.startedMs);
    if (owners.some(({ allocationId }) => allocationId === lastWriter)) return undefined;
    const found = lastWriter === undefined ? "an empty disk" : `the older disk of ${lastWriter.slice(0, 4)}`;
    if (owners.every((owner) => this.#isReachable(rules, owner, copy)))
      return { rule: DISK, text: `${describeCopy(copy)} starts with ${found}, not that of ${describeCopy(last)}` };
    if (lastWriter !== undefined || events?.some((text) => text.startsWith(EMPTY_DISK_EVENT)) !== false)
      return undefined;
    return { rule: "an empty disk is reported", text: `${describeCopy(copy)} starts with ${found}, and has no event` };
  }

  #isReachable({ disk }: JobRules, { nodeID, startedMs }: Copy, successor: Copy): boolean {
    if (this.#model.hasHappened("journalLost", nodeID, startedMs)) return false;
    return (
      nodeID === successor.nodeID || (disk === "migrate" && !this.#model.hasHappened("nodeAway", nodeID, startedMs))
    );
  }
}
