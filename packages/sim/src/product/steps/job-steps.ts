import type { Random } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import { type Allocation, type Deployment, deploymentActive, type RebalancePlan } from "@steppe/structs";

import { BAD_VALUE } from "../nodes/application.js";
import { describe, isLive } from "../promises/committed-state.js";
import { chance, pick, seconds } from "./choices.js";
import { jobPath, promote, putVariable, runJob, valueOf } from "./commands.js";
import type { SimulatedJob } from "./jobs.js";
import type { Command, Scenario, Step } from "./scenario.js";

interface JobStepContext {
  readonly scenario: Scenario;
  readonly job: SimulatedJob;
  readonly random: Random;
  readonly number: number;
  /** The stored version; 0 if there is none. */
  readonly version: number;
  readonly live: readonly Allocation[];
  readonly deployment: Deployment | undefined;
  readonly send: (text: string, path: string, body?: unknown, method?: Command["method"]) => Promise<unknown>;
}

const BUGS = [undefined, undefined, undefined, "crash", "unhealthy"] as const;

const isService = ({ type }: SimulatedJob): boolean => type === "service";
const isLongRunning = ({ type }: SimulatedJob): boolean => type !== "batch";
const hasTemplate = (job: SimulatedJob): boolean => job.hasTemplate === true;

/** A step on a random job that `fits`. */
const onJob =
  (fits: (job: SimulatedJob) => boolean, act: (context: JobStepContext) => Promise<unknown> | undefined): Step =>
  (scenario, random, number) => {
    const job = scenario.pickJob(random, fits);
    if (!job) return;
    const { view } = scenario;
    const key = jobKey(job.namespace, job.id);
    return act({
      scenario,
      job,
      random,
      number,
      version: view.get("jobs", key)?.Version ?? 0,
      live: view
        .byIndex("allocations", "byJob", key)
        .filter(isLive)
        .sort((a, b) => a.Name.localeCompare(b.Name, "en")),
      deployment: view.byIndex("deployments", "byJob", key).find(deploymentActive),
      send: (text, path, body, method = "PUT") => scenario.send({ text, path, body, method, job: job.id }),
    });
  };

const onDeployment = (verb: string, route: string, more: (context: JobStepContext) => object = () => ({})): Step =>
  onJob(isLongRunning, (context) => {
    const { deployment, job, send } = context;
    const body = { DeploymentID: deployment?.ID, ...more(context) };
    return deployment && send(`deployment ${verb} (${job.id})`, `/v1/deployment/${route}/${deployment.ID}`, body);
  });

const anyJob = (): boolean => true;

