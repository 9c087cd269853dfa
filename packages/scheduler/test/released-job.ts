import { jobKey } from "@steppe/state";
import type { Allocation, Deployment, Job } from "@steppe/structs";
import { type JobOptions, makeJob, TestState } from "./fixtures.js";

/** Some nodes and one job, whose releases have names. */
export class Cluster extends TestState {
  readonly nodeIDs: string[];
  readonly job: Job;

  /** Runs the release `a` until it is stable. */
  constructor(
    readonly options: JobOptions,
    nodes: number,
  ) {
    super();
    this.nodeIDs = Array.from({ length: nodes }, () => this.addNode().ID);
    this.job = this.release("a");
    this.becomeHealthy();
  }

  /** `idleGroup` names a second group with the same tasks and a count of 0. */
  release(name: string, options: JobOptions & { idleGroup?: string } = this.options): Job {
    const job = makeJob({ ...options, task: { ...options.task, Env: { RELEASE: name } } });
    if (options.idleGroup) job.TaskGroups.push({ ...job.TaskGroups[0], Name: options.idleGroup, Count: 0 });
    this.settle(this.register(job));
    return job;
  }

  evaluateJob(): void {
    this.settle(this.evaluation(this.job, "node-update"));
  }

  becomeHealthy(): void {
    for (const alloc of this.live()) this.report(alloc, "running", true);
    this.evaluateJob();
  }

  live(): Allocation[] {
    return this.liveAllocs(this.job).sort((a, b) => a.Name.localeCompare(b.Name) || a.CreateIndex - b.CreateIndex);
  }

  /** The releases that run or are to run, in alphabetical order. */
  releases(): string {
    return this.live()
      .map(({ Job, TaskGroup }) => Job.TaskGroups.find(({ Name }) => Name === TaskGroup).Tasks[0].Env.RELEASE)
      .sort()
      .join("");
  }

  setNodes(status: string, nodeIDs = this.nodeIDs): void {
    for (const nodeID of nodeIDs)
      this.apply("nodeStatusUpdate", { nodeID, status, nowMs: this.nowMs, evaluations: [] });
    this.evaluateJob();
  }

  deployment(): Deployment {
    return [...this.store.scanIndex("deployments", "byCreate")].at(-1);
  }

  setDeployment(Status: string): void {
    const update = { DeploymentID: this.deployment().ID, Status, StatusDescription: "" };
    this.apply("deploymentStatusUpdate", { update });
    this.evaluateJob();
  }

  promote(): void {
    this.apply("deploymentPromote", { deploymentID: this.deployment().ID, groups: null, nowNs: 0 });
    this.evaluateJob();
  }

  scale(count: number, group = "g") {
    const event = { Time: 0, Count: count, Message: "", Error: false, Meta: null, EvalID: null };
    const target = { namespace: "default", jobID: "web", group };
    const result = this.apply("jobScale", { ...target, count, event, evaluation: null, submitTimeNs: 0 });
    this.evaluateJob();
    return result;
  }

  stopAndStart(): Job {
    this.apply("jobDeregister", {
      namespace: "default",
      jobID: "web",
      purge: false,
      evaluation: null,
      submitTimeNs: 0,
    });
    this.evaluateJob();
    const stopped = this.store.get("jobs", jobKey("default", "web"));
    this.settle(this.register({ ...stopped, Stop: false }));
    return stopped;
  }

  forgetEndedAllocations(): void {
    const live = new Set(this.live().map(({ ID }) => ID));
    const allocIDs = this.allocs(this.job).flatMap(({ ID }) => (live.has(ID) ? [] : ID));
    this.apply("evalDelete", { evalIDs: [], allocIDs });
  }
}
