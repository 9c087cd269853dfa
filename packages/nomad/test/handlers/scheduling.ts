import { seededRandom } from "@steppe/shared";
import { schedule } from "@steppe/scheduler";
import { decode, EvalStatus, NodeSchema } from "@steppe/structs";

import { secretOf, type TestServer } from "./fixture.js";

/** Evaluates what is pending and applies the plans, as the leader's worker and plan applier do. */
export function settle(server: TestServer, random = seededRandom(3)): void {
  for (const evaluation of [...server.state.scan("evaluations")]) {
    if (evaluation.Status !== EvalStatus.pending || evaluation.WaitUntil) continue;
    const steps = schedule(server.state.snapshotView(), evaluation, { nowMs: 1_800_000_000_000, random });
    let step = steps.next();
    while (!step.done) step = steps.next();
    const { plan, evaluation: done, createdEvaluations } = step.value;
    server.apply("planApply", {
      plans: [
        {
          evalID: done.ID,
          snapshotIndex: 0,
          allocsPlaced: [...(plan?.placed.values() ?? [])].flat(),
          allocsUpdated: [...(plan?.changed.values() ?? [])].flat(),
          deployment: plan?.deployment ?? null,
          deploymentUpdates: plan?.deploymentUpdates ?? [],
          evaluations: [done, ...createdEvaluations],
        },
      ],
    });
  }
}

/** A node with 4000 MHz and 8 GiB that runs what the tests run. */
export async function addWorker(server: TestServer, id: string, fields: Record<string, unknown> = {}): Promise<void> {
  const driver = { Detected: true, Healthy: true };
  const node = decode(NodeSchema, {
    ID: id,
    SecretID: `secret-of-${id}`,
    Name: `node-${id[0]}`,
    Datacenter: "dc1",
    Status: "ready",
    Attributes: { "kernel.name": "linux", "nomad.service_discovery": "true" },
    Drivers: { mock_driver: driver, raw_exec: driver },
    NodeResources: {
      Cpu: { CpuShares: 4000, TotalCpuCores: 4, ReservableCpuCores: [0, 1, 2, 3] },
      Memory: { MemoryMB: 8192 },
      Disk: { DiskMB: 100_000 },
      NodeNetworks: [{ Mode: "host", Addresses: [{ Family: "ipv4", Alias: "default", Address: "10.0.0.1" }] }],
    },
    ...fields,
  });
  await server.ask("PUT", `/v1/node/${id}/register`, { Node: node }, secretOf(id));
}
