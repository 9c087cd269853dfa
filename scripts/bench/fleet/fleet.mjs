// The processes of a simulated fleet, and the sums of their counts.
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

import { pause } from "../api.mjs";

/** A node holds two connections, and a process has a limit on open files. */
const NODES_PER_PROCESS = 2500;
const NO_PROGRESS_MAX_MS = 180_000;

export class Fleet {
  #processes = [];
  #heartbeatMs = 0;

  /** Registers the nodes. `servers` are HTTP addresses, and each node has room for `tasksMax` tasks. */
  constructor({ nodes, servers, tasksMax }) {
    const script = fileURLToPath(new URL("node-process.mjs", import.meta.url));
    for (let first = 0; first < nodes; first += NODES_PER_PROCESS) {
      const count = Math.min(NODES_PER_PROCESS, nodes - first);
      const prefix = `node-${this.#processes.length}`;
      this.#processes.push(fork(script, [JSON.stringify({ prefix, count, servers, tasksMax })]));
    }
  }

  /** `reported` counts the allocations whose last report a server has accepted. `failures` are by reason. */
  async counts() {
    const all = await this.#request({});
    const names = ["registered", "reported", "sentTwice", "outdated"];
    const sums = names.map((name) => [name, all.reduce((sum, counts) => sum + counts[name], 0)]);
    const failures = {};
    for (const [reason, count] of all.flatMap((counts) => Object.entries(counts.failures)))
      failures[reason] = (failures[reason] ?? 0) + count;
    return { ...Object.fromEntries(sums), failures };
  }

  /** Lets this share of the nodes, from 0 to 1, query the servers for work. Until then they only send heartbeats. */
  async watchAssignments(watchingShare) {
    await this.#request({ watchingShare });
  }

  /** How many nodes use each server. */
  async nodesByServer() {
    const all = await this.#request({ withServers: true });
    return all[0].byServer.map((_, i) => all.reduce((sum, { byServer }) => sum + byServer[i], 0));
  }

  /** The slowest heartbeat since the last call, in ms. */
  async takeSlowestHeartbeatMs() {
    await this.#request({});
    const slowestMs = this.#heartbeatMs;
    this.#heartbeatMs = 0;
    return slowestMs;
  }

  /** Resolves when one of the counts has reached `wanted`. */
  async until(name, wanted) {
    let [last, changedAt] = [-1, 0];
    for (let now; (now = (await this.counts())[name]) < wanted; await pause(100)) {
      if (now !== last) [last, changedAt] = [now, performance.now()];
      if (performance.now() - changedAt > NO_PROGRESS_MAX_MS) throw new Error(`only ${now} of ${wanted} ${name}`);
    }
  }

  async stop() {
    await Promise.all(this.#processes.map((child) => child.kill("SIGKILL") && once(child, "exit")));
  }

  async #request(message) {
    const all = await Promise.all(
      this.#processes.map(async (child) => {
        child.send(message);
        return (await once(child, "message", { signal: AbortSignal.timeout(NO_PROGRESS_MAX_MS) }))[0];
      }),
    );
    this.#heartbeatMs = Math.max(this.#heartbeatMs, ...all.map(({ heartbeatMs }) => heartbeatMs));
    return all;
  }
}
