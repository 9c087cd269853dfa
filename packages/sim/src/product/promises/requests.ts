import { type Change, jobKey, type ReadView, versionKey } from "@steppe/state";
import { type Allocation, type Deployment, DISK_ATTRIBUTES, type Job, type Node } from "@steppe/structs";

import { type Comparison, undrainedNodes, wrongCopies } from "../model/copies.js";
import { DataModel } from "../model/data.js";
import { firstName, isSameName, type JobRules, versionOf } from "../model/job-file.js";
import { LAUNCH_TOLERANCE_MS, LaunchModel, PERIOD_MS } from "../model/launches.js";
import type { Model } from "../model/model.js";
import type { ObservedNode, Problem } from "../model/observations.js";
import { PREEMPTION_MARGIN } from "../model/room.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import type { Nodes } from "../nodes/nodes.js";
import { HOST_VOLUME } from "../nodes/node-row.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";
import { memoryOf, runTimeMs } from "./entry.js";

/** How much older than a new allocation the state can be on which a sound leader has placed it. */
const PLANNING_MS = 200;
const CORDON = "an ineligible node gets no work";

const isDiskLow = (node: Node | undefined): boolean => node?.Attributes?.[DISK_ATTRIBUTES.low] !== undefined;

/** Tells the model what users see of the cluster and what the machines do, and returns where the two differ. */
export class RequestPromises {
  readonly model: Model;
  readonly #data: DataModel;
  readonly #launches: LaunchModel;
  readonly #state: CommittedState;
  readonly #nodes: Nodes;
  /** When each periodic job last had an unfinished child, and the last time of the schedule that was checked. */
  readonly #busyMs = new Map<string, number>();
  #checkedDueMs = 0;
  /** Since when the servers have known that a node's disk is nearly full. */
  readonly #lowSinceMs = new Map<string, number>();

  constructor(model: Model, state: CommittedState, nodes: Nodes) {
    this.model = model;
    this.#data = new DataModel(model);
    this.#launches = new LaunchModel(model);
    this.#state = state;
    this.#nodes = nodes;
  }

  onChange(change: Change, before: ReadView): Problem | undefined {
    if (change.table === "jobs") return this.#onJob(change.before, change.after);
    if (change.table === "nodes") this.#onNode(change.key, change.before, change.after);
    if (change.table === "deployments" && change.after && change.before?.Status !== change.after.Status)
      return this.#onVerdict(change.after, before);
    if (change.table !== "allocations" || !change.after) return undefined;
    return change.before ? this.#wrongVictim(change.before, change.after) : this.#wrongPlacement(change.after, before);
  }

