// Real clusters of server processes on loopback, by configuration files: started, killed, restarted, removed.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { requestOnce } from "./connection.mjs";
import { endProcess, isRunning, startProcess } from "./processes.mjs";
import { pause } from "./api.mjs";
import { steppe } from "../prepare.mjs";

/** The script that is started as `SCRIPT agent -config=FILE`: this checkout's, unless another one is to be measured. */
export const agentScript = process.env.BENCH_AGENT ?? steppe;
/** As `script`: start the real Nomad from the PATH. */
export const NOMAD = "nomad";
/** As `script`: start the real Consul from the PATH. */
export const CONSUL = "consul";
/** Keeps Nomad from contacting a Consul agent on this machine. */
export const WITHOUT_CONSUL = {
  address: "127.0.0.1:1",
  auto_advertise: false,
  server_auto_join: false,
  client_auto_join: false,
};
const START_TIMEOUT_MS = 30_000;

/**
 * @typedef {{ name: string, address: string, rpc: string, serf: string, consul: string, file: string, log: string, dataDir: string,
 *   process?: import("node:child_process").ChildProcess }} Server
 */

export class Cluster {
  /** @type {Server[]} */
  servers = [];

  /** @param {{ name: string, region?: string, count: number, basePort: number, directory: string, join?: string[], settings?: object, consul?: boolean, script?: string,
   * node?: string, tls?: object, extra?: object }} options `settings` go into the server block, and `extra` beside it. With
   * `consul` the Consul-compatible API is on. `node` runs the script. `tls` is the block of that name. */
  constructor({
    name,
    region = "global",
    count,
    basePort,
    directory,
    join: others = [],
    settings = {},
    consul = false,
    script = agentScript,
    node = process.execPath,
    tls,
    extra = {},
  }) {
    this.script = script;
    this.node = node;
    this.extra = { ...extra, ...(tls && { tls }) };
    this.consul = consul;
    this.settings = settings;
    this.directory = join(directory, name);
    this.others = others;
    this.region = region;
    for (let i = 0; i < count; i++) {
      const port = basePort + 10 * i;
      this.servers.push({
        name: `${name}-${i + 1}`,
        address: `${tls ? "https" : "http"}://127.0.0.1:${port}`,
        rpc: `127.0.0.1:${port + 1}`,
        serf: `127.0.0.1:${port + 2}`,
        consul: `${tls ? "https" : "http"}://127.0.0.1:${script === CONSUL ? port : port + 3}`,
        file: join(this.directory, `${i + 1}.json`),
        log: join(this.directory, `${i + 1}.log`),
        dataDir: join(this.directory, `data-${i + 1}`),
      });
    }
  }

  /** Writes the configurations and starts all servers; with `wait`, resolves when all of them know one leader. */
  async start({ wait = true } = {}) {
    rmSync(this.directory, { recursive: true, force: true });
    for (const server of this.servers) {
      mkdirSync(server.dataDir, { recursive: true });
      writeFileSync(server.file, JSON.stringify(this.#configuration(server), null, 2));
      this.startServer(server);
    }
    if (wait) await this.leaderFirst();
    return this;
  }

  /** The program of the agents and of the command line, with its first arguments. */
  get program() {
    return [NOMAD, CONSUL].includes(this.script) ? [this.script] : [this.node, this.script];
  }

  startServer(server) {
    const [command, ...args] = this.program;
    const flag = this.script === CONSUL ? "-config-file" : "-config";
    server.process = startProcess(command, [...args, "agent", `${flag}=${server.file}`], server.log);
  }

  async kill(server, signal = "SIGKILL") {
    await endProcess(server.process, signal);
  }

  /** The running servers, leader first, once they agree on it. */
  async leaderFirst() {
    const deadline = performance.now() + START_TIMEOUT_MS;
    while (performance.now() < deadline) {
      const up = this.servers.filter((server) => isRunning(server.process));
      if (up.length === 0) break;
      const seen = await Promise.all(up.map((server) => leaderSeenBy(server.address)));
      const leader = up.find((server) => seen.every((address) => address === server.rpc));
      if (leader) return [leader, ...up.filter((server) => server !== leader)];
      await pause(20);
    }
    throw new Error(`no leader within ${START_TIMEOUT_MS / 1000} s; see ${this.directory}/*.log`);
  }

  /** Ends all servers and removes their files. */
  async remove() {
    await Promise.all(this.servers.map((server) => server.process && endProcess(server.process)));
    rmSync(this.directory, { recursive: true, force: true });
  }

  #configuration(server) {
    const [http, rpc, serf] = [server.address, server.rpc, server.serf].map((address) =>
      Number(address.split(":").at(-1)),
    );
    if (this.script === CONSUL) {
      const shared = this.consulConfiguration(server, { http, server: rpc, serf_lan: serf });
      return { ...shared, server: true, bootstrap_expect: this.servers.length };
    }
    return {
      name: server.name,
      region: this.region,
      datacenter: "dc1",
      data_dir: server.dataDir,
      bind_addr: "127.0.0.1",
      log_level: "ERROR",
      disable_update_check: true,
      ...(this.script === NOMAD && { consul: WITHOUT_CONSUL }),
      ports: { http, rpc, serf },
      advertise: { http: `127.0.0.1:${http}`, rpc: server.rpc, serf: server.serf },
      server: {
        enabled: true,
        bootstrap_expect: this.servers.length,
        ...this.settings,
        server_join: { retry_join: [...this.servers.map((peer) => peer.serf), ...this.others], retry_interval: "1s" },
      },
      ...(this.consul
        ? { consul_api: { enabled: true, port: Number(server.consul.split(":").at(-1)), dns: { enabled: false } } }
        : {}),
      limits: { http_max_conns_per_client: 0, rpc_max_conns_per_client: 0 },
      ...this.extra,
    };
  }

  /** The configuration of a Consul agent that joins these servers, with their settings for TLS and ACLs. */
  consulConfiguration({ name, dataDir }, { http, ...ports }, { tls, acl } = this.extra) {
    return {
      node_name: name,
      data_dir: dataDir,
      bind_addr: "127.0.0.1",
      log_level: "ERROR",
      disable_update_check: true,
      ports: { ...(tls ? { http: -1, https: http } : { http }), serf_wan: -1, dns: -1, grpc: -1, ...ports },
      ...(tls && {
        ca_file: tls.ca_file,
        cert_file: tls.cert_file,
        key_file: tls.key_file,
        verify_incoming_rpc: true,
        verify_outgoing: true,
        verify_server_hostname: true,
      }),
      ...(acl && { acl: { ...acl, default_policy: "deny" } }),
      retry_join: this.servers.map((peer) => peer.serf),
      retry_interval: "1s",
      // The timing that Consul's documentation recommends for production.
      performance: { raft_multiplier: 1 },
      limits: { http_max_conns_per_client: 10_000 },
    };
  }
}

async function leaderSeenBy(address) {
  try {
    return (await requestOnce(address, "GET", "/v1/status/leader", { timeoutMs: 2000 })).json;
  } catch {
    return undefined;
  }
}
