import { inBackground } from "@steppe/shared";
import { jobKey, LOG_VERSION } from "@steppe/state";
import { deploymentActive } from "@steppe/structs";

import type { Problem } from "../model/observations.js";
import type { Application } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import { AMPLE_MEMORY_MB } from "../nodes/node-row.js";
import { isLive } from "../promises/committed-state.js";
import { unsettled } from "../promises/convergence.js";
import { unlistedMachine, wrongProblemList } from "../promises/problem-list.js";
import * as commands from "./commands.js";
import { outlastEngine } from "./engine-faults.js";
import { cutOff, failAllocation, install, setDiskLow } from "./fault-steps.js";
import { DISK, type SimulatedJob } from "./jobs.js";
import { missingPrerequisites } from "./preparation.js";
import type { Scenario } from "./scenario.js";
import type { Script } from "./script.js";

const POLL_MS = 700;
/** Longer than a failed deployment, a lost node and a long queue need together. */
const SETTLE_MS = 120_000;
/** Long enough for the servers to give the node up. */
const OUTAGE_MS = 15_000;
const LAST_RELEASE = "last";

/**
 * The end of every run. First the cluster must converge by itself to what users have asked for, and again once all
 * nodes are eligible and have room. Only then do the teams correct their jobs. A new release, a new value and a drain
 * must each succeed completely.
 */
export async function recover(scenario: Scenario, script: Script): Promise<void> {
  const { story, jobs, nodes } = scenario.parts;
  await endFaults(scenario);
  await waitUntilSettled(scenario);
  story.tell("the operators give the nodes back");
  await openNodes(scenario);
  await waitUntilSettled(scenario);
  story.tell("the teams correct what they have broken");
  inBackground(keepAssisting(scenario));
  await correct(scenario);
  await waitUntilSettled(
    scenario,
    "a job can always be updated",
    (application) => application.release === LAST_RELEASE,
  );
  if (script.hasEngineFaults) {
    await outlastEngine(scenario);
    await waitUntilSettled(scenario, "tasks start again with their engine");
  }
  if (script.hasLastFailure) await failCopy(scenario);
  if (script.hasLastOutage) await cutOffBusiestNode(scenario);
  if (script.hasLastFailure || script.hasLastOutage) await waitUntilSettled(scenario, "a copy that fails is replaced");
  const withTemplates = jobs.filter(({ hasTemplate }) => hasTemplate);
  for (const job of withTemplates) await scenario.insist(commands.putVariable(job, commands.valueOf("newest")));
  // The node of a sticky volume cannot be left.
  const machine = nodes.machines.find(
    ({ running }) => running.length > 0 && !running.some(({ jobID }) => jobID === "cache"),
  );
  if (machine) await scenario.insist(commands.drain(machine, 0));
  await waitUntilSettled(
    scenario,
    "a drain and a new value reach every copy",
    ({ nodeName, value = "newest" }) => nodeName !== machine?.name && value === "newest",
  );
}

async function failCopy(scenario: Scenario): Promise<void> {
  const { nodes, model } = scenario.parts;
  const victim = nodes.running.find(({ jobID }) => model.rules.get(jobID)?.type === "service");
  const machine = nodes.machineOf(victim?.nodeID ?? "");
  if (machine) await failAllocation(scenario, machine, victim, () => false);
}

async function cutOffBusiestNode(scenario: Scenario): Promise<void> {
  const { nodes } = scenario.parts;
  const countJobs = ({ running }: Machine): number => new Set(running.map(({ jobID }) => jobID)).size;
  const machine = nodes.machines.reduce((a, b) => (countJobs(b) > countJobs(a) ? b : a));
  cutOff(scenario, machine, OUTAGE_MS / 1000);
  await scenario.sleep(OUTAGE_MS - POLL_MS);
  const problem = await unlistedMachine(scenario.parts, machine);
  if (problem) scenario.parts.story.broken(problem.rule, problem.text);
  await scenario.sleep(POLL_MS);
}

async function endFaults(scenario: Scenario): Promise<void> {
  const { servers, nodes, story } = scenario.parts;
  const isInFault = ({ shutdownMs, engine, images }: Machine): boolean =>
    shutdownMs !== undefined || !engine.isUp || images.isRegistryAway;
  while (nodes.machines.some(isInFault)) await scenario.sleep(POLL_MS);
  story.tell("the faults end");
  servers.environment.faults.quiet = true;
  servers.environment.network.heal();
  nodes.storage.isAvailable = true;
  for (const machine of nodes.machines) {
    machine.isCutOff = false;
    for (const application of machine.running) application.isSick = false;
    setDiskLow(scenario, machine, false);
    nodes.boot(machine);
  }
  // A paused server still has requests to handle, which must not arrive after the operators' corrections.
  while (servers.all.some(({ process }) => process?.alive && process.paused)) await scenario.sleep(POLL_MS);
  for (const server of servers.all) install(scenario, server, LOG_VERSION);
  do await scenario.sleep(POLL_MS);
  while (scenario.commandsUnderWay > 0);
}

