import { expect } from "@jest/globals";
import { runToCompletion } from "@steppe/shared";
import { NODE_FEATURES } from "@steppe/structs";

import { JobProblems } from "../../../src/problems/job-problems.js";
import { BeatingCluster, jobOf } from "../nodes/beating-cluster.js";
import { addWorker } from "../scheduling.js";

const Drivers = { docker: { Detected: true, Healthy: true }, mock_driver: { Detected: true, Healthy: true } };

export function versionOf(image: string, group = {}, fields = {}) {
  const Tasks = [{ Name: "t", Driver: "docker", Config: { image }, Resources: { CPU: 10, MemoryMB: 10 } }];
  return jobOf("web", { Tasks, ...group }, fields);
}

/** A leader with the job `web`, and nodes whose pulls end as the test says. */
export class PullingCluster {
  /** The nodes that were asked to pull, once for each request. */
  readonly asked: string[] = [];
  /** By image, by node, or under `all`. The default is `failed`. With `silent` the agent does not respond. */
  statuses: Record<string, string> = {};

  private constructor(readonly cluster: BeatingCluster) {
    cluster.server.context.nodeAgents = {
      serve: ({ ID }, request) => {
        this.asked.push(ID);
        const { Image } = JSON.parse(request.body.toString());
        const Status = this.statuses[Image] ?? this.statuses[ID] ?? this.statuses.all ?? "failed";
        if (Status === "silent") return Promise.reject(new Error("connection refused"));
        return Promise.resolve({ status: 200, headers: {}, body: JSON.stringify({ Status, Error: "denied" }) });
      },
    };
  }

  /** Runs the first version. */
  static async start(job: object, nodes: readonly string[], features = NODE_FEATURES): Promise<PullingCluster> {
    const pulling = new PullingCluster(await BeatingCluster.start({ nodes: [] }));
    for (const id of nodes) await pulling.join(id, features);
    await pulling.cluster.register(job);
    await pulling.startCopies();
    return pulling;
  }

  async join(id: string, features = NODE_FEATURES): Promise<void> {
    this.cluster.nodes.push(id);
    const Attributes = { "kernel.name": "linux", "steppe.features": features.join() };
    await addWorker(this.cluster.server, id, { Drivers, Attributes });
  }

  /** Reports the pending copies as running. Only those of a deployment get a verdict. */
  async startCopies(): Promise<void> {
    const now = new Date(this.cluster.clock.nowMs()).toISOString();
    for (const alloc of this.live().filter(({ ClientStatus }) => ClientStatus === "pending")) {
      const verdict = alloc.DeploymentID ? { DeploymentStatus: { Healthy: true, Timestamp: now } } : {};
      const TaskStates = { t: { State: "running", StartedAt: now, Health: "healthy" } };
      await this.cluster.report(alloc, "running", { TaskStates, ...verdict });
    }
    await this.cluster.pass(2);
  }

  /** Reports that the copy has used up its restarts with this error of its driver. */
  async fail(alloc, DriverError = "Failed to pull `app`: connection refused", state = {}): Promise<void> {
    const FinishedAt = new Date(this.cluster.clock.nowMs()).toISOString();
    const Events = [
      { Type: "Driver Failure", DriverError },
      { Type: "Not Restarting", FailsTask: true },
    ];
    const TaskStates = { t: { State: "dead", Failed: true, FinishedAt, Events, ...state } };
    const verdict = alloc.DeploymentID && !alloc.DeploymentStatus ? { DeploymentStatus: { Healthy: false } } : {};
    await this.cluster.report(alloc, "failed", { TaskStates, ...verdict });
  }

  async release(job: object, seconds = 3): Promise<void> {
    await this.cluster.register(job);
    await this.cluster.pass(seconds);
  }

  async ok(method: string, path: string, body?: object) {
    const response = await this.cluster.server.ask(method, path, body);
    expect(response.status).toBe(200);
    return response.json;
  }

  /** In the order of the nodes. */
  live() {
    return this.cluster.live("web").toSorted((a, b) => a.NodeID.localeCompare(b.NodeID));
  }

  images(): string[] {
    return this.live().map(
      ({ Job, TaskGroup }) => Job.TaskGroups.find(({ Name }) => Name === TaskGroup).Tasks[0].Config.image,
    );
  }

  deployment() {
    return this.ok("GET", "/v1/job/web/deployment");
  }

  async notes(): Promise<string> {
    return (await this.ok("GET", "/v1/job/web/why")).Notes.join("\n");
  }

  problems() {
    return runToCompletion(new JobProblems().find(this.cluster.server.state, this.cluster.clock.nowMs(), 0));
  }
}
