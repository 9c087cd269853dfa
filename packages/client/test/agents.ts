import { seededRandom, systemClock } from "@steppe/shared";

import { createClient } from "../src/client.js";
import { type Client } from "../src/client-interface.js";
import type { ClientConfig } from "../src/config/config.js";
import { HOOKS } from "../src/hook-list.js";
import { FakeServer } from "./fake-server.js";
import { quietLogger, removeTemporaryDirectories } from "./fixtures.js";

const random = seededRandom(102);

const clients: Client[] = [];
const servers: FakeServer[] = [];

export async function startServer(): Promise<FakeServer> {
  const server = await FakeServer.start();
  servers.push(server);
  return server;
}

export async function startClient(
  addresses: () => string[],
  dataDir: string,
  config: ClientConfig = {},
  logger = quietLogger,
  hooks = HOOKS,
  clock = systemClock,
): Promise<Client> {
  const client = createClient({
    config: { network_interface: "lo", ...config },
    servers: addresses,
    dataDir,
    clock,
    random,
    logger,
    nodeName: "n1",
    region: "global",
    datacenter: "dc1",
    httpAdvertiseAddress: "127.0.0.1:4646",
    devMode: true,
    hooks,
  });
  clients.push(client);
  await client.start();
  return client;
}

/** Ends what a test has started, tasks included. */
export async function stopAgents(): Promise<void> {
  for (const client of clients.splice(0)) await client.stop({ leaveTasksRunning: false });
  for (const server of servers.splice(0)) await server.close();
  await removeTemporaryDirectories();
}