async function openNodes(scenario: Scenario): Promise<void> {
  const { nodes, model } = scenario.parts;
  for (const machine of nodes.machines) {
    if (model.node(machine.settings.id).now.some((wanted) => wanted !== "eligible"))
      await scenario.insist(commands.cancelDrain(machine));
    if ([...model.rules.values()].some(({ needsLicence }) => needsLicence)) commands.setLicence(scenario, machine);
    if (machine.settings.memoryMB === AMPLE_MEMORY_MB) continue;
    machine.settings.memoryMB = AMPLE_MEMORY_MB;
    nodes.agentOn(machine)?.fingerprintAgain();
  }
}

async function correct(scenario: Scenario): Promise<void> {
  const { jobs } = scenario.parts;
  if (scenario.view.get("namespaces", "spare")) await scenario.insist(commands.releaseServiceNames("spare"));
  for (const job of jobs) {
    for (const command of missingPrerequisites(scenario, job)) await scenario.insist(command);
    if (job.hasTemplate) await scenario.insist(commands.putVariable(job, commands.valueOf("good")));
    for (const one of job.needs ? [job.needs, job] : [job])
      await scenario.insist(commands.runJob(scenario, one, { name: LAST_RELEASE }));
  }
}

/** Runs beside the other commands, because a deployment's deadline does not wait while one of them is retried. */
async function keepAssisting(scenario: Scenario): Promise<never> {
  for (;;) {
    await scenario.sleep(POLL_MS);
    assist(scenario);
  }
}

/** Does what only an operator may do: promote, and give up the volumes of nodes that will not return. */
function assist(scenario: Scenario): void {
  const { view, parts } = scenario;
  for (const deployment of view.scan("deployments")) {
    const { TaskGroups, Status } = deployment;
    const isReady = ({ DesiredCanaries, HealthyAllocs, Promoted, AutoPromote }: (typeof TaskGroups)[string]): boolean =>
      DesiredCanaries > 0 && HealthyAllocs >= DesiredCanaries && !Promoted && !AutoPromote;
    if (Status === "running" && Object.values(TaskGroups).some(isReady))
      inBackground(scenario.send(commands.promote(scenario, deployment)));
  }
  for (const { NodeID, ExternalNodeID, Step } of view.scan("csiClaims"))
    if (!parts.nodes.machineOf(NodeID) && ["attached", "detaching"].includes(Step))
      inBackground(scenario.send(commands.detachDisk(DISK, NodeID, ExternalNodeID || NodeID)));
  for (const { ID, NodeID, Released } of view.scan("volumeClaims"))
    if (!parts.nodes.machineOf(NodeID) && !Released) inBackground(scenario.send(commands.deleteVolumeClaim(ID)));
}

/** With a `rule`, every service must also have all its copies, each of them serving and `isRight`. */
async function waitUntilSettled(
  scenario: Scenario,
  rule?: string,
  isRight: (application: Application) => boolean = () => true,
): Promise<void> {
  const { world, story, servers, jobs } = scenario.parts;
  const firstProblem = (): Problem | undefined => {
    for (const job of rule === undefined ? [] : jobs) {
      const text = imperfectionOf(scenario, job, isRight);
      if (text !== undefined) return { rule: rule ?? "", text, job: job.id };
    }
    if (!servers.leader || servers.operator.pending) return { rule: "liveness", text: "the servers do not recover" };
    for (const problem of unsettled({ ...scenario.parts, deregistered: scenario.deregistered })) return problem;
    for (const problem of scenario.parts.promises.requests.differences()) return problem;
    return undefined;
  };
  for (const untilMs = world.nowMs + SETTLE_MS; ;) {
    for (const server of servers.all) server.start();
    if (servers.operator.pending) servers.operator.change();
    await scenario.sleep(POLL_MS);
    const problem = firstProblem() ?? (await wrongProblemList(scenario.parts));
    if (!problem) return;
    if (world.nowMs < untilMs) continue;
    story.broken(problem.rule, `after ${SETTLE_MS / 1000} s, ${problem.text}`, problem.job);
    return;
  }
}

function imperfectionOf(
  { view, parts: { nodes, model } }: Scenario,
  { id, namespace, type, count }: SimulatedJob,
  isRight: (application: Application) => boolean,
): string | undefined {
  const key = jobKey(namespace, id);
  if (type.endsWith("batch")) {
    const waiting = view.byIndex("jobs", "byParent", key).find(({ Status }) => Status === "pending");
    return waiting && `${waiting.ID} has not started`;
  }
  const copies = nodes.running.filter(({ jobID }) => jobID === id);
  const right = copies.filter((application) => application.isServing && isRight(application));
  const eligible = nodes.insiders
    .map(({ settings }) => view.get("nodes", settings.id))
    .filter((node) => node?.Status === "ready" && node.SchedulingEligibility === "eligible");
  const wanted = type === "system" ? eligible.length : count * (model.rules.get(id)?.groups.length ?? 1);
  if (right.length !== wanted || copies.length !== wanted)
    return `${copies.length} copies of ${id} run, and ${right.length} of ${wanted} are as they should be`;
  if (view.byIndex("allocations", "byJob", key).filter(isLive).length !== wanted)
    return `${id} has further allocations`;
  return view.byIndex("deployments", "byJob", key).some(deploymentActive) ? `${id} is still being deployed` : undefined;
}
