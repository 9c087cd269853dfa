import type { Random } from "@steppe/shared";
import { jobKey, versionKey } from "@steppe/state";
import {
  type Allocation,
  type Deployment,
  deploymentActive,
  type Job,
  jobSpecEqual,
  type RebalancePlan,
} from "@steppe/structs";

import { FAST_COLLECTOR, IMAGE_KEPT_MS } from "../cluster/server-context.js";
import { CPU_MHZ, isSameName, MEMORY_MB } from "../model/job-file.js";
import type { Intent } from "../model/model.js";
import { type Application, BAD_VALUE } from "../nodes/application.js";
import { describe, isLive } from "../promises/committed-state.js";
import { chance, oneOf, pick, seconds } from "./choices.js";
import {
  jobPath,
  MALFORMED_CONFIG,
  onDeployment,
  promote,
  putVariable,
  runJob,
  submission,
  valueOf,
} from "./commands.js";
import { pushImage } from "./images.js";
import type { Release, SimulatedJob } from "./jobs.js";
import type { Command, Scenario, Step } from "./scenario.js";

interface JobStepContext {
  readonly scenario: Scenario;
  readonly job: SimulatedJob;
  readonly random: Random;
  readonly number: number;
  readonly stored: Job | undefined;
  readonly live: readonly Allocation[];
  readonly deployment: Deployment | undefined;
  readonly send: (
    text: string,
    path: string,
    body?: unknown,
    more?: Pick<Command, "method" | "intent">,
  ) => Promise<unknown>;
}

const BUGS = [undefined, undefined, undefined, "crash", "unhealthy"] as const;

const isService = ({ type }: SimulatedJob): boolean => type === "service";
const isLongRunning = ({ type }: SimulatedJob): boolean => !type.endsWith("batch");
const hasTemplate = (job: SimulatedJob): boolean => job.hasTemplate === true;

type JobAction = (context: JobStepContext) => Promise<unknown> | undefined;

/** A step on a random job that `fits`. */
const onJob =
  (fits: (job: SimulatedJob) => boolean, act: JobAction): Step =>
  (scenario, random, number) => {
    const job = scenario.pickJob(random, fits);
    return job && act(contextOf(scenario, job, random, number));
  };

function contextOf(scenario: Scenario, job: SimulatedJob, random: Random, number: number): JobStepContext {
  const { view } = scenario;
  const key = jobKey(job.namespace, job.id);
  return {
    scenario,
    job,
    random,
    number,
    stored: view.get("jobs", key),
    live: view
      .byIndex("allocations", "byJob", key)
      .filter(isLive)
      .sort((a, b) => a.Name.localeCompare(b.Name, "en")),
    deployment: view.byIndex("deployments", "byJob", key).find(deploymentActive),
    send: (text, path, body, more) => scenario.send({ text, path, body, ...more, job: job.id }),
  };
}

const deploymentCommand =
  (verb: string, route: string, more: (context: JobStepContext) => object = () => ({})): JobAction =>
  (context) => {
    const { scenario, deployment, job, send } = context;
    if (!deployment) return undefined;
    const intent =
      verb === "pause" || verb === "resume"
        ? onDeployment(scenario, verb, deployment)
        : ({ kind: "note", incident: "verdictByHand", subject: job.id } as const);
    const body = { DeploymentID: deployment.ID, ...more(context) };
    return send(`deployment ${verb} (${job.id})`, `/v1/deployment/${route}/${deployment.ID}`, body, { intent });
  };

const failDeployment = deploymentCommand("fail", "fail");
const pauseDeployment = deploymentCommand("pause", "pause", () => ({ Pause: true }));

const anyJob = (): boolean => true;

function servingReleases({ parts: { nodes, state, hasOlderServers }, view }: Scenario, job: SimulatedJob): string[] {
  if (hasOlderServers || state.hasRecentServerFault) return [];
  const isWanted = ({ allocationId }: Application): boolean =>
    view.get("allocations", allocationId)?.DesiredStatus === "run";
  return nodes.running
    .filter((one) => one.jobID === job.id && one.isServing && isWanted(one))
    .map(({ release }) => release);
}

const stop = ({ scenario, job, send }: JobStepContext): Promise<unknown> =>
  send(`job stop ${job.id}`, jobPath(job), undefined, {
    method: "DELETE",
    intent: { kind: "stop", job: job.id, serving: servingReleases(scenario, job) },
  });