  onLaunch(copy: Application, machine: Machine): Problem | undefined {
    const runner = this.#nodes.agentOn(machine)?.allocations.get(copy.allocationId);
    if (copy.task !== MAIN_TASK) return undefined;
    const createdMs = runTimeMs(runner?.allocation.CreateTime ?? 0);
    return this.#data.onStart({
      copy,
      isCanary:
        (runner?.allocation ?? this.#state.view.get("allocations", copy.allocationId))?.DeploymentStatus?.Canary ===
        true,
      // The servers take the time before they decide.
      decidedMs: runner ? createdMs - 1 : 0,
      lastWriter: machine.disks.get(copy.allocationId),
      events: runner?.tasks.get(MAIN_TASK)?.state.Events?.map(({ DisplayMessage }) => DisplayMessage),
      isHandedOver: (id) => {
        const { DesiredTransition: marks, AllocStates } = this.#state.view.get("allocations", id) ?? {};
        return marks?.StartFirst !== undefined && AllocStates?.at(-2)?.Value === "unknown";
      },
    });
  }

  /** Call this several times a second. */
  *onTick(): Generator<Problem> {
    const { model } = this;
    const { view, nowMs } = this.#state;
    for (const machine of this.#nodes.machines)
      if (machine.isCutOff || !this.#nodes.agentOn(machine)) model.note("nodeAway", machine.settings.id);
    for (const { fitting } of this.#matchStoredJobs()) if (!Array.isArray(fitting)) yield fitting;
    const dueMs = Math.floor((nowMs - LAUNCH_TOLERANCE_MS) / PERIOD_MS) * PERIOD_MS;
    const isNew = dueMs > this.#checkedDueMs && !this.#state.hasRecentServerFault;
    this.#checkedDueMs = dueMs;
    for (const rules of model.rules.values()) {
      if (rules.launches !== "periodic") continue;
      const isIdle = (this.#busyMs.get(rules.id) ?? -Infinity) < dueMs - LAUNCH_TOLERANCE_MS;
      const problem = isNew && isIdle ? this.#launches.missedLaunch(rules, dueMs) : undefined;
      if (problem) yield problem;
      if (view.byIndex("jobs", "byParent", jobKey("default", rules.id)).some(({ Status }) => Status !== "dead"))
        this.#busyMs.set(rules.id, nowMs);
    }
  }

  /** What must match the model once the faults have ended. */
  *differences(): Generator<Problem> {
    const { model } = this;
    const { view } = this.#state;
    const nodes = this.#nodes.machines.map((machine) => this.#observe(machine));
    for (const { id, name } of nodes) {
      const isEligible = view.get("nodes", id)?.SchedulingEligibility === "eligible";
      if (!model.node(id).now.some((wanted) => (wanted === "eligible") === isEligible))
        yield { rule: "a node is as its operator asked", text: `${name} is ${isEligible ? "eligible" : "ineligible"}` };
    }
    // Only an operator knows that the node of an erased disk will not return with its volume.
    const isHeld = [...view.scan("csiClaims")].some(({ NodeID }) => !this.#nodes.machineOf(NodeID));
    // Servers of an older release refuse to create it.
    const isMissing = model.hasHappened("olderServers", "", 0) && view.count("csiVolumes") === 0;
    const comparison: Comparison = {
      model,
      nodes,
      lacksDisk: (copy) => this.#data.lacksDisk(copy),
      hasVolume: (rules, node) =>
        !(rules.volume === "csi" && (isHeld || isMissing)) && this.#data.hasVolume(rules, node, nodes),
    };
    yield* undrainedNodes(comparison);
    for (const { rules, name, fitting } of this.#matchStoredJobs()) {
      if (!Array.isArray(fitting) || rules.type.endsWith("batch")) continue;
      const problem = wrongCopies(comparison, rules, name, fitting);
      if (problem) yield problem;
    }
    yield* this.#launches.unstartedWork(nodes);
  }

  *#matchStoredJobs(): Generator<{ rules: JobRules; name: string; fitting: ReturnType<Model["matching"]> }> {
    const jobs = new Map([...this.#state.view.scan("jobs")].map((job) => [job.ID, job]));
    for (const rules of this.model.rules.values())
      for (const name of rules.groups)
        yield { rules, name, fitting: this.model.matching(rules.id, name, jobs.get(rules.id)) };
  }

  #observe(machine: Machine): ObservedNode {
    const { id, meta, memoryMB, hostVolumes } = machine.settings;
    const runners = [...(this.#nodes.agentOn(machine)?.allocations.values() ?? [])].filter(({ terminal }) => !terminal);
    return {
      name: machine.name,
      id,
      copies: machine.applications.filter(({ task }) => task === MAIN_TASK),
      isOutsider: machine.settings.outsider !== undefined,
      hasLicence: meta["unique.licence"] !== undefined,
      hasHostVolume: [...hostVolumes.values()].includes(HOST_VOLUME),
      memoryMB,
      reservations: runners.map(({ allocation }) => ({
        jobID: allocation.JobID,
        priority: allocation.Job.Priority,
        memoryMB: memoryOf(allocation),
      })),
    };
  }

  #onNode(id: string, before: Node | undefined, after: Node | undefined): void {
    if (!after) this.model.forgetNode(id);
    if (!isDiskLow(before) && isDiskLow(after)) this.#lowSinceMs.set(id, this.#state.nowMs);
    if ([before, after].some((node) => node?.Status === "down" || node?.Status === "disconnected"))
      this.model.note("nodeAway", id);
  }

  #onJob(before: Job | undefined, after: Job | undefined): Problem | undefined {
    if (after && !before && after.ParentID !== "") this.#launches.onChild(after.ParentID, after.ID);
    return before && !after ? this.model.forgetJob(before.ID) : undefined;
  }

  /** A deployment can end just after a newer version has superseded it. A success then only makes it stable. */
  #onVerdict(
    { Namespace, JobID, JobVersion, JobCreateIndex, Status }: Deployment,
    before: ReadView,
  ): Problem | undefined {
    const job = before.get("jobs", jobKey(Namespace, JobID));
    const file = before.get("jobVersions", versionKey(Namespace, JobID, JobVersion));
    if (Status === "successful" && file?.CreateIndex === JobCreateIndex)
      this.model.begin({ kind: "markStable", job: JobID, file })("acknowledged");
    if (job?.Version !== JobVersion || job.CreateIndex !== JobCreateIndex || job.Stop) return undefined;
    return Status === "successful" || Status === "failed" ? this.model.judge(job, Status) : undefined;
  }

  /** Whether the node's machine shuts down, and nothing can have kept that from the servers. */
  #isShutdownKnown(nodeID: string): boolean {
    const { model } = this;
    const sinceMs = this.#nodes.machineOf(nodeID)?.shutdownMs;
    if (sinceMs === undefined || this.#state.isRecent(sinceMs) || this.#state.hasRecentServerFault) return false;
    if (model.hasHappened("olderServers", "", 0) || model.hasHappened("restore", "", 0)) return false;
    return !model.hasHappened("nodeAway", nodeID, 0);
  }

  #wrongPlacement(alloc: Allocation, before: ReadView): Problem | undefined {
    const { model } = this;
    const { NodeID, JobID: job, TaskGroup } = alloc;
    const { earliestDecisionMs, hasRecentServerFault } = this.#state;
    const sinceMs = hasRecentServerFault ? earliestDecisionMs : runTimeMs(alloc.CreateTime) - PLANNING_MS;
    if (!model.rules.has(alloc.Job.ParentID || job)) return undefined;
    if (!model.node(NodeID).between(sinceMs).includes("eligible"))
      return { rule: CORDON, text: `${describe(alloc)} is placed`, job };
    if (this.#isShutdownKnown(NodeID))
      return { rule: "a machine that shuts down gets no work", text: `${describe(alloc)} is placed`, job };
    if (this.#addsToFullDisk(alloc, before, sinceMs))
      return { rule: "a nearly full node gets no additional work", text: `${describe(alloc)} is placed`, job };
    const previous = before.get("allocations", alloc.PreviousAllocation ?? "");
    const { release } = versionOf(alloc.Job, TaskGroup);
    if (!previous || !model.rules.has(job) || versionOf(previous.Job, TaskGroup).release === release) return undefined;
    const isHeld = model
      .group(job, firstName(TaskGroup))
      .between(sinceMs)
      .every((one) => one?.rollout === "paused" && one.version.release === release && one.established);
    const text = `${describe(alloc)} is placed with release ${release}, although its deployment is paused`;
    return isHeld ? { rule: "only the approved version runs", text, job } : undefined;
  }

  /** Such a node takes back as many copies as it has run, and the jobs that write to one of its host volumes. */
  #addsToFullDisk({ NodeID, JobID, TaskGroup }: Allocation, before: ReadView, sinceMs: number): boolean {
    if (!isDiskLow(before.get("nodes", NodeID)) || (this.#lowSinceMs.get(NodeID) ?? Infinity) > sinceMs) return false;
    if (this.model.rules.get(JobID)?.volume === "host") return false;
    const onNode = (view: ReadView): Allocation[] =>
      view
        .byIndex("allocations", "byNode", NodeID)
        .filter((one) => one.JobID === JobID && isSameName(one.TaskGroup, TaskGroup));
    const countNames = (allocs: readonly Allocation[]): number =>
      new Set(allocs.map(({ Name }) => firstName(Name))).size;
    return countNames(onNode(this.#state.view).filter(isLive)) > countNames(onNode(before));
  }

  #wrongVictim(before: Allocation, after: Allocation): Problem | undefined {
    if (after.DesiredStatus !== "evict" || before.DesiredStatus === "evict") return undefined;
    const winner = this.#state.view.get("allocations", after.PreemptedByAllocation ?? "");
    if (winner && winner.Job.Priority >= after.Job.Priority + PREEMPTION_MARGIN) return undefined;
    return { rule: "only a higher priority preempts", text: `${describe(after)} is preempted`, job: after.JobID };
  }
}
