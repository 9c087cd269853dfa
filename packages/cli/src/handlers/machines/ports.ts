import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createServer, type Server } from "node:net";

import type { Configuration } from "@steppe/agent/configuration";

import { setupErrors } from "./errors.js";

/** The listeners that the cluster's servers must reach, except those that a `running` agent has. */
export function clusterListeners({ server }: Configuration, running?: Configuration): ("http" | "rpc" | "serf")[] {
  const all = server === undefined ? (["http"] as const) : (["http", "rpc", "serf"] as const);
  return all.filter((name) => !running || !clusterListeners(running).includes(name));
}

/**
 * Listens on the agent's ports while `use` runs. Each connection gets a nonce, by which a server can tell that it has
 * reached this machine. @throws `portInUse`
 */
export async function withPortsOpen(
  configuration: Configuration,
  use?: (nonce: string) => Promise<unknown>,
  running?: Configuration,
): Promise<void> {
  const { bind, consulApi } = configuration;
  const listeners = [
    ...clusterListeners(configuration, running).map((name) => bind[name]),
    ...(consulApi && !running?.consulApi ? [consulApi] : []),
  ];
  const nonce = randomUUID();
  const servers: Server[] = [];
  try {
    for (const { host, port } of listeners) {
      const server = createServer((socket) => socket.on("error", () => undefined).end(nonce, () => socket.destroy()));
      servers.push(server);
      await once(server.listen({ host, port }), "listening").catch((error: NodeJS.ErrnoException) => {
        const reason = error.code === "EADDRINUSE" ? "it is in use" : error.message;
        throw setupErrors.portInUse({ host, port, reason }, error);
      });
    }
    await use?.(nonce);
  } finally {
    for (const server of servers) server.close();
  }
}
