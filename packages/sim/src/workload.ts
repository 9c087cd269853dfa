import { jobEvaluation, type LeaderContext, nodeEvaluations } from "@steppe/leader";
import { nowNs, type Random, SteppeError } from "@steppe/shared";
import {
  canonicalizeJob,
  decode,
  decodeJob,
  DEFAULT_SCHEDULER_CONFIG,
  EvalTrigger,
  type Job,
  type Node,
  NodeSchema,
  NodeStatus,
} from "@steppe/structs";

import { exponential } from "./faults.js";
import type { Environment } from "./server.js";

/** How many jobs one burst registers or stops at once. The first two have as many allocations as there are nodes. */
const JOBS = 6;
const BURST_MS = 1000;

/** What the jobs compete for. A node has room for only one or two allocations of each kind. */
const DEMANDS: readonly { task?: object; group?: object }[] = [
  { task: { CPU: 2500 } },
  { task: { MemoryMB: 3000 } },
  { task: { CPU: 0, Cores: 1, Custom: [{ Name: "slot", Count: 1 }] } },
  { task: { Devices: [{ Name: "gpu", Count: 1 }] } },
  { group: { EphemeralDisk: { SizeMB: 6000 } } },
  { group: { Networks: [{ ReservedPorts: [{ Label: "http", Value: 8080 }] }] } },
];

/** Users who submit more work than the nodes can hold, in bursts, so that large plans compete. */
export class Workload {
  readonly #environment: Environment;
  readonly #random: Random;
  readonly #nodeIDs: string[];

  constructor(environment: Environment) {
    this.#environment = environment;
    this.#random = environment.world.randomFor("workload");
    this.#nodeIDs = Array.from({ length: environment.faults.options.nodes }, () => this.#random.uuid());
  }

  start(): void {
    const { world, servers, faults } = this.#environment;
    world.after(exponential(this.#random, BURST_MS), () => {
      if (faults.quiet) return;
      const server = servers().find(({ driver }) => driver?.isLeader());
      const leader = server?.leaderContext;
      if (leader) server.process?.after(0, () => this.#burst(leader));
      this.start();
    });
  }

  #burst(leader: LeaderContext): void {
    const { state, clock, propose } = leader;
    const writes: Promise<unknown>[] = [];
    if (state.count("nodes") === 0) {
      const preemption = { ...DEFAULT_SCHEDULER_CONFIG.PreemptionConfig, ServiceSchedulerEnabled: true };
      const config = { ...DEFAULT_SCHEDULER_CONFIG, PreemptionConfig: preemption };
      writes.push(propose("schedulerConfigSet", { config }));
    }
    for (const id of this.#nodeIDs) {
      if (state.get("nodes", id)?.Status === NodeStatus.ready) continue;
      const node = makeNode(id);
      writes.push(propose("nodeRegister", { node, nowMs: clock.nowMs(), evaluations: nodeEvaluations(leader, node) }));
    }
    // Most jobs of a burst want the same thing.
    const contested = this.#pick(DEMANDS);
    for (let n = 0; n < JOBS; n++) {
      const job = this.#makeJob(n, this.#random.next() < 0.7 ? contested : this.#pick(DEMANDS), nowNs(clock));
      const evaluation = jobEvaluation(leader, job, EvalTrigger.jobRegister);
      const stop = { namespace: job.Namespace, jobID: job.ID, purge: false, evaluation, submitTimeNs: nowNs(clock) };
      writes.push(
        this.#random.next() < 0.2 ? propose("jobDeregister", stop) : propose("jobRegister", { job, evaluation }),
      );
    }
    for (const write of writes)
      write.catch((error: unknown) => {
        if (!(error instanceof SteppeError)) this.#environment.world.fail(error);
      });
  }

  #makeJob(n: number, { task, group }: (typeof DEMANDS)[number], timeNs: number): Job {
    const Count = n < 2 ? this.#nodeIDs.length : 10;
    const Resources = { CPU: 100, MemoryMB: 64, ...task };
    const Tasks = [{ Name: "t", Driver: "raw_exec", Config: { command: "/bin/true" }, Resources }];
    const input = {
      ID: `job-${n}`,
      Priority: this.#pick([30, 50, 50, 70]),
      Datacenters: ["*"],
      TaskGroups: [{ Name: "g", Count, Update: { MaxParallel: 0 }, Tasks, ...group }],
    };
    return canonicalizeJob(decodeJob(input), { nowNs: timeNs, region: "global" });
  }

  #pick<T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.next() * items.length)]!;
  }
}

function makeNode(ID: string): Node {
  return decode(NodeSchema, {
    ID,
    Name: ID,
    SecretID: ID,
    Status: NodeStatus.ready,
    Attributes: { "kernel.name": "linux", "driver.raw_exec": "1" },
    Drivers: { raw_exec: { Detected: true, Healthy: true } },
    NodeResources: {
      Cpu: { CpuShares: 4000, TotalCpuCores: 2, ReservableCpuCores: [0, 1] },
      Memory: { MemoryMB: 4096 },
      Disk: { DiskMB: 10_000 },
      Devices: [{ Vendor: "acme", Type: "gpu", Name: "one", Instances: [{ ID: "gpu-0", Healthy: true }] }],
      Custom: { slot: 2 },
      CustomIDs: { slot: ["a", "b"] },
      NodeNetworks: [{ Mode: "host", Addresses: [{ Family: "ipv4", Alias: "default", Address: "10.0.0.1" }] }],
    },
  });
}
