// A server and two nodes with ACLs, each node with a bridge of its own. Both nodes have the address of an interface
// that leads nowhere, so that all traffic stays on this machine.
import { execFileSync } from "node:child_process";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";

import { parseJobFile } from "@steppe/hcl";
import type { Allocation, Job } from "@steppe/structs";

import { findNodeNetworks } from "../../../../packages/client/src/network/node-networks.js";
import { quietLogger } from "../../../../packages/client/test/fixtures.js";
import { Processes } from "../../processes/processes.js";
import { freePorts } from "../../ports.js";
import { until } from "../../until.js";
import { Target } from "../target.js";

const { attributes } = await findNodeNetworks({}, quietLogger);
export const missingBridge =
  attributes["steppe.bridge.missing"] ?? (existsSync("/usr/sbin/ip") ? undefined : "iproute2 is not installed");

/** Runs of this test on one machine share its interfaces: each has names and addresses of its own. */
const INTERFACE = "mesh";
const NODES = ["a", "b"];
export const NODE_ADDRESS = "198.19.1.1";

const ip = (...args: string[]) => execFileSync("ip", args);

/**
 * Answers with its allocation. `?call=URL` fetches that on a new connection, and `?env` shows its variables.
 * `?health=STATUS` sets the answer of `/health`, and after `?deaf` it no longer listens.
 */
const APPLICATION = `http.createServer((request, response) => {
  const query = new URL(request.url, "http://x").searchParams;
  if (query.has("health")) globalThis.health = Number(query.get("health"));
  if (request.url === "/health") return response.writeHead(globalThis.health ?? 200).end();
  if (query.has("deaf")) setTimeout(() => {}, 1e9), request.socket.server.close();
  if (query.has("env")) return response.end(JSON.stringify(process.env));
  if (!query.has("call")) return response.end(process.env.NOMAD_ALLOC_ID);
  const options = { agent: false, socketPath: query.get("socket") ?? undefined };
  http.get(query.get("call"), options, (answer) => answer.pipe(response.writeHead(answer.statusCode)))
    .on("error", (error) => response.writeHead(502).end(error.code));
}).listen(8080, process.env.HOST)`;

export const applicationTask = (host: string): string => `task "app" {
  driver = "raw_exec"
  config {
    command = ${JSON.stringify(process.execPath)}
    args    = ["-e", ${JSON.stringify(APPLICATION)}]
  }
  env { HOST = "${host}" }
  resources {
    cpu    = 20
    memory = 32
  }
}`;

/** The body of a request on a new connection. For a failure it is the status or the error's code. */
export function fetchText(address: string, path = "/"): Promise<string> {
  return new Promise((resolve) => {
    const fail = (error: NodeJS.ErrnoException) => resolve(`failed: ${error.code}`);
    get(`http://${address}${path}`, { agent: false }, (response) => {
      const prefix = response.statusCode === 200 ? "" : `failed: ${response.statusCode} `;
      response.toArray().then((chunks) => resolve(prefix + chunks.join("")), fail);
    }).on("error", fail);
  });
}

export function addressOf({ AllocatedResources }: Allocation, label: string): string {
  const port = AllocatedResources.Shared.Ports?.find(({ Label }) => Label === label);
  return `${port?.HostIP}:${port?.Value}`;
}

export async function startMeshCluster(more: { config?: object; client?: object } = {}) {
  ip("link", "add", INTERFACE, "type", "bridge");
  ip("address", "add", `${NODE_ADDRESS}/32`, "dev", INTERFACE);
  ip("link", "set", INTERFACE, "up");
  const cluster = await Processes.layOut(
    [
      { name: "s", region: "global", role: "server" },
      ...NODES.map((name) => ({ name, region: "global", role: "client" as const })),
    ],
    {
      config: { acl: { enabled: true }, ...more.config },
      server: { heartbeat_grace: "1h" },
      client: { network_interface: INTERFACE, cpu_total_compute: 10_000, ...more.client },
    },
  );
  for (const [at, name] of NODES.entries()) {
    const { file, config } = cluster.agent(name) as { file: string; config: { client: object } };
    const bridge = { bridge_network_name: INTERFACE + name, bridge_network_subnet: `10.${217 + at}.1.0/24` };
    const consul_api = { enabled: true, port: await freePorts(), dns: { port: await freePorts() } };
    writeFileSync(file, JSON.stringify({ ...config, consul_api, client: { ...config.client, ...bridge } }));
  }
  const consul = new Target(`http://${cluster.agent("s").consul}`, () => Promise.resolve());
  const allocations = async (id: string) =>
    (await cluster.json<(Allocation & { JobVersion: number })[]>("s", `/v1/job/${id}/allocations`)).filter(
      (one) => one.DesiredStatus === "run",
    );
  return {
    cluster,
    consul,
    async start() {
      cluster.startAll();
      await cluster.waitForLeader("global");
      const bootstrap = () => cluster.json<{ SecretID: string }>("s", "/v1/acl/bootstrap", { method: "PUT" });
      consul.token = cluster.token = (await until(bootstrap, "a token")).SecretID;
      await cluster.waitForNodes("s", NODES.length);
    },
    /** Registers a job file, and returns its allocations once all are healthy. */
    async run(text: string): Promise<Allocation[]> {
      const Job = parseJobFile(text, { filename: "job.nomad.hcl", canonicalize: true, nowMs: () => 0 }) as Job;
      for (const group of Job.TaskGroups) group.Update!.MinHealthyTime = 1e8;
      await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
      const count = Job.TaskGroups.reduce((sum, { Count }) => sum + Count, 0);
      const { Version } = await cluster.json<Job>("s", `/v1/job/${Job.ID}`);
      const healthy = await until(async () => {
        const found = (await allocations(Job.ID)).filter(
          (one) => one.DeploymentStatus?.Healthy && one.JobVersion === Version,
        );
        return found.length === count && found;
      }, `healthy allocations of ${Job.ID}`);
      const full = await Promise.all(healthy.map(({ ID }) => cluster.json<Allocation>("s", `/v1/allocation/${ID}`)));
      return full.sort((a, b) => a.Name.localeCompare(b.Name));
    },
    intend: (source: string, destination: string, Action: "allow" | "deny") =>
      consul.json(`PUT /v1/connect/intentions/exact?source=${source}&destination=${destination}`, { Action }),
    async dispose() {
      try {
        for (const name of NODES) if (!cluster.isRunning(name)) cluster.start(name);
        for (const { ID, Namespace } of await cluster.json<Job[]>("s", "/v1/jobs?namespace=*"))
          await cluster.json("s", `/v1/job/${ID}?namespace=${Namespace}&no_shutdown_delay=true`, { method: "DELETE" });
        const isGone = ({ ID, ClientStatus }: Allocation) =>
          ["complete", "failed"].includes(ClientStatus) && !existsSync(`/run/netns/${ID}`);
        await until(
          async () => (await cluster.json<Allocation[]>("s", "/v1/allocations?namespace=*")).every(isGone),
          "all to stop",
        );
      } finally {
        await cluster.dispose();
        for (const name of [INTERFACE, ...NODES.map((node) => INTERFACE + node)]) {
          if (existsSync(`/sys/class/net/${name}`)) ip("link", "delete", name);
          rmSync(`/var/run/cni/${name}`, { recursive: true, force: true });
        }
      }
    },
  };
}
