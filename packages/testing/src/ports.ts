import { type AddressInfo, connect, createServer, type Server } from "node:net";

import { errors } from "./errors.js";

/**
 * Ports come in blocks from 10100 to 19799. That is below the dynamic ports of tasks and below the kernel's ephemeral
 * ports, so no outgoing connection and no `listen(0)` takes one while an agent starts or restarts. It is above 10080,
 * the highest port that `fetch` and browsers refuse to connect to.
 */
const FIRST_PORT = 10_100;
const BLOCK_SIZE = 50;
const BLOCKS = 194;
/**
 * A process owns a block while it listens on the block's lock port. The kernel releases the lock if the process dies.
 */
const FIRST_LOCK_PORT = FIRST_PORT + BLOCKS * BLOCK_SIZE;

/** A block whose probe takes longer is passed over. That costs nothing but time if the machine was only busy. */
const PROBE_TIMEOUT_MS = 2000;

/** Each search begins after the last reservation, so that a new cluster does not reuse a stopped one's addresses. */
let nextBlock = process.pid % BLOCKS;

export interface ReservedPorts {
  /** The first of the consecutive ports. */
  readonly first: number;
  release(): Promise<void>;
}

/**
 * Reserves consecutive free ports on loopback against all other callers on this machine.
 * @throws `noPorts`
 */
export async function reservePorts(count: number): Promise<ReservedPorts> {
  const blocks = Math.ceil(count / BLOCK_SIZE);
  for (let attempt = 0; attempt < BLOCKS && blocks <= BLOCKS; attempt++) {
    const block = nextBlock + blocks > BLOCKS ? 0 : nextBlock;
    nextBlock = block + blocks;
    const locks = await listenOnAll(FIRST_LOCK_PORT + block, blocks);
    if (locks === undefined) continue;
    const first = FIRST_PORT + block * BLOCK_SIZE;
    if (await areUsable(first, count)) return { first, release: () => closeAll(locks) };
    await closeAll(locks);
  }
  throw errors.noPorts({ count, first: FIRST_PORT, last: FIRST_LOCK_PORT - 1 });
}

/**
 * Other programs know nothing of the locks, so one may listen on a port. A firewall rule may also forward a port that
 * nobody listens on: container engines publish ports that way, and the rule outlasts a test that was killed.
 */
async function areUsable(first: number, count: number): Promise<boolean> {
  const servers = await listenOnAll(first, count);
  if (servers === undefined) return false;
  const reached = await Promise.all(servers.map(isReached));
  await closeAll(servers);
  return reached.every(Boolean);
}

/** Whether a connection to the server's port arrives at the server. */
function isReached(server: Server): Promise<boolean> {
  const { address, port } = server.address() as AddressInfo;
  return new Promise((resolve) => {
    server.once("connection", () => resolve(true));
    const socket = connect({ host: address, port, timeout: PROBE_TIMEOUT_MS });
    socket.on("timeout", () => socket.destroy());
    // The server resets the connection, and the socket closes after every error.
    socket.on("error", () => undefined).on("close", () => resolve(false));
    socket.resume();
  });
}

/** Listens on all of these ports, or on none. */
async function listenOnAll(first: number, count: number): Promise<Server[] | undefined> {
  const attempts = await Promise.all(Array.from({ length: count }, (_, offset) => listen(first + offset)));
  const servers = attempts.filter((server) => server !== undefined);
  if (servers.length === count) return servers;
  await closeAll(servers);
  return undefined;
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise((resolve) => {
    // A reset leaves no connection in TIME_WAIT, which would keep some programs from listening on the port.
    const server = createServer((socket) => socket.resetAndDestroy()).unref();
    server.once("error", () => resolve(undefined));
    // In a worker of `node:cluster` the port would otherwise be shared with the other workers.
    server.listen({ port, host: "127.0.0.1", exclusive: true }, () => resolve(server));
  });
}

async function closeAll(servers: readonly Server[]): Promise<void> {
  await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
}
