import { mkdir } from "node:fs/promises";

import type { Client } from "@steppe/client";
import { ConsulApi, NodeConsulApi } from "@steppe/consul";
import type { MetricsRegistry } from "@steppe/nomad";
import { type ApiRequest, type ApiResponse, withChanges } from "@steppe/pipeline";
import { CONSUL_AGENT_PREFIX, CONSUL_PREFIX, splitAddress } from "@steppe/api";

import type { AgentParts } from "../parts.js";
import { version } from "../version.js";
import { type SharedApiDependencies, sideApiOptions, startOptional } from "./optional-api.js";
import { consulWebInterface } from "./web-interface.js";

/** Creates this server's Consul-compatible API. Without a listener, it still serves forwarded requests. */
export function makeConsulApi(
  parts: AgentParts,
  shared: SharedApiDependencies,
  leaderWaitMs: number,
  client: () => Client | undefined,
): ConsulApi {
  const { configuration, directory } = parts;
  const { consulApi } = configuration;
  return new ConsulApi({
    ...sideApiOptions(parts, consulApi ?? NO_LISTENER, shared, { prefix: CONSUL_PREFIX, leaderWaitMs }),
    directory: directory.subdirectory("consul"),
    nodeName: configuration.name,
    address: splitAddress(configuration.advertise.http).host,
    mounts: consulWebInterface(configuration.bind.http.port),
    ownNode: () => client()?.node,
    ...consulApi,
  });
}

const NO_LISTENER = { host: "", port: 0, optional: true };

/** Starts the API's listener, if it is enabled. */
export async function startConsulApi(api: ConsulApi, parts: AgentParts): Promise<void> {
  const { configuration, directory } = parts;
  if (configuration.consulApi === undefined) return;
  await mkdir(directory.subdirectory("consul"), { recursive: true });
  await startOptional(parts, api, configuration.consulApi, "Consul", "consul_api");
}

/** The node agent's services that its Consul API uses. */
export interface NodeConsulParts {
  /** Forwards a request to a server. */
  readonly forward: (request: ApiRequest) => Promise<ApiResponse>;
  readonly metrics: MetricsRegistry;
}

/** Starts the Consul-compatible API of an agent without a server. Undefined if it is disabled. */
export async function startNodeConsulApi(
  parts: AgentParts,
  client: Client,
  { forward, metrics }: NodeConsulParts,
): Promise<NodeConsulApi | undefined> {
  const { configuration, directory, clock, random, logger, listener, audit, reload, leave } = parts;
  const { consulApi, region, name, advertise, bind } = configuration;
  if (consulApi === undefined) return undefined;
  const registrations = directory.subdirectory("consul");
  await mkdir(registrations, { recursive: true });
  const api = new NodeConsulApi({
    ...consulApi,
    region,
    nodeName: name,
    address: splitAddress(advertise.http).host,
    mounts: consulWebInterface(bind.http.port),
    directory: registrations,
    expectsAcls: configuration.settings.acl.enabled,
    listener,
    audit,
    clock,
    random,
    logger,
    ownNode: () => client.node,
    silentMs: () => client.stats().lastContactMs,
    node: () => ({ id: client.nodeId, secret: client.secretId }),
    forward: (request) => forward(withChanges(request, { path: CONSUL_AGENT_PREFIX + request.path })),
    context: { config: { version: version() }, agent: { reload, leave }, metrics },
  });
  await startOptional(parts, api, consulApi, "Consul", "consul_api");
  return api;
}