async function deploy({ scenario, job, random, number }: JobStepContext): Promise<void> {
  const bug = isLongRunning(job) ? pick(random, BUGS) : job.mayCrash && chance(random, 0.4) ? "crash" : undefined;
  const name = `r${number}`;
  const migration = { name, bug: chance(random, 0.3) ? ("crash" as const) : undefined };
  if (job.needs && !(await scenario.send(runJob(scenario, job.needs, migration)))) return;
  await scenario.send(runJob(scenario, job, { name, bug }));
}

async function rebalance({ scenario, job, live, random, send }: JobStepContext): Promise<void> {
  const target = pick(random, scenario.parts.nodes.machines);
  const path = `/v1/jobs/rebalance?job=${job.id}&namespace=${job.namespace}`;
  const planned = await scenario.request<RebalancePlan>({ method: "GET", path }).catch(() => undefined);
  // The nodes are rarely uneven, so the operator also chooses moves by hand.
  const chosen = live.flatMap(({ ID, NodeID }) =>
    target && NodeID !== target.settings.id ? { AllocID: ID, NodeID: target.settings.id, NodeName: target.name } : [],
  );
  const Moves = planned?.Moves.length ? planned.Moves : chosen;
  const targets = Moves.map(({ NodeName }) => NodeName).join(", ");
  if (Moves.length === 0) return;
  scenario.parts.model.note("rebalance", job.id);
  await send(`job rebalance ${job.id} (to ${targets})`, path, { Moves });
}

/** Resolves with false if the faults end first. */
async function awaitDeployment({ scenario, job, random, number }: JobStepContext): Promise<boolean> {
  const pollMs = 200 + random.next() * 2000;
  while (!scenario.haveFaultsEnded && contextOf(scenario, job, random, number).deployment) await scenario.sleep(pollMs);
  return !scenario.haveFaultsEnded;
}

async function scale({ scenario, job, random, send }: JobStepContext): Promise<void> {
  const upTo = (most: number): number => 1 + Math.floor(random.next() * most);
  const count = oneOf(
    random,
    0,
    job.countMax,
    job.countMin === undefined ? job.countMax : job.countMax + 1,
    upTo(job.countMax),
    upTo(job.count - 1),
    upTo(job.count - 1),
  );
  const group = pick(random, scenario.parts.model.rules.get(job.id)?.groups ?? []) ?? "";
  const groups = scenario.view.get("jobs", jobKey(job.namespace, job.id))?.TaskGroups;
  const Group = groups?.find(({ Name }) => isSameName(Name, group))?.Name ?? group;
  const body = { Count: count, Target: { Group } };
  // A count outside the limits must change nothing.
  const isAllowed = count >= (job.countMin ?? 0) && count <= job.countMax;
  const intent: Intent = { kind: "scale", job: job.id, group, count, serving: servingReleases(scenario, job) };
  await send(`job scale ${job.id} ${Group} ${count}`, jobPath(job, "/scale"), body, isAllowed ? { intent } : {});
}

