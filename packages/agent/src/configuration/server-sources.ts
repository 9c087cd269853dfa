// Where an agent learns the addresses of servers: from its configuration, from commands, or from a Consul.
import type { ConsulSettings } from "@steppe/client";

import { externalConsul } from "./external-consul.js";
import { type ConfigurationFile, SETTINGS } from "./settings.js";

const EXEC = "exec=";

/** The sources that have to be asked while the agent runs. */
export interface Discovery {
  /** Each is a program and its arguments. */
  readonly commands: readonly (readonly string[])[];
  readonly consul: ConsulSettings | undefined;
}

interface ServerSources extends Discovery {
  readonly addresses: readonly string[];
}

/** Consul is asked only if nothing is listed, so that a second cluster in the same Consul attracts no listed agent. */
function sourcesOf(listed: readonly string[], consul: ConsulSettings | undefined): ServerSources {
  return {
    addresses: listed.filter((entry) => !entry.startsWith(EXEC)),
    // As in Nomad, there is no shell and no quoting.
    commands: listed
      .filter((entry) => entry.startsWith(EXEC))
      .map((entry) => entry.slice(EXEC.length).trim().split(/\s+/)),
    consul: listed.length === 0 ? consul : undefined,
  };
}

export function serverSources(file: ConfigurationFile): ServerSources {
  const server = SETTINGS.properties.server.settle(file.server);
  const consul = externalConsul(file);
  const listed = [server.server_join, server].flatMap(({ retry_join, start_join }) => [...retry_join, ...start_join]);
  return sourcesOf(listed, consul?.server_auto_join && server.bootstrap_expect !== 1 ? consul : undefined);
}

export function clientSources(file: ConfigurationFile): ServerSources {
  const { servers, server_join: join } = SETTINGS.properties.client.settle(file.client);
  const consul = externalConsul(file);
  const isAlone = file.server?.enabled !== true;
  return sourcesOf(
    [...servers, ...join.retry_join, ...join.start_join],
    consul?.client_auto_join && isAlone ? consul : undefined,
  );
}

export const needsDiscovery = ({ commands, consul }: Discovery): boolean => commands.length > 0 || consul !== undefined;

export const canFindServers = (sources: ServerSources): boolean =>
  sources.addresses.length > 0 || needsDiscovery(sources);

/** The warning for a server that has no way into a cluster. `bootstrapExpect` is undefined for a node. */
export function loneServerWarning(file: ConfigurationFile, bootstrapExpect: number | undefined): string | undefined {
  if (bootstrapExpect === undefined || bootstrapExpect === 1 || canFindServers(serverSources(file))) return undefined;
  const [awaited, alternative] =
    bootstrapExpect === 0
      ? ["a cluster to join", ", or bootstrap_expect = 1 for a single server"]
      : [`${bootstrapExpect} servers`, ""];
  return (
    `this server waits for ${awaited}, and knows no other server, so it has no leader unless the others contact it: ` +
    `set server_join.retry_join, or consul.address to find them there${alternative}`
  );
}
