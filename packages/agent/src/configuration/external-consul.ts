import { CONSUL, type ConsulSettings } from "@steppe/client";

import type { ConfigurationFile } from "./settings.js";

/** The settings of the Consul that the configuration names. Undefined if the node uses the built-in catalog. */
export function externalConsul(file: ConfigurationFile): ConsulSettings | undefined {
  const settings = CONSUL.settle(file.consul);
  return settings.enabled === false || reasonToIgnore(file) !== undefined ? undefined : settings;
}

/** The keys of the `consul` block that have no effect in this configuration, each with the reason. */
export function ignoredConsulSettings(file: ConfigurationFile): [name: string, reason: string][] {
  if (file.consul?.enabled === false) return [];
  const rows: Readonly<Record<string, { instead?: string }>> = CONSUL.properties;
  const isServerOnly = file.server?.enabled === true && file.client?.enabled !== true;
  const ofBlock = reasonToIgnore(file);
  return Object.keys(file.consul ?? {}).flatMap((key): [string, string][] => {
    if (!Object.hasOwn(rows, key)) return [[`consul.${key}`, "there is no such setting"]];
    const reason = ofBlock ?? (isServerOnly && key === "max_watches" ? "only nodes render templates" : undefined);
    return reason === undefined || rows[key]?.instead !== undefined ? [] : [[`consul.${key}`, reason]];
  });
}

function reasonToIgnore(file: ConfigurationFile): string | undefined {
  const { address, enabled, name } = CONSUL.settle(file.consul);
  if (address === undefined) return "without consul.address, jobs use the built-in catalog";
  if (name !== "default") return 'a node can use one Consul, so keep only the block named "default"';
  // Released versions ignored the block, so this combination has always meant the built-in catalog.
  if (enabled === undefined && file.consul_api?.enabled === true)
    return "with consul_api, jobs use the built-in catalog. Set consul.enabled = true to use that Consul instead";
  return undefined;
}
