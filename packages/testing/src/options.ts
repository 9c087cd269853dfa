import type { ConfigurationFile } from "@steppe/agent";

import { errors } from "./errors.js";

export interface ClusterOptions {
  /** The number of servers, usually 1, 3 or 5; 1 by default. They form one region. */
  readonly servers?: number;
  /** Node agents; 1 by default. They have the drivers `mock_driver` and `raw_exec`. */
  readonly nodes?: number;
  /** Switches ACLs on and bootstraps them: `cluster.token` is the management token, which `cluster.api` uses. */
  readonly acl?: boolean;
  /** Settings for every agent, with the keys of the configuration file. They override the cluster's defaults. */
  readonly configuration?: ConfigurationFile;
  /** The level of the agents' log on standard output: TRACE, DEBUG, INFO, WARN or ERROR; OFF by default. */
  readonly logLevel?: string;
  /** How long `createCluster` waits for a leader and for every node to be ready; two minutes by default. */
  readonly readyTimeoutMs?: number;
}

const OPTIONS: Readonly<Record<keyof ClusterOptions, true>> = {
  servers: true,
  nodes: true,
  acl: true,
  configuration: true,
  logLevel: true,
  readyTimeoutMs: true,
};
const SERVERS_MAX = 7;
const NODES_MAX = 50;

export interface Counts {
  readonly servers: number;
  readonly nodes: number;
}

/** @throws `option`, `count` */
export function countsOf(options: ClusterOptions): Counts {
  // Plain JavaScript has no type check: a misspelt `servers` would silently give one server.
  const unknown = Object.keys(options).find((name) => !Object.hasOwn(OPTIONS, name));
  if (unknown !== undefined) throw errors.option({ name: unknown, known: Object.keys(OPTIONS).join(", ") });
  const { servers = 1, nodes = 1 } = options;
  check("servers", servers, 1, SERVERS_MAX);
  check("nodes", nodes, 0, NODES_MAX);
  return { servers, nodes };
}

function check(name: string, value: number, least: number, most: number): void {
  if (!Number.isInteger(value) || value < least || value > most)
    throw errors.count({ name, least, most, value: String(value) });
}
