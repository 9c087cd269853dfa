// A plain script that starts three servers and two nodes, runs a job, stops the leader, and skips an hour.
// Run it with: node packages/testing/examples/script.mjs
import { createCluster } from "@steppe/testing";

const startedMs = performance.now();
const cluster = await createCluster({ servers: 3, nodes: 2 });
try {
  console.log(`ready in ${Math.round(performance.now() - startedMs)} ms at ${cluster.address}`);

  const task = { Name: "main", Driver: "mock_driver", Config: { run_for: "24h" } };
  const Job = { ID: "web", Datacenters: ["*"], TaskGroups: [{ Name: "web", Count: 4, Tasks: [task] }] };
  await cluster.api.put("/v1/jobs", { Job });
  const running = await cluster.until(async () => {
    const allocations = await cluster.allocations("web");
    return allocations.filter((one) => one.ClientStatus === "running").length === 4 && allocations;
  });
  console.log(`${running.length} allocations run on ${new Set(running.map((one) => one.NodeName)).size} nodes`);

  const leader = await cluster.leader();
  await leader.stop();
  console.log(`${leader.name} led and is stopped; ${(await cluster.leader()).name} leads now`);

  const before = cluster.clock.nowMs();
  await cluster.clock.advance("1h");
  console.log(`${Math.round((cluster.clock.nowMs() - before) / 3_600_000)} hour later`);
} finally {
  await cluster.stop();
}
