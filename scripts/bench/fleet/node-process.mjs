// A process of simulated nodes. It responds to each message of its parent with its counts.
import { SimulatedNode } from "./simulated-node.mjs";

const REGISTERING_MAX = 32;
const { prefix, count, servers, tasksMax } = JSON.parse(process.argv[2]);
const counts = { registered: 0, reported: 0, sentTwice: 0, outdated: 0, failures: {}, heartbeatMs: 0 };
const nodes = [];
let watching = 0;

process.on("disconnect", () => process.exit());
process.on("message", ({ withServers, watchingShare = 0 }) => {
  while (watching < count * watchingShare) nodes[watching++].watch.start();
  const used = withServers ? nodes.map(({ pool }) => pool.addresses()[0]) : [];
  process.send({ ...counts, byServer: servers.map((server) => used.filter((one) => one === server).length) });
  counts.heartbeatMs = 0;
});

async function registerNodes() {
  while (nodes.length < count) {
    const node = new SimulatedNode({ name: `${prefix}-${nodes.length}`, servers, tasksMax, counts });
    nodes.push(node);
    node.registration.start();
    await node.registration.ready;
    counts.registered++;
  }
}
await Promise.all(Array.from({ length: REGISTERING_MAX }, registerNodes));
