// Compares the list of `steppe cluster health` with what the model wants and what the machines run.
import type { Allocation } from "@steppe/structs";

import type { SimulatedAuthority } from "../cluster/authority.js";
import type { Servers } from "../cluster/servers.js";
import type { Model } from "../model/model.js";
import type { Problem } from "../model/observations.js";
import { type Application, MAIN_TASK } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import { AMPLE_MEMORY_MB } from "../nodes/node-row.js";
import type { Nodes } from "../nodes/nodes.js";
import { runTimeMs } from "./entry.js";

const RULE = "the list of problems is true";
/** From docs/operating/monitoring.md. */
const REVERT_LISTED_MS = 10 * 60_000;

interface Cluster {
  readonly servers: Servers;
  readonly nodes: Nodes;
  readonly model: Model;
  readonly hasFastCollector: boolean;
  readonly authority: SimulatedAuthority;
}

/** Undefined where the manual allows both. */
type Verdict = "well" | "unwell" | undefined;

async function listed({ servers }: Cluster) {
  return (await servers.programOf(servers.leader)?.parts?.context.problems?.ownList()) ?? [];
}

/** A settled cluster whose machines all run must list the jobs that are unwell, and nothing else. */
export async function wrongProblemList(cluster: Cluster): Promise<Problem | undefined> {
  const problems = await listed(cluster);
  for (const { ID, Kind, Subject, Summary } of problems) {
    if (ID.endsWith(`/${Subject}/spread`) && sharesOneMachine(cluster, Subject)) continue;
    if (ID.endsWith(`/${Subject}/revert`) ? !mayBeReverted(cluster, Subject) : isWell(cluster, Kind, Subject))
      return { rule: RULE, text: `the list says: ${Summary}`, job: Subject };
  }
  for (const job of cluster.model.rules.keys()) {
    // A job has one entry, so a worse problem can stand in for its revert.
    if (problems.some(({ Subject }) => Subject === job)) continue;
    if (verdictOn(cluster, job) === "unwell")
      return { rule: RULE, text: `${job} lacks copies or a good release, but is not listed`, job };
    if (mustListRevert(cluster, job)) return { rule: RULE, text: `${job} was reverted, but is not listed`, job };
  }
  return undefined;
}

/** For a machine that has been cut off for longer than the servers wait. */
export async function unlistedMachine(cluster: Cluster, { name, settings }: Machine): Promise<Problem | undefined> {
  const isListed = (await listed(cluster)).some(({ ID }) => ID === `node/${name}`);
  // Without a leader there is no list, and the collector deletes a node that has been down for long.
  const isKnown = cluster.servers.leader?.state?.get("nodes", settings.id) !== undefined;
  return isListed || !isKnown ? undefined : { rule: RULE, text: `${name} is cut off, but not listed` };
}

function isWell(cluster: Cluster, kind: string, subject: string): boolean {
  if (kind === "job") return verdictOn(cluster, subject) === "well";
  if (kind === "loop" && subject === "csi-claims") return !awaitsForcedDetach(cluster);
  if (kind === "disk") return !hasLostItsMachine(cluster, subject.split("/")[1]);
  if (kind !== "domain") return true;
  // The proxies may lack room or a node for the same reason as a job.
  const allAreWell = [...cluster.model.rules.keys()].every((job) => verdictOn(cluster, job) === "well");
  return allAreWell && !cluster.authority.misdirected.has(subject);
}

/** Whether one machine runs all copies of a group that has several. */
function sharesOneMachine({ nodes }: Cluster, job: string): boolean {
  const copies = nodes.machines.flatMap((machine) =>
    machine.applications
      .filter(({ jobID, task, isRunning }) => jobID === job && task === MAIN_TASK && isRunning)
      .map(({ group }) => ({ group, machine })),
  );
  return [...Map.groupBy(copies, ({ group }) => group).values()].some(
    (own) => own.length > 1 && new Set(own.map(({ machine }) => machine)).size === 1,
  );
}

/** The servers' revert is listed for ten minutes, also if the job is well again. */
const mayBeReverted = ({ model }: Cluster, job: string): boolean =>
  model.rules.get(job)?.autoRevert === true &&
  model
    .group(job)
    .between(0)
    .some((wanted) => wanted?.hasFailed);

