// Real node agents for a cluster, of the same program as its servers. Start them inside `withCleanUp` of the cluster's
// directory, because their tasks and mounts outlive them.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { checkedGet, until } from "./api.mjs";
import { writeRate } from "./beside.mjs";
import { NOMAD, WITHOUT_CONSUL } from "./cluster.mjs";
import { nodeSecurity } from "./security.mjs";

/** The name, files and first port of a cluster's node agent. Its ten ports follow those of the servers. */
export function describeNode(cluster, index = 0) {
  const name = `node-${index + 1}`;
  const dataDir = join(cluster.directory, name);
  const port = Number(new URL(cluster.servers.at(-1).address).port) + 10 * (index + 1);
  return { name, dataDir, port, file: `${dataDir}.json`, log: `${dataDir}.log` };
}

/** Starts an agent with this configuration, and returns the node with its `process`. */
export function startAgent(cluster, node, configuration) {
  mkdirSync(node.dataDir);
  writeFileSync(node.file, JSON.stringify(configuration));
  cluster.startServer(node);
  return node;
}

/**
 * Starts a node agent with `raw_exec`, and with settings that keep Nomad's on loopback.
 * @param {{ index?: number, engine?: string, extra?: object }} options `engine` is the endpoint of the benchmark's own
 * Docker engine. `extra` has further blocks of the configuration
 */
export function startNodeAgent(cluster, { index, engine, extra } = {}) {
  const node = describeNode(cluster, index);
  // Nomad's Docker driver deletes containers that it does not know, so it never gets the machine's engine.
  const docker = { endpoint: engine, gc: { image: false, dangling_containers: { enabled: false } } };
  return startAgent(cluster, node, {
    name: node.name,
    data_dir: node.dataDir,
    bind_addr: "127.0.0.1",
    log_level: "ERROR",
    disable_update_check: true,
    ports: { http: node.port },
    advertise: { http: "127.0.0.1", rpc: "127.0.0.1", serf: "127.0.0.1" },
    ...(cluster.script === NOMAD && { consul: WITHOUT_CONSUL }),
    client: {
      enabled: true,
      servers: cluster.servers.map(({ rpc }) => rpc),
      network_interface: "lo",
      cpu_total_compute: 4000,
      options: {
        "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean",
        "driver.allowlist": engine === undefined ? "raw_exec" : "raw_exec,docker",
        "driver.raw_exec.enable": "true",
      },
    },
    ...(engine !== undefined && { plugin: [{ docker: { config: docker } }] }),
    ...nodeSecurity(cluster),
    ...extra,
  });
}

/** Waits until this many nodes are ready, and returns their stubs. */
export function untilNodesReady(address, count) {
  return until(`${count} ready nodes`, async () => {
    const ready = (await checkedGet(address, "/v1/nodes")).json.filter(({ Status }) => Status === "ready");
    return ready.length === count && ready;
  });
}

/** Registers a job with so many `raw_exec` tasks that sleep. */
export function scaleSleepers(server, Count) {
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/sleep", args: ["600"] },
    Resources: { CPU: 20, MemoryMB: 16 },
    LogConfig: { MaxFiles: 1, MaxFileSizeMB: 1 },
  };
  const group = { Name: "g", Count, EphemeralDisk: { SizeMB: 10 }, Tasks: [task] };
  const body = JSON.stringify({ Job: { ID: "sleep", Type: "service", Datacenters: ["dc1"], TaskGroups: [group] } });
  const make = () => ({ method: "PUT", path: "/v1/jobs", body });
  return writeRate(server.address, { connections: 1, total: 1, maxMs: 120_000, make });
}
