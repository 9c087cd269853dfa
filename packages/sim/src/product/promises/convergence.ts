import { jobEvaluation } from "@steppe/leader";
import { schedule } from "@steppe/scheduler";
import { runToCompletion, seededRandom } from "@steppe/shared";
import { approvedCount, jobKey, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import { type Allocation, deploymentActive, INGRESS_JOB, type Job, needsEvaluation, nodeReady } from "@steppe/structs";

import { EPOCH_MS } from "../../process.js";
import type { SimulatedAuthority } from "../cluster/authority.js";
import { isAllUpgraded } from "../cluster/servers.js";
import { firstName, versionOf } from "../model/job-file.js";
import type { Problem } from "../model/observations.js";
import type { Application } from "../nodes/application.js";
import type { Nodes } from "../nodes/nodes.js";
import { wrongNames } from "./cluster-network.js";
import { groupOf } from "./entry.js";
import { garbage } from "./collection.js";
import { type CommittedState, describe, isLive } from "./committed-state.js";
import { wrongDomains } from "./https.js";
import { unrepeatedWork } from "./retries.js";
import { unrememberedRuns } from "./runs.js";

export interface Cluster {
  readonly state: CommittedState;
  readonly nodes: Nodes;
  readonly authority: SimulatedAuthority;
  readonly hasFastCollector: boolean;
  /** The allocations whose registration an operator has deleted. As with Nomad, it does not return by itself. */
  readonly deregistered: ReadonlySet<string>;
}

/** What must end by itself once the faults have ended, whatever the operators have left behind. */
export function* unsettled(cluster: Cluster): Generator<Problem> {
  yield* wrongAllocations(cluster);
  yield* wrongSummaries(cluster);
  yield* wrongServices(cluster);
  yield* wrongNames(cluster.state.view, cluster.nodes);
  yield* wrongDomains(cluster.state.view, cluster.nodes, cluster.authority, EPOCH_MS + cluster.state.nowMs);
  yield* wrongVolumes(cluster);
  yield* unfinishedWork(cluster);
  yield* unrepeatedWork(cluster.state.view);
  yield* unrememberedRuns(cluster.state.view);
  yield* wrongNodes(cluster);
  if (cluster.hasFastCollector) yield* garbage(cluster.state);
}

/** The ingress's `lost_after` outlasts the run. Until then its node is not down, and keeps the proxy's registration. */
function isAwaitedProxy(view: ReadView, allocID: string): boolean {
  const alloc = view.get("allocations", allocID);
  if (alloc?.JobID !== INGRESS_JOB.ID || alloc.ClientStatus !== "unknown") return false;
  return view.get("nodes", alloc.NodeID)?.Status === "disconnected";
}

/** Such a copy stays in the catalog until a replacement has started, by docs/operating/nodes.md. */
function isLostWithVolume(view: ReadView, nodes: Nodes, allocID: string): boolean {
  const alloc = view.get("allocations", allocID);
  if (alloc?.ClientStatus !== "lost" || !groupOf(alloc)?.Volumes) return false;
  return nodes.machineOf(alloc.NodeID) === undefined && nodes.startsOf(alloc.NextAllocation ?? "").length === 0;
}

function* wrongNodes({ state: { view }, nodes }: Cluster): Generator<Problem> {
  for (const { ID, Name, Status } of view.scan("nodes")) {
    const isAwaited = view.byIndex("allocations", "byNode", ID).some((alloc) => isAwaitedProxy(view, alloc.ID));
    if (!nodes.machineOf(ID) && Status !== "down" && !isAwaited)
      yield { rule: "a dead node is given up", text: `the former ${Name} is ${Status}` };
  }
  for (const { name } of nodes.machines) {
    const check = view.byIndex("catalogChecks", "byNode", name).find(({ CheckID }) => CheckID === "serfHealth");
    if (check?.Status !== "passing") yield { rule: "the catalog is what serves", text: `${name} is not alive in it` };
  }
  if (!isAllUpgraded(view)) yield { rule: "an upgrade ends", text: "the servers' versions are not recorded" };
}

function* wrongSummaries({ state: { view } }: Cluster): Generator<Problem> {
  const rule = "the servers know what runs";
  for (const { Namespace, ID: job, TaskGroups, Status, CreateIndex } of view.scan("jobs")) {
    const key = jobKey(Namespace, job);
    const running = view
      .byIndex("allocations", "byJob", key)
      .filter(({ ClientStatus, Job }) => ClientStatus === "running" && Job.CreateIndex === CreateIndex);
    if (running.length > 0 && Status !== "running") yield { rule, text: `${job} runs, but is ${Status}`, job };
    for (const { Name } of TaskGroups) {
      const shown = view.get("jobSummaries", key)?.Summary?.[Name]?.Running ?? 0;
      if (shown !== running.filter(({ TaskGroup }) => TaskGroup === Name).length)
        yield { rule, text: `the summary of ${job}.${Name} counts ${shown} as running`, job };
    }
  }
}

function* wrongAllocations({ state: { view }, nodes }: Cluster): Generator<Problem> {
  const rule = "the servers know what runs";
  for (const { name, settings } of nodes.machines)
    if (view.get("nodes", settings.id)?.Status !== "ready") yield { rule, text: `node ${name} is not ready` };
  for (const { allocationId, name, nodeName, jobID: job } of nodes.running) {
    const alloc = view.get("allocations", allocationId);
    const status = alloc ? `${alloc.ClientStatus}, and want it to ${alloc.DesiredStatus}` : "unknown";
    if (alloc?.ClientStatus !== "running" || alloc.DesiredStatus !== "run")
      yield { rule, text: `${name} runs on ${nodeName}, but the servers have it as ${status}`, job };
  }
  const processes = nodes.machines.flatMap((machine) => machine.processes);
  const running = new Set(processes.map(({ allocationId }) => allocationId));
  for (const { allocationId, name, task, jobID: job } of processes)
    if (view.get("allocations", allocationId)?.DesiredStatus !== "run")
      yield { rule, text: `task ${task} of ${name} still runs`, job };
  for (const alloc of view.scan("allocations")) {
    const { ID, ClientStatus, JobID: job } = alloc;
    if (ClientStatus === "running" && !running.has(ID))
      yield { rule, text: `the servers have ${describe(alloc)} as running, but it has no process`, job };
    if (ClientStatus === "pending" && alloc.DesiredStatus !== "run")
      yield { rule, text: `${describe(alloc)} was stopped, but is still pending`, job };
  }
}

function* wrongServices({ state: { view }, nodes, deregistered }: Cluster): Generator<Problem> {
  const rule = "the catalog is what serves";
  const services = nodes.running.filter(({ env }) => env["SERVICE"] !== undefined);
  const registrations = [...view.scan("serviceRegistrations")];
  const catalog = [...view.scan("catalogServices")].filter(({ ServiceID }) => ServiceID.startsWith("_nomad-task-"));
  const isReserved = view.get("namespaces", "spare")?.Capabilities?.ServiceNames !== undefined;
  for (const { allocationId, name, nodeName, isServing, jobID: job } of services) {
    const isRegistered = registrations.some(({ AllocID }) => AllocID === allocationId);
    if (!isRegistered && deregistered.has(allocationId)) continue;
    const instance = catalog.find(({ ServiceID }) => ServiceID.includes(allocationId));
    const checks = view
      .byIndex("catalogChecks", "byNode", nodeName)
      .filter((one) => one.ServiceID === instance?.ServiceID);
    if (isReserved && isRegistered) {
      if (instance) yield { rule, text: `${name} is in the catalog under another namespace's name`, job };
    } else if (!instance || !isRegistered)
      yield { rule, text: `${name} runs on ${nodeName}, but is not in the catalog`, job };
    else if (checks[0]?.Status !== (isServing ? "passing" : "critical"))
      yield { rule, text: `${name} ${isServing ? "serves" : "is broken"}, but its check is ${checks[0]?.Status}`, job };
  }
  for (const { AllocID, Tags } of registrations) {
    const alloc = view.get("allocations", AllocID);
    if (alloc && Tags?.[0] !== versionOf(alloc.Job, alloc.TaskGroup).tag)
      yield { rule, text: `${describe(alloc)} is registered with an outdated tag`, job: alloc.JobID };
  }
  const isRunning = (id: string): boolean => services.some(({ allocationId }) => id.includes(allocationId));
  const current = registrations.filter(({ AllocID }) => !isAwaitedProxy(view, AllocID));
  const kept = registrations.filter(({ AllocID }) => isLostWithVolume(view, nodes, AllocID)).map(({ ID }) => ID);
  for (const id of [...current.map(({ ID }) => ID), ...catalog.map(({ ServiceID }) => ServiceID)])
    if (!isRunning(id) && !kept.includes(id)) yield { rule, text: `${id} is registered, but does not run` };
}

function* wrongVolumes({ state: { view }, nodes }: Cluster): Generator<Problem> {
  const [rule, job] = ["volumes are released", "db"];
  const claims = [...view.scan("csiClaims")];
  for (const attachment of nodes.storage.attachments)
    if (!claims.some(({ ExternalID, ExternalNodeID }) => attachment === `${ExternalID} on ${ExternalNodeID}`))
      yield { rule, text: `the disk ${attachment} is attached without a claim`, job };
  for (const { AllocID, AllocName, NodeID, Step } of claims) {
    const alloc = view.get("allocations", AllocID);
    // Only an operator knows that the node of an erased disk will not return.
    if (nodes.machineOf(NodeID) && !(alloc && isLive(alloc)))
      yield { rule, text: `the claim of ${AllocName} is ${Step}, although it has ended`, job };
  }
}

function* unfinishedWork({ state, nodes }: Cluster): Generator<Problem> {
  const rule = "what can go on, goes on";
  const { view } = state;
  const nowMs = EPOCH_MS + state.nowMs;
  for (const { Status, WaitUntil, JobID: job } of view.scan("evaluations"))
    if (Status === "pending" && !(Date.parse(WaitUntil ?? "") > nowMs))
      yield { rule, text: `an evaluation of ${job} is pending`, job };
  if (view.count("restoreParts") > 0) yield { rule, text: "the parts of a restore are still stored" };
  for (const { ID, Name, DrainStrategy } of view.scan("nodes"))
    if (DrainStrategy && !view.byIndex("allocations", "byNode", ID).some(isLive))
      yield { rule, text: `node ${Name} is empty, but still drains` };
  for (const job of view.scan("jobs")) {
    const text = nextStepOf(view, job, nodes.running, nowMs);
    if (text !== undefined) yield { rule, text, job: job.ID };
  }
}

/** What the servers could do for the job now, and have not done. */
function nextStepOf(view: ReadView, job: Job, running: readonly Application[], nowMs: number): string | undefined {
  const key = jobKey(job.Namespace, job.ID);
  const allocs = view.byIndex("allocations", "byJob", key);
  const live = allocs.filter(isLive);
  const applicationOf = ({ ID }: Allocation) => running.find(({ allocationId }) => allocationId === ID);
  const deployment = view.byIndex("deployments", "byJob", key).find(deploymentActive);
  const progress = Object.values(deployment?.TaskGroups ?? {});
  const awaitsPromotion = progress.some((group) => group.DesiredCanaries > 0 && !group.Promoted && !group.AutoPromote);
  const lacksRoom = view.byIndex("evaluations", "byJob", key).some(({ Status }) => Status === "blocked");
  if (
    deployment?.Status === "running" &&
    progress.some(({ PlacedAllocs }) => PlacedAllocs) &&
    !awaitsPromotion &&
    !lacksRoom
  )
    return `the deployment of version ${deployment.JobVersion} of ${job.ID} neither succeeds nor fails`;
  const copies = new Set(live.filter((alloc) => !alloc.DeploymentStatus?.Canary).map(({ Name }) => firstName(Name)))
    .size;
  const hasAll =
    job.Type === "system"
      ? !hasLostSystemCopy(view, job, allocs)
      : copies >=
        job.TaskGroups.reduce((sum, { Name, Count }) => sum + Math.max(Count, approvedCount(view, job, Name) ?? 0), 0);
  const isWhole = hasAll && live.every((alloc) => applicationOf(alloc)?.isServing);
  for (const alloc of isWhole && !job.Type.endsWith("batch") ? live : []) {
    const { Migrate, MoveTo, StartFirst } = alloc.DesiredTransition ?? {};
    const isDraining = Boolean(view.get("nodes", alloc.NodeID)?.DrainStrategy);
    if (
      alloc.TaskStates?.["app"]?.RollingRestart?.Status === "waiting" &&
      !live.some((one) => one.DesiredTransition?.Migrate)
    )
      return `${describe(alloc)} waits for its restart, although all copies serve`;
    if ((Migrate || MoveTo) && !(StartFirst && isDraining)) return `${describe(alloc)} stays marked for a move`;
    if (isDraining && job.Type === "service" && !live.some((one) => one.DesiredTransition?.Migrate))
      return `${describe(alloc)} does not leave its draining node, although all copies serve`;
  }
  // A system job replaces a failed allocation at its next evaluation, and not before.
  // A sysbatch job does not start on a node that joins later.
  if (
    !needsEvaluation(job) ||
    job.Type === "sysbatch" ||
    (job.Type === "system" && allocs.some(({ ClientStatus }) => ClientStatus === "failed"))
  )
    return undefined;
  return plannedStep(view, job, nowMs);
}

/** Whether the job's present version has failed on an open node, which now has no copy. */
function hasLostSystemCopy(view: ReadView, job: Job, allocs: readonly Allocation[]): boolean {
  return [...view.scan("nodes")].filter(nodeReady).some(({ ID }) => {
    const onNode = allocs.filter(({ NodeID }) => NodeID === ID);
    const hasFailed = onNode.some((one) => one.ClientStatus === "failed" && one.Job.Version === job.Version);
    return hasFailed && !onNode.some(isLive);
  });
}

/** Runs the scheduler without applying its plan. */
function plannedStep(view: ReadView, job: Job, nowMs: number): string | undefined {
  const random = seededRandom(1);
  const evaluation = jobEvaluation({ clock: { nowMs: () => nowMs }, random }, job, "node-update");
  const steps = schedule(view, evaluation, {
    nowMs,
    random,
    config: view.get("schedulerConfig", SCHEDULER_CONFIG_KEY),
  });
  const { plan } = runToCompletion(steps);
  const [placed] = [...(plan?.placed.values() ?? [])].flat();
  if (placed) return `an evaluation of ${job.ID} would place or update ${placed.Name}, but there is none`;
  const stops = [...(plan?.changed.values() ?? [])].flat().some(({ DesiredStatus }) => DesiredStatus !== undefined);
  return stops || plan?.deploymentUpdates.length ? `an evaluation of ${job.ID} would stop something` : undefined;
}
