// How long a new job waits for its placement beside many blocked jobs, after room was freed that they compete for.
// An idle server is measured alternately.
import { randomUUID } from "node:crypto";

import { checkedGet, countJobs, nodeRegistration, pause, registration, untilEvaluated } from "../api.mjs";
import { Cluster } from "../cluster.mjs";
import { requestOnce } from "../connection.mjs";
import { closedLoop } from "../load.mjs";

export const name = "backlog";
export const onlyByName = true;
const ROUNDS = 41;
/** The one node has room for one such job, and for all the new ones. */
const LARGE = { count: 1, cpu: 30_000 };
const MAX_MS = 900_000;

export async function run(context) {
  const { basePort, directory, sizes } = context;
  // Nobody sends the node's heartbeats.
  const options = { count: 1, directory, settings: { heartbeat_grace: "24h" } };
  const clusters = ["idle", "blocked"].map(
    (kind, i) => new Cluster({ ...options, name: kind, basePort: basePort + 100 * i }),
  );
  try {
    context.say(`registering ${sizes.backlog} jobs that do not fit`);
    const servers = [await prepare(clusters[0], 0), await prepare(clusters[1], sizes.backlog)];
    const waits = servers.map(() => []);
    for (let round = 0; round < ROUNDS; round++)
      for (const [i, server] of servers.entries()) waits[i].push(await timePlacement(server, round));
    context.record("backlog.idle", { values: waits[0] });
    context.record("backlog.blocked", { values: waits[1] });
  } finally {
    for (const cluster of clusters) await cluster.remove();
  }
}

async function prepare(cluster, blocked) {
  const [{ address }] = (await cluster.start()).servers;
  const node = randomUUID();
  await closedLoop(address, { connections: 1, total: 1, maxMs: MAX_MS, make: () => nodeRegistration(node, 0) });
  const make = (i) => registration(`large-${i}`, LARGE);
  if (blocked > 0) await closedLoop(address, { connections: 64, total: blocked, maxMs: MAX_MS, make });
  await untilEvaluated(address, MAX_MS);
  const count = await countJobs(address, "large-");
  if (count !== blocked) throw new Error(`${count} of ${blocked} jobs were registered`);
  return { address, node };
}

async function timePlacement({ address, node }, round) {
  const id = `new-${round}`;
  // The scheduler runs a steady stream of evaluations in rounds, which is not what is measured here.
  await pause(200);
  const { json: allocations } = await checkedGet(address, `/v1/node/${node}/allocations`);
  const large = allocations.find(({ JobID, DesiredStatus }) => JobID.startsWith("large-") && DesiredStatus === "run");
  if (large) await requestOnce(address, "DELETE", `/v1/job/${large.JobID}`);
  // Over the rounds, the new job arrives at all moments of the work that the stop causes.
  await pause((round * 37) % 100);

  const beganAt = performance.now();
  const { method, path, body } = registration(id, { count: 1 });
  const { JobModifyIndex } = (await requestOnce(address, method, path, { body, timeoutMs: MAX_MS })).json;
  const watch = `/v1/job/${id}/allocations?index=${JobModifyIndex}`;
  for (;;) {
    const { json } = await requestOnce(address, "GET", watch, { timeoutMs: MAX_MS });
    if (json.length > 0) return performance.now() - beganAt;
  }
}