/** A revert stays until the next version, unless a user has failed the deployment, or the collector has deleted it. */
function mustListRevert({ model, hasFastCollector }: Cluster, job: string): boolean {
  // No revert is older than the run, and nearly all runs are shorter.
  if (model.nowMs() >= REVERT_LISTED_MS || model.hasHappened("verdictByHand", job, 0)) return false;
  if (hasFastCollector || model.hasHappened("collection", "", 0)) return false;
  const groups = model.rules.get(job)?.groups ?? [];
  return groups.some((name) => model.group(job, name).now.every((wanted) => wanted?.isAutoReverted));
}

/** Whether an allocation's sticky disk was on a machine that has been erased. */
const hasLostItsMachine = ({ servers, nodes }: Cluster, shortID: string | undefined): boolean =>
  [...(servers.leader?.state?.scan("allocations") ?? [])].some(
    ({ ID, NodeID }) => ID.slice(0, 8) === shortID && !nodes.machineOf(NodeID),
  );

/** After a restore, only an operator can confirm that a machine which is gone does not use its volume. */
const awaitsForcedDetach = ({ model, servers, nodes }: Cluster): boolean =>
  model.hasHappened("restore", "", 0) &&
  [...(servers.leader?.state?.scan("csiClaims") ?? [])].some(
    ({ NodeID, Step }) => Step === "detaching" && !nodes.machineOf(NodeID),
  );

function verdictOn({ model, nodes, servers, hasFastCollector }: Cluster, job: string): Verdict {
  const rules = model.rules.get(job);
  if (!rules) return undefined;
  if (model.group(job).now.every((wanted) => wanted?.isStopped !== false)) return "well";
  const starts = nodes.machines.flatMap(({ applications }) => applications).filter(({ jobID }) => jobID === job);
  // Otherwise a run, or a copy that starts before the old one stops, may wait for a place.
  const hasRoom = nodes.machines.every(
    ({ settings }) => settings.memoryMB === AMPLE_MEMORY_MB && model.node(settings.id).now.join() === "eligible",
  );
  // No node repeats a run whose node has lost its disk, or was purged, before it has reported a result.
  const runs = rules.type === "sysbatch" ? [...(servers.leader?.state?.scan("allocations") ?? [])] : [];
  const hasLostItsNode = ({ NodeID, CreateTime }: Allocation): boolean =>
    !nodes.machineOf(NodeID) || model.hasHappened("purgeNode", NodeID, runTimeMs(CreateTime));
  const isResultLost = runs.some((run) => run.JobID === job && run.ClientStatus === "lost" && hasLostItsNode(run));
  if (rules.type.endsWith("batch")) return hasRoom && !isResultLost && hasOnlySucceeded(starts) ? "well" : undefined;
  // For ten minutes, a new copy that waits or has yet to pass its check is no problem.
  const mayWait =
    Boolean(rules.volume ?? rules.dependency) || (rules.hasTemplate && model.variable(job).now.includes(false));
  const running = starts.filter(({ isRunning, task }) => isRunning && task === MAIN_TASK);
  const verdicts = rules.groups.flatMap((name) => {
    const copies = running.filter(({ group }) => group === name);
    const serving = copies.filter(({ isServing }) => isServing).length;
    return model.group(job, name).now.map((wanted): Verdict => {
      if (wanted?.isStopped !== false) return undefined;
      const servesRelease = copies.some(({ release, isServing }) => isServing && release === wanted.version.release);
      if (wanted.rollout === "failed" && !servesRelease && !hasFastCollector) return "unwell";
      if (wanted.rollout !== "successful") return undefined;
      if (rules.type !== "system" && serving < wanted.version.count) return mayWait ? undefined : "unwell";
      // A system job's copy can have failed for its variable, without a start that the machines could show.
      if (rules.type === "system" && rules.hasTemplate && serving < nodes.insiders.length) return undefined;
      // A job stays listed for ten minutes after a crash of its present release.
      const hasCrashed = starts.some((one) => one.hasCrashed && one.release === wanted.version.release);
      return serving === copies.length && !hasCrashed && (hasRoom || !rules.startFirst) ? "well" : undefined;
    });
  });
  return verdicts.every((verdict) => verdict === verdicts[0]) ? verdicts[0] : undefined;
}

const hasOnlySucceeded = (starts: readonly Application[]): boolean =>
  starts.length > 0 && starts.every(({ isRunning, hasFinished }) => isRunning || hasFinished);