/** What teams do with their jobs. */
export const JOB_STEPS: Readonly<Record<string, Step>> = {
  deploy: onJob(anyJob, deploy),
  updateInPlace: onJob(isLongRunning, ({ scenario, job, number }) =>
    scenario.send(runJob(scenario, job, { name: "r0", ...scenario.releases.get(job.id), tag: `t${number}` })),
  ),
  reconfigure: onJob(isLongRunning, ({ scenario, job, random, number }) => {
    const change = oneOf<Partial<Release>>(
      random,
      { argument: `a${number}` },
      { cpuMHz: CPU_MHZ + number },
      // Too little less for a node or a quota to have room for a further copy.
      { memoryMB: MEMORY_MB - 1 - (number % 9) },
      job.hasTemplate ? { comment: `c${number}` } : { argument: `a${number}` },
    );
    return scenario.send(runJob(scenario, job, { name: "r0", ...scenario.releases.get(job.id), ...change }));
  }),
  /** A release that a second one follows before the first has reached its copies. */
  deployTwice: onJob(isLongRunning, async ({ scenario, job, random, number }) => {
    await scenario.send(runJob(scenario, job, { name: `r${number}`, bug: pick(random, BUGS) }));
    await scenario.sleep(random.next() * 3000);
    if (!scenario.haveFaultsEnded)
      await scenario.send(runJob(scenario, job, { name: `r${number}b`, bug: pick(random, BUGS) }));
  }),
  /** A release that its team rejects or pauses after a look at it. Every third has a lower count. */
  deployAndHalt: onJob(isLongRunning, async ({ scenario, job, random, number }) => {
    const fewer = number % 3 === 0 && job.count > 1 && { count: job.count - 1 };
    await scenario.send(runJob(scenario, job, { name: `r${number}`, bug: pick(random, BUGS), ...fewer }));
    await scenario.sleep(random.next() * 2000);
    const halt = chance(random, 0.65) ? failDeployment : pauseDeployment;
    if (!scenario.haveFaultsEnded) await halt(contextOf(scenario, job, random, number));
  }),
  scale: onJob(isService, async (context) => {
    // The servers refuse a new count during a deployment, so most teams wait for its end.
    if (chance(context.random, 0.2) || (await awaitDeployment(context))) await scale(context);
  }),
  /** A command for a job of which the servers know that a copy is down. Independent steps rarely meet in that time. */
  actWhileDown: onJob(isService, async (context) => {
    const { scenario, job, random, number } = context;
    const { nodes } = scenario.parts;
    if (!(await awaitDeployment(context))) return;
    const copy = pick(
      random,
      nodes.running.filter(({ jobID }) => jobID === job.id),
    );
    if (!copy) return;
    nodes.machineOf(copy.nodeID)?.sicken(copy, (5 + seconds(random, 8)) * 1000);
    await scenario.sleep(3000 + random.next() * 2000);
    const act = oneOf<JobAction>(random, scale, scale, deploy, rebalance);
    if (!scenario.haveFaultsEnded) await act(contextOf(scenario, job, random, number));
  }),
  stop: onJob(anyJob, stop),
  stopAndStart: onJob(anyJob, async (context) => {
    const { scenario, job, random, send } = context;
    await stop(context);
    await scenario.sleep(random.next() * 3000);
    if (scenario.haveFaultsEnded) return;
    const readMs = scenario.parts.world.nowMs;
    const file = await scenario.request<Job>({ method: "GET", path: jobPath(job) }).catch(() => undefined);
    if (!file?.Stop || scenario.haveFaultsEnded) return;
    await send(
      `job start ${job.id}`,
      jobPath(job),
      { Job: { ...file, Stop: false } },
      { intent: { kind: "start", job: job.id, file, readMs } },
    );
  }),
  purge: onJob(anyJob, ({ job, send }) =>
    send(`job stop -purge ${job.id}`, jobPath(job, "", "&purge=true"), undefined, {
      method: "DELETE",
      intent: { kind: "purge", job: job.id },
    }),
  ),
  revert: onJob(isLongRunning, ({ scenario, job, stored, random, send }) => {
    const JobVersion = Math.max(0, (stored?.Version ?? 0) - seconds(random, 2));
    const file = scenario.view.get("jobVersions", versionKey(job.namespace, job.id, JobVersion));
    const previous = scenario.view.get("jobVersions", versionKey(job.namespace, job.id, JobVersion - 1));
    // Only a plain stop is certain to stop the job again, and the model has no history to tell the other cases.
    if (!file || (file.Stop && (previous?.Stop !== false || scenario.parts.hasOlderServers))) return undefined;
    // A revert to a stop is marked as stopped too.
    if (file.Stop && previous && !file.StatusDescription && !jobSpecEqual({ ...previous, Stop: true }, file))
      return undefined;
    const intent: Intent = file.Stop ? { kind: "revertToStop", job: job.id, file } : submission(scenario, file);
    return send(
      `job revert ${job.id} ${JobVersion}`,
      jobPath(job, "/revert"),
      { JobID: job.id, JobVersion },
      { intent },
    );
  }),
  markVersion: onJob(isService, async ({ scenario, job, stored: file, send }) => {
    if (!file) return;
    const { Version } = file;
    const body = { JobID: job.id, JobVersion: Version, Stable: true };
    await send(`job tag apply -name keep ${job.id}`, jobPath(job, "/versions/keep/tag"), { Version });
    await send(`mark version ${Version} of ${job.id} as stable`, jobPath(job, "/stable"), body, {
      intent: { kind: "markStable", job: job.id, file },
    });
    // After a purge in the meantime, the number belongs to another file.
    const marked = scenario.view.get("jobs", jobKey(job.namespace, job.id));
    if (marked?.Version === Version)
      scenario.parts.model.begin({ kind: "markStable", job: job.id, file: marked })("acknowledged");
  }),
  evaluate: onJob(isLongRunning, ({ job, send }) =>
    send(`job eval -force-reschedule ${job.id}`, jobPath(job, "/evaluate"), { EvalOptions: { ForceReschedule: true } }),
  ),
  promote: onJob(
    isLongRunning,
    ({ scenario, deployment }) => deployment && scenario.send(promote(scenario, deployment)),
  ),
  failDeployment: onJob(isLongRunning, failDeployment),
  pauseDeployment: onJob(isLongRunning, pauseDeployment),
  resumeDeployment: onJob(
    isLongRunning,
    deploymentCommand("resume", "pause", () => ({ Pause: false })),
  ),
  judgeByHand: onJob(
    isLongRunning,
    deploymentCommand("set-health unhealthy", "allocation-health", ({ live, deployment }) => ({
      UnhealthyAllocationIDs: live.filter(({ DeploymentID }) => DeploymentID === deployment?.ID).map(({ ID }) => ID),
    })),
  ),
  stopAllocation: onJob(isService, ({ scenario, live, random, send }) => {
    const alloc = pick(random, live);
    if (!alloc) return undefined;
    scenario.parts.promises.disruptions.stoppedByHand.add(alloc.ID);
    return send(`alloc stop ${describe(alloc)}`, `/v1/allocation/${alloc.ID}/stop`);
  }),
  rebalance: onJob(isService, rebalance),
  cancelRebalance: onJob(isService, ({ job, send }) =>
    send(`job rebalance -cancel ${job.id}`, `/v1/jobs/rebalance?job=${job.id}&namespace=${job.namespace}`, undefined, {
      method: "DELETE",
    }),
  ),
  dispatch: onJob(
    ({ launches }) => launches === "dispatch",
    async ({ job, random, send }) => {
      for (let left = seconds(random, 6); left > 0; left--) {
        const bug = chance(random, 0.2) ? "crash" : "none";
        const token = oneOf(random, "", "", "", "", "once");
        const text = `job dispatch -meta bug=${bug}${token && ` -idempotency-token ${token}`} ${job.id}`;
        await send(text, jobPath(job, "/dispatch", token && `&idempotency_token=${token}`), { Meta: { bug } });
      }
    },
  ),
  cancelQueue: onJob(
    ({ launches }) => launches === "dispatch",
    ({ job, send }) =>
      send(`job stop -queued ${job.id}`, jobPath(job, "/queue/cancel"), undefined, {
        intent: { kind: "cancelQueue", job: job.id },
      }),
  ),
  forceLaunch: onJob(
    ({ launches }) => launches === "periodic",
    async ({ scenario, job, send }) => {
      scenario.parts.promises.children.hasForcedLaunch = true;
      await send(`job periodic force ${job.id}`, jobPath(job, "/periodic/force"));
    },
  ),
  changeVariable: onJob(hasTemplate, ({ scenario, job, number }) =>
    scenario.send(putVariable(job, valueOf(`v${number}`))),
  ),
  putBadValue: onJob(hasTemplate, ({ scenario, job, random }) =>
    scenario.send(putVariable(job, chance(random, 0.7) ? valueOf(BAD_VALUE) : MALFORMED_CONFIG)),
  ),
  deleteVariable: onJob(hasTemplate, ({ job, send }) =>
    send(`var purge nomad/jobs/${job.id}`, `/v1/var/nomad/jobs/${job.id}`, undefined, {
      method: "DELETE",
      intent: { kind: "putVariable", job: job.id, isGood: false },
    }),
  ),
  deleteRegistration: onJob(isLongRunning, ({ scenario, job, live, random, send }) => {
    const alloc = pick(random, live);
    const [row] = scenario.view.byIndex("serviceRegistrations", "byAlloc", alloc?.ID ?? "");
    if (!alloc || !row) return undefined;
    if (chance(random, 0.7)) {
      const body = { Node: alloc.NodeName, ServiceID: row.ID };
      return send(`deregister ${describe(alloc)} from the catalog`, "/consul/v1/catalog/deregister", body);
    }
    scenario.deregistered.add(alloc.ID);
    const path = `/v1/service/${job.id}/${row.ID}?namespace=${job.namespace}`;
    return send(`service delete ${describe(alloc)}`, path, undefined, { method: "DELETE" });
  }),
};

/** A release that names its image about when the collector deletes that. The servers may then refuse the job. */
export const deployLate: Step = onJob(anyJob, async ({ scenario, job, random, number }) => {
  const release = { name: `r${number}` };
  if (!(await scenario.send(pushImage(job, release)))) return;
  await scenario.sleep(IMAGE_KEPT_MS + random.next() * FAST_COLLECTOR.intervalMs);
  if (!scenario.haveFaultsEnded) await scenario.send({ ...runJob(scenario, job, release), preparation: undefined });
});