/** What teams do with their jobs. */
export const JOB_STEPS: Readonly<Record<string, Step>> = {
  deploy: onJob(anyJob, async ({ scenario, job, random, number }) => {
    const bug = isLongRunning(job) ? pick(random, BUGS) : undefined;
    const name = `r${number}`;
    const migration = { name, bug: chance(random, 0.3) ? ("crash" as const) : undefined };
    if (job.needs && !(await scenario.send(runJob(scenario, job.needs, migration)))) return;
    await scenario.send(runJob(scenario, job, { name, bug }));
  }),
  updateInPlace: onJob(isLongRunning, ({ scenario, job, number }) =>
    scenario.send(runJob(scenario, job, { name: "r0", ...scenario.releases.get(job.id), tag: `t${number}` })),
  ),
  scale: onJob(isService, ({ job, random, send }) => {
    const Count = chance(random, 0.5) ? job.countMax : Math.floor(random.next() * (job.countMax + 1));
    return send(`job scale ${job.id} ${Count}`, jobPath(job, "/scale"), { Count, Target: { Group: "app" } });
  }),
  stop: onJob(anyJob, ({ job, send }) => send(`job stop ${job.id}`, jobPath(job), undefined, "DELETE")),
  purge: onJob(anyJob, ({ job, send }) =>
    send(`job stop -purge ${job.id}`, jobPath(job, "", "&purge=true"), undefined, "DELETE"),
  ),
  revert: onJob(isLongRunning, ({ job, version, random, send }) => {
    const JobVersion = Math.max(0, version - seconds(random, 2));
    return send(`job revert ${job.id} ${JobVersion}`, jobPath(job, "/revert"), { JobID: job.id, JobVersion });
  }),
  markVersion: onJob(isService, async ({ job, version, send }) => {
    const body = { JobID: job.id, JobVersion: version, Stable: true };
    await send(`job tag apply -name keep ${job.id}`, jobPath(job, "/versions/keep/tag"), { Version: version });
    await send(`mark version ${version} of ${job.id} as stable`, jobPath(job, "/stable"), body);
  }),
  evaluate: onJob(isLongRunning, ({ job, send }) =>
    send(`job eval -force-reschedule ${job.id}`, jobPath(job, "/evaluate"), { EvalOptions: { ForceReschedule: true } }),
  ),
  promote: onJob(
    isService,
    ({ scenario, job, deployment }) => deployment && scenario.send(promote(deployment.ID, job.id)),
  ),
  failDeployment: onDeployment("fail", "fail"),
  pauseDeployment: onDeployment("pause", "pause", () => ({ Pause: true })),
  resumeDeployment: onDeployment("resume", "pause", () => ({ Pause: false })),
  judgeByHand: onDeployment("set-health unhealthy", "allocation-health", ({ live, deployment }) => ({
    UnhealthyAllocationIDs: live.filter(({ DeploymentID }) => DeploymentID === deployment?.ID).map(({ ID }) => ID),
  })),
  stopAllocation: onJob(isService, ({ scenario, live, random, send }) => {
    const alloc = pick(random, live);
    if (!alloc) return undefined;
    scenario.parts.promises.disruptions.stoppedByHand.add(alloc.ID);
    return send(`alloc stop ${describe(alloc)}`, `/v1/allocation/${alloc.ID}/stop`);
  }),
  rebalance: onJob(isService, async ({ scenario, job, live, random, send }) => {
    const target = pick(random, scenario.parts.nodes.machines);
    const path = `/v1/jobs/rebalance?job=${job.id}&namespace=${job.namespace}`;
    const planned = await scenario.request<RebalancePlan>({ method: "GET", path }).catch(() => undefined);
    // The nodes are rarely uneven, so the operator also chooses moves by hand.
    const chosen = live.flatMap(({ ID, NodeID }) =>
      target && NodeID !== target.settings.id ? { AllocID: ID, NodeID: target.settings.id, NodeName: target.name } : [],
    );
    const Moves = planned?.Moves.length ? planned.Moves : chosen;
    const targets = Moves.map(({ NodeName }) => NodeName).join(", ");
    if (Moves.length > 0) await send(`job rebalance ${job.id} (to ${targets})`, path, { Moves });
  }),
  cancelRebalance: onJob(isService, ({ job, send }) =>
    send(
      `job rebalance -cancel ${job.id}`,
      `/v1/jobs/rebalance?job=${job.id}&namespace=${job.namespace}`,
      undefined,
      "DELETE",
    ),
  ),
  dispatch: onJob(
    ({ launches }) => launches === "dispatch",
    async ({ job, random, send }) => {
      for (let left = seconds(random, 6); left > 0; left--) {
        const bug = chance(random, 0.2) ? "crash" : "none";
        await send(`job dispatch -meta bug=${bug} ${job.id}`, jobPath(job, "/dispatch"), { Meta: { bug } });
      }
    },
  ),
  cancelQueue: onJob(
    ({ launches }) => launches === "dispatch",
    ({ job, send }) => send(`job stop -queued ${job.id}`, jobPath(job, "/queue/cancel")),
  ),
  forceLaunch: onJob(
    ({ launches }) => launches === "periodic",
    async ({ scenario, job, send }) => {
      scenario.parts.promises.placements.hasForcedLaunch = true;
      await send(`job periodic force ${job.id}`, jobPath(job, "/periodic/force"));
    },
  ),
  changeVariable: onJob(hasTemplate, ({ scenario, job, number }) =>
    scenario.send(putVariable(job, valueOf(`v${number}`))),
  ),
  putBadValue: onJob(hasTemplate, ({ scenario, job, random }) =>
    scenario.send(putVariable(job, chance(random, 0.7) ? valueOf(BAD_VALUE) : '{"value": "stray comma",}')),
  ),
  deleteVariable: onJob(hasTemplate, ({ job, send }) =>
    send(`var purge nomad/jobs/${job.id}`, `/v1/var/nomad/jobs/${job.id}`, undefined, "DELETE"),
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
    return send(`service delete ${describe(alloc)}`, path, undefined, "DELETE");
  }),
};
