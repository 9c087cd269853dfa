// A node agent without tasks. The parts that talk to servers are the agent's own, so protocol and timing are real.
import { randomUUID } from "node:crypto";

import { createJsonTransport, nodeInstance } from "../../../packages/api/dist/index.js";
import { AssignmentWatch } from "../../../packages/client/dist/servers/assignment-watch.js";
import { Registration } from "../../../packages/client/dist/servers/registration.js";
import { ServerPool } from "../../../packages/client/dist/servers/server-pool.js";
import { UpdateQueue } from "../../../packages/client/dist/servers/update-queue.js";
import * as events from "../../../packages/client/dist/tasks/task-events.js";
import { systemClock as clock, systemRandom as random } from "../../../packages/shared/dist/index.js";
import { TASK_MHZ } from "./jobs.mjs";

const START_MS = 100;
const MIN_HEALTHY_MS = 10_000;
const logger = { debug() {}, info() {}, warn() {}, error() {} };

export class SimulatedNode {
  #counts;
  #queue;
  /** The `AllocModifyIndex` of each allocation that a server has sent in full. */
  #received = new Map();
  #started = new Set();

  /** `counts` is shared by the nodes of a process. */
  constructor({ name, servers, tasksMax, counts }) {
    const row = describeNode(name, tasksMax);
    const inner = createJsonTransport();
    const transport = { request: (request) => this.#observe(request, inner.request(request)) };
    this.#counts = counts;
    this.pool = new ServerPool({ transport, configured: () => servers, secretId: row.SecretID, logger });
    const common = { pool: this.pool, nodeId: row.ID, clock, random, logger };
    const cluster = { accepted() {}, refused() {} };
    const instance = { id: nodeInstance({ startedMs: clock.nowMs(), location: "0", random: row.ID.slice(0, 8) }) };
    this.registration = new Registration({ ...common, node: () => row, proof: identityInMemory(), cluster, instance });
    const reconnectDelayMs = () => this.registration.reconnectDelayMs();
    this.#queue = new UpdateQueue({ ...common, reconnectDelayMs });
    this.watch = new AssignmentWatch({
      ...common,
      reconnectDelayMs,
      onAssignments: (assignments) => Promise.resolve(this.#reconcile(assignments)),
      onUnknownNode: () => this.registration.renew(),
    });
  }

  async #observe({ path, body, signal }, pending) {
    const counts = this.#counts;
    const beganAt = performance.now();
    try {
      const response = await pending;
      // The leader refuses a node's first report in each term, and the node sends it again.
      const isAccepted = path.endsWith("/allocations") && response.data?.RepeatInTerm === undefined;
      if (isAccepted) counts.reported += body.Allocs.filter(isLastReport).length;
      if (path.includes("/assignments")) for (const row of response.data) if (row.NodeID) this.#noteFullRow(row);
      return response;
    } catch (error) {
      if (!signal?.aborted) this.#noteFailure(path, error);
      throw error;
    } finally {
      if (path.endsWith("/heartbeat")) counts.heartbeatMs = Math.max(counts.heartbeatMs, performance.now() - beganAt);
    }
  }

  /** Counts failures by their endpoint and reason, without the numbers that differ between requests. */
  #noteFailure(path, { message }) {
    const text = message.replace(/^[A-Z]+ \S+: /, "").replaceAll(/[\da-f-]{36}|[\d.]+:\d+/g, "...");
    const reason = `${/(\w+)(\?|$)/.exec(path)?.[1]}: ${text}`;
    this.#counts.failures[reason] = (this.#counts.failures[reason] ?? 0) + 1;
  }

  #noteFullRow({ ID, AllocModifyIndex }) {
    if (this.#received.get(ID) === AllocModifyIndex) this.#counts.sentTwice++;
    this.#received.set(ID, AllocModifyIndex);
  }

  #reconcile(assignments) {
    // No allocation is ever removed, so a list that lacks one is older than an earlier list.
    if (assignments.length < this.#started.size) this.#counts.outdated++;
    const fresh = assignments.filter(({ ID, DesiredStatus }) => DesiredStatus === "run" && !this.#started.has(ID));
    if (fresh.some(({ Job }) => !Job)) return "incomplete";
    for (const { ID, DeploymentID } of fresh) {
      this.#started.add(ID);
      setTimeout(() => this.#run(ID, Boolean(DeploymentID)), START_MS);
    }
    return fresh.length > 0 ? "changed" : "unchanged";
  }

  /** Reports the task as running and, in a deployment, later as healthy. */
  #run(ID, isDeployed) {
    const drafts = [events.received(), events.taskSetup("Building Task Directory"), events.started()];
    const Events = drafts.map((draft) => events.taskEvent(draft, clock));
    const TaskStates = { t: { State: "running", StartedAt: new Date().toISOString(), Events } };
    const update = {
      ID,
      ClientStatus: "running",
      ClientDescription: "Tasks are running",
      TaskStates,
      NetworkStatus: {},
    };
    const report = (Healthy) => {
      const health = isDeployed && { DeploymentStatus: { Healthy, Timestamp: new Date().toISOString() } };
      this.#queue.add(ID, () => ({ ...update, ...health }));
    };
    report(null);
    if (isDeployed) setTimeout(report, MIN_HEALTHY_MS, true);
  }
}

const isLastReport = ({ DeploymentStatus }) => DeploymentStatus?.Healthy !== null;

function identityInMemory() {
  let request = { WantsIdentity: true };
  return { credentials: () => ({}), renewalRequest: () => request, accept: () => void (request = {}) };
}

/** About as large as the row of a real machine. */
function describeNode(name, tasksMax) {
  const driver = { Detected: true, Healthy: true, HealthDescription: "Healthy", UpdateTime: new Date().toISOString() };
  const attributes = Array.from({ length: 52 }, (_, i) => [`some.attribute.${i}`, `a value of usual size ${i}`]);
  return {
    ID: randomUUID(),
    SecretID: randomUUID(),
    Name: name,
    Datacenter: "dc1",
    NodePool: "default",
    ComputedClass: "v1:1",
    HTTPAddr: "127.0.0.1:1",
    Attributes: {
      "kernel.name": "linux",
      "nomad.version": "1.10.5",
      "driver.raw_exec": "1",
      "unique.hostname": name,
      ...Object.fromEntries(attributes),
    },
    Drivers: Object.fromEntries(["raw_exec", "exec", "java", "docker"].map((kind) => [kind, driver])),
    NodeResources: {
      // The half task that remains is room for system jobs.
      Cpu: { CpuShares: (tasksMax + 0.5) * TASK_MHZ, TotalCpuCores: 2, ReservableCpuCores: [0, 1] },
      Memory: { MemoryMB: 64_000 },
      Disk: { DiskMB: 100_000 },
      MinDynamicPort: 20_000,
      MaxDynamicPort: 32_000,
    },
  };
}
