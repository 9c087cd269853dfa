import type { ClusterAuthority } from "@steppe/structs";

import type { Connection } from "./connection.js";
import { readContext, writeContext } from "./contexts.js";

const INTERVAL_MS = 3_600_000;
const TIMEOUT_MS = 2000;

/** The `host:port` under which a context or an invitation looks for the cluster. */
export const contextServers = ({ NamedAddress, Servers }: ClusterAuthority): readonly string[] =>
  NamedAddress ? [NamedAddress, ...Servers] : Servers;

/** Updates a context at most once an hour, so that it follows rotations of the authority and changes of servers. */
export async function refreshContext(api: Connection): Promise<void> {
  const { context } = api.settings;
  if (context?.refresh === undefined || Math.abs(Date.now() - context.refresh.lastMs) < INTERVAL_MS) return;
  try {
    const request = { query: { region: undefined }, timeoutMs: TIMEOUT_MS };
    const authority = await api.request("getClusterAuthority", request);
    // The user may have replaced the context while a long command ran.
    if (readContext(context.name).refresh?.lastMs !== context.refresh.lastMs) return;
    // A server that has just started knows only itself.
    const addresses =
      context.refresh.addresses && authority.Servers.length > 1
        ? contextServers(authority).map((server) => `https://${server}`)
        : context.addresses;
    await writeContext(
      { ...context, addresses, refresh: { ...context.refresh, lastMs: Date.now() } },
      authority.RootCertificates,
    );
  } catch {
    // The command itself has succeeded, and the next one tries again.
  }
}
