// Follows a version of the project's main job until all its services are healthy.
import type { RowOf } from "@steppe/api";
import { PULL_TIME_NS } from "@steppe/compose";
import { errorMessage, NS_PER_MS, systemClock } from "@steppe/shared";
import { deploymentActive, type Job, PresentHealth } from "@steppe/structs";

import { nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { jobCommand } from "../../objects/project-jobs.js";
import { readThroughOutage } from "../../outage.js";
import { printLastOutput } from "../../waiting/verdict.js";
import { wait, waitingFor } from "../../waiting/wait.js";
import { type AllocationRow, PLACEMENT_PATIENCE_MS, Progress } from "./progress.js";

const CRASHES_MAX = 3;
/** How long after the others have started a service may still crash. At its first start, they may need time. */
const CRASH_PATIENCE_MS = { release: 10_000, firstStart: 45_000 };
/** Files often allow a check less time than a busy node needs. */
const UNHEALTHY_PATIENCE_MIN_MS = 60_000;
/** Bounds the wait where no deployment's deadline does. */
const PATIENCE_MAX_MS = 600_000;
const REVERT_PATIENCE_MS = 120_000;

type Deployment = RowOf<"listJobDeployments">;

interface Snapshot {
  readonly job: Job | undefined;
  readonly deployment: Deployment | undefined;
  /** The allocations of the version that are to run. */
  readonly allocations: readonly AllocationRow[];
}

interface Fault {
  readonly allocation: AllocationRow;
  readonly text: string;
}

const statesOf = ({ TaskStates }: AllocationRow) => Object.values(TaskStates ?? {});
const restartsOf = (allocation: AllocationRow): number =>
  Math.max(0, ...statesOf(allocation).map(({ Restarts }) => Restarts));
const hasStarted = (allocation: AllocationRow): boolean =>
  statesOf(allocation).some(({ StartedAt, Restarts }) => StartedAt ?? Restarts);
const isHealthy = (allocation: AllocationRow): boolean =>
  allocation.ClientStatus === "running" && statesOf(allocation).some(({ Health }) => Health === PresentHealth.healthy);
const isDown = (allocation: AllocationRow): boolean =>
  allocation.ClientStatus !== "running" ||
  statesOf(allocation).some(({ Health }) => Health === PresentHealth.unhealthy);

export class Rollout {
  readonly #progress: Progress;
  /** By allocation: its restarts when it was first seen, and since when it has been started without being healthy. */
  readonly #seen = new Map<string, { restarts: number; sinceMs: number }>();
  /** When an allocation was last seen that had yet to start. */
  #startingMs = systemClock.monotonicMs();

  /** `stable` is the version to which a failure returns. */
  constructor(
    private readonly invocation: Invocation,
    private readonly job: Job,
    private readonly stable: Job | undefined,
  ) {
    this.#progress = new Progress(invocation);
  }

  /** Resolves with the exit code: 1 for a failure, and 2 if a service finds no node. */
  follow(): Promise<number> {
    const { ID, Version } = this.job;
    let [placedMs, deployingMs] = [systemClock.monotonicMs(), systemClock.monotonicMs()];
    return wait(this.invocation, async () => {
      const snapshot = await this.#read(Version);
      const { job, deployment, allocations } = snapshot;
      if (deployment?.Status === "failed") return this.#reportFailure(deployment);
      if (job?.JobModifyIndex !== this.job.JobModifyIndex)
        return this.#end(1, "was stopped or changed by somebody else");
      const isDeploying = deployment !== undefined && deploymentActive(deployment);
      if (this.#showHealth(allocations) && !isDeploying) return this.#end(0, `version ${Version} is healthy`);
      const nowMs = systemClock.monotonicMs();
      const lacksNode = await this.#progress.showObstacles(ID);
      const fault = this.#findFault(allocations, isDeploying, nowMs);
      // While a service has no node, others may crash only because they miss it.
      if (fault && !lacksNode) return this.#giveUp(fault, isDeploying ? deployment : undefined);
      if (!lacksNode) placedMs = nowMs;
      if (isDeploying) deployingMs = nowMs;
      if (nowMs - placedMs > PLACEMENT_PATIENCE_MS) return this.#giveUpPlacing(isDeploying ? deployment : undefined);
      if (nowMs - deployingMs > PATIENCE_MAX_MS)
        return this.#end(1, `is not healthy. See ${jobCommand(this.invocation.api, "why", ID)}`);
      return waitingFor();
    });
  }

  async #read(version: number): Promise<Snapshot> {
    const { api } = this.invocation;
    const id = this.job.ID;
    // The job is read first: if it has been reverted, the deployments then show why.
    const job = await api.find("getJob", { id });
    const deployments = await api.request("listJobDeployments", { id });
    const allocations = await api.request("listJobAllocations", { id });
    return {
      job,
      deployment: deployments.find(
        (each) => each.JobVersion === version && each.JobCreateIndex === this.job.CreateIndex,
      ),
      allocations: allocations.filter(
        (each) => each.JobVersion === version && each.DesiredStatus === "run" && !each.NextAllocation,
      ),
    };
  }

  /** Returns whether all copies are healthy. */
  #showHealth(allocations: readonly AllocationRow[]): boolean {
    let isComplete = true;
    for (const { Name, Count } of this.job.TaskGroups) {
      const own = allocations.filter(({ TaskGroup }) => TaskGroup === Name);
      const healthy = own.filter(isHealthy).length;
      const created = own.filter(({ CreateIndex }) => CreateIndex > this.job.JobModifyIndex);
      if (!this.job.Stable) for (const allocation of created) this.#progress.showEvents(allocation);
      // A copy that is updated in place has no health for a moment, while its checks start again.
      const isUnchanged = created.length === 0 && own.filter((each) => !isDown(each)).length >= Count;
      const text = isUnchanged ? "unchanged" : `${healthy} of ${Count} healthy`;
      if (own.length > 0) this.#progress.show(Name, `${Name}: ${text}`);
      isComplete &&= healthy >= Count;
    }
    return isComplete;
  }

  /** The servers' deadline has to allow for pulling an image. This sees sooner that a started service is broken. */
  #findFault(allocations: readonly AllocationRow[], isDeploying: boolean, nowMs: number): Fault | undefined {
    if (!allocations.every(hasStarted)) this.#startingMs = nowMs;
    for (const allocation of allocations) {
      const { ID, TaskGroup: name, ClientStatus } = allocation;
      const seen = this.#seen.get(ID) ?? { restarts: restartsOf(allocation), sinceMs: nowMs };
      this.#seen.set(ID, seen);
      if (ClientStatus === "failed") return { allocation, text: "cannot start" };
      if (isHealthy(allocation) || ClientStatus === "unknown")
        Object.assign(seen, { restarts: restartsOf(allocation), sinceMs: nowMs });
      const waitedMs = nowMs - Math.max(seen.sinceMs, this.#startingMs);
      const isRelease = this.#ranBefore(name);
      if (
        restartsOf(allocation) - seen.restarts >= CRASHES_MAX &&
        waitedMs > CRASH_PATIENCE_MS[isRelease ? "release" : "firstStart"]
      )
        return { allocation, text: crashText(allocation) };
      const deadlineNs = this.job.TaskGroups.find(({ Name }) => Name === name)?.Update?.HealthyDeadline ?? 0;
      const allowedMs = Math.max(UNHEALTHY_PATIENCE_MIN_MS, (deadlineNs - PULL_TIME_NS) / NS_PER_MS);
      if (waitedMs > allowedMs && (isRelease || !isDeploying))
        return {
          allocation,
          text: "does not become healthy. If it needs longer, raise `start_period` of its `healthcheck`",
        };
    }
    return undefined;
  }

  #ranBefore(group: string): boolean {
    return this.stable?.TaskGroups.some(({ Name }) => Name === group) === true;
  }

  async #giveUp({ allocation, text }: Fault, deployment: Deployment | undefined): Promise<number> {
    this.invocation.out.line(`==> ${nowText()}: ${allocation.TaskGroup} ${text}`);
    await printLastOutput(this.invocation, allocation);

    if (!deployment || !this.#ranBefore(allocation.TaskGroup))
      return this.#end(1, "keeps trying. Correct the file, and run it again");
    return this.#revert(deployment);
  }

  /** A version without a node has no deadline. While it is pending, a stopped copy of the old one cannot return. */
  async #giveUpPlacing(deployment: Deployment | undefined): Promise<number> {
    const { api, out } = this.invocation;
    const isRelease = this.stable !== undefined && this.stable.Version !== this.job.Version;
    if (!deployment || !isRelease)
      return this.#end(
        2,
        `waits for a node, and goes on when it finds one. See ${jobCommand(api, "why", this.job.ID)}`,
      );
    out.line(`==> ${nowText()}: Version ${this.job.Version} has found no node`);
    await this.#revert(deployment);
    return 2;
  }

  async #revert(deployment: Deployment): Promise<number> {
    const { api } = this.invocation;
    try {
      await api.request("failDeployment", { id: deployment.ID, body: { DeploymentID: deployment.ID } });
    } catch (error) {
      return this.#end(1, `is left to the deployment's deadline, because it cannot be failed: ${errorMessage(error)}`);
    }
    return this.#awaitRevert();
  }

  async #reportFailure({ ID: id, StatusDescription }: Deployment): Promise<number> {
    const { api, out } = this.invocation;
    out.line(`==> ${nowText()}: The deployment has failed: ${StatusDescription}`);
    const all = await readThroughOutage(this.invocation, () => api.request("listDeploymentAllocations", { id }));
    const unhealthy = all.filter(({ DeploymentStatus }) => DeploymentStatus?.Healthy !== true);
    for (const allocation of new Map(unhealthy.map((each) => [each.TaskGroup, each])).values())
      await printLastOutput(this.invocation, allocation);
    return this.#awaitRevert();
  }

  #awaitRevert(): Promise<number> {
    const version = this.job.Version + 1;
    const again = "Correct the file, and run it again";
    const why = jobCommand(this.invocation.api, "why", this.job.ID);
    return wait(this.invocation, async (state) => {
      const { job, deployment } = await this.#read(version);
      if (job?.Version !== version) return this.#end(1, `has failed, and was not reverted. ${again}`);
      if (deployment?.Status === "successful")
        return this.#end(1, `has failed, and the version before it runs. ${again}`);
      if ((deployment && !deploymentActive(deployment)) || state.hasLasted(REVERT_PATIENCE_MS))
        return this.#end(1, `has failed, and the version before it is not healthy. See ${why}`);
      this.#progress.show("revert", "Returning to the version before");
      return waitingFor();
    });
  }

  #end(code: number, text: string): number {
    this.invocation.out.line(`==> ${nowText()}: Job "${this.job.ID}" ${text}`);
    return code;
  }
}

function crashText(allocation: AllocationRow): string {
  const exit = statesOf(allocation)
    .flatMap(({ Events }) => Events ?? [])
    .findLast(({ Type }) => Type === "Terminated");
  if (exit === undefined) return "cannot start";
  return exit.ExitCode === 0 ? 'exits without an error. If it is to run once, write `restart: "no"`' : "keeps crashing";
}
