import { createCluster } from "@steppe/testing";

import { freePorts } from "../ports.js";
import { jsonOf, until } from "../until.js";

/** A program that gets the steps of a scenario: Steppe, or a real Nomad, Consul or Vault. */
export class Target {
  readonly address: string;
  readonly stop: () => Promise<void>;
  /** Sent with every request, unless it is empty. */
  token = "";
  /** Sends a signal to the program, if it is a process of its own. */
  signal: ((signal: NodeJS.Signals) => void) | undefined;
  /** Kills a program that is a process of its own, and starts it again with its data after `whileDown`. */
  killAndRestart: ((whileDown: () => Promise<unknown>) => Promise<void>) | undefined;

  constructor(address: string, stop: () => Promise<void>) {
    this.address = address;
    this.stop = stop;
  }

  /** `request("PUT /v1/kv/a", "text")`. A body that is not a string is sent as JSON. */
  request(line: string, body?: unknown): Promise<Response> {
    const [method, path] = line.split(" ");
    return fetch(`${this.address}${path}`, {
      method,
      headers: this.token === "" ? {} : { Authorization: `Bearer ${this.token}` },
      body: body === undefined || typeof body === "string" ? body : JSON.stringify(body),
      signal: AbortSignal.timeout(60_000),
    });
  }

  /** The JSON of a request that must succeed. */
  async json<T>(line: string, body?: unknown): Promise<T> {
    return jsonOf<T>(await this.request(line, body));
  }

  /** The status and the body of a request, such as `404 job not found`. */
  async text(line: string, body?: unknown): Promise<string> {
    const response = await this.request(line, body);
    return `${response.status} ${await response.text()}`.trim();
  }
}

/**
 * Starts Steppe in this process, as the counterpart of one Nomad that is server and client, or of one Consul server.
 */
export async function startSteppe(api: "nomad" | "consul"): Promise<Target> {
  if (api === "nomad") {
    const cluster = await createCluster();
    return new Target(cluster.address, () => cluster.stop());
  }
  const port = await freePorts();
  const configuration = { consul_api: { enabled: true, port, dns: { enabled: false } } };
  const cluster = await createCluster({ nodes: 0, configuration });
  const target = new Target(`http://127.0.0.1:${port}`, () => cluster.stop());
  await waitForConsulNode(target);
  return target;
}

/** Starts one agent that is server and node. With `acl`, the target has a management token. */
export async function startSingleAgent(acl = false): Promise<Target> {
  const client = { enabled: true, network_interface: "lo", options: { "driver.raw_exec.enable": "true" } };
  const cluster = await createCluster({ nodes: 0, acl, configuration: { client } });
  const target = new Target(cluster.address, () => cluster.stop());
  target.token = cluster.token ?? "";
  await until(async () => (await target.json<{ Status: string }[]>("GET /v1/nodes"))[0]?.Status === "ready", "a node");
  return target;
}

/** Sessions need the server's own node in the catalog. */
export async function waitForConsulNode(target: Target): Promise<void> {
  await until(async () => (await target.json<unknown[]>("GET /v1/health/state/passing")).length > 0, "a healthy node");
}
