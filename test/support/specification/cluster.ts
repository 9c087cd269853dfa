import { mergeConfiguration } from "@steppe/agent";
import { createCluster, type Cluster, type ConfigurationFile } from "@steppe/testing";

import { TWO_REGIONS } from "../../../cluster/topology.mjs";
import { type AgentPlan, Processes } from "../processes/processes.js";
import { until } from "../until.js";
import { freePorts } from "../ports.js";

/** An agent that is server and node in one, with the three APIs that it speaks. */
export interface Agent {
  /** `http://127.0.0.1:PORT` of Nomad's API; those of Consul and of the Controller likewise. */
  readonly nomad: string;
  readonly consul: string;
  readonly controller: string;
  /** `clock.advance("5m")` lets minutes pass at once; `token` is the management token, where ACLs are on; `stop()` ends the agent. */
  readonly cluster: Cluster;
}

/** Starts an agent in this process; resolves when it leads and its node takes work. `configuration` is added to its own. */
export async function startAgent(configuration: ConfigurationFile = {}): Promise<Agent> {
  const port = await freePorts(2);
  const own: ConfigurationFile = {
    client: { enabled: true, options: { "driver.raw_exec.enable": "true", "driver.mock_driver.enable": "true" } },
    consul_api: { enabled: true, port, dns: { enabled: false } },
    controller_api: { enabled: true, port: port + 1 },
  };
  const cluster = await createCluster({
    nodes: 0,
    acl: configuration.acl?.enabled === true,
    configuration: mergeConfiguration(own, configuration),
  });
  const ready = async (): Promise<boolean> => {
    const { data } = await cluster.api.get<{ Status: string }[]>("/v1/nodes");
    return data[0]?.Status === "ready";
  };
  await until(ready, "the agent's node to be ready");
  return {
    nomad: cluster.address,
    consul: `http://127.0.0.1:${port}`,
    controller: `http://127.0.0.1:${port + 1}`,
    cluster,
  };
}

/**
 * Starts the three servers `global-1` to `global-3` and, in a region of its own, `eu-1`: each is a process, for what is said about servers that
 * fail or ask each other. `processes.agent("eu-1").consul` is where its API of Consul listens.
 */
export async function startServers(config: object = {}): Promise<Processes> {
  const servers = await Processes.layOut(TWO_REGIONS.slice(0, 4) as AgentPlan[], { config });
  servers.startAll();
  await Promise.all([servers.waitForLeader("global"), servers.waitForLeader("eu")]);
  return servers;
}

export interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
  /** What the text says; undefined where it isn't JSON. */
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- each test knows what it has asked for
  readonly json: any;
}

/** Asks as the documents write it: `ask(agent.nomad, "GET /v1/jobs?namespace=qa")`. A body that isn't text is sent as JSON. */
export async function ask(
  origin: string,
  request: `${"GET" | "HEAD" | "PUT" | "POST" | "DELETE" | "PATCH"} /${string}`,
  { body, headers = {} }: { body?: unknown; headers?: Record<string, string> } = {},
): Promise<Answer> {
  const [method, path] = request.split(/ (.*)/s) as [string, string];
  const response = await fetch(`${origin}${path}`, {
    method,
    headers,
    signal: AbortSignal.timeout(120_000),
    ...(body === undefined ? {} : { body: typeof body === "string" ? body : JSON.stringify(body) }),
  });
  const text = await response.text();
  return { status: response.status, headers: response.headers, text, json: parse(text) };
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
