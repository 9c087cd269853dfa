import { type Server as HttpServer } from "node:http";

import { type Clock, type Logger, seededRandom, systemClock } from "@steppe/shared";
import type { Message } from "raft-ts";

import { RpcTransport } from "../../src/rpc/transport.js";
import type { RpcHandlers } from "../../src/rpc/types.js";
import { until } from "../../../../test/support/until.js";

const random = seededRandom(103);

export const silentLogger: Logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} };

export interface TestServer {
  readonly transport: RpcTransport;
  readonly messages: Message[];
  readonly unreachable: number[];
  readonly refused: number[];
  readonly address: string;
}

/** A transport with id `id` on a free port (or `port`), recording what it hears. */
export async function startTransport(
  id: number,
  handlers: Partial<RpcHandlers> = {},
  options: { port?: number; region?: string; httpServer?: HttpServer; logger?: Logger; clock?: Clock } = {},
): Promise<TestServer> {
  const messages: Message[] = [];
  const unreachable: number[] = [];
  const refused: number[] = [];
  const transport = new RpcTransport({
    identity: { region: options.region ?? "global", id },
    host: "127.0.0.1",
    port: options.port ?? 0,
    clock: options.clock ?? systemClock,
    random,
    logger: options.logger ?? silentLogger,
    ...(options.httpServer === undefined ? {} : { httpServer: options.httpServer }),
  });
  await transport.start({
    onMessage: (message) => messages.push(message),
    onSnapshot: () => Promise.reject(new Error("no snapshots here")),
    onRequest: () => ({ status: 404, headers: {}, body: "" }),
    onUnreachable: (peer) => unreachable.push(peer),
    onRefused: (peer) => refused.push(peer),
    ...handlers,
  });
  return { transport, messages, unreachable, refused, address: `127.0.0.1:${transport.port}` };
}

/** Starts two transports (1 and 2), connected from 1 to 2; closes both in the end. */
export async function withPair(
  handlers: Partial<RpcHandlers>,
  fn: (a: TestServer, b: TestServer) => Promise<void>,
  httpServer?: HttpServer,
): Promise<void> {
  const a = await startTransport(1);
  const b = await startTransport(2, handlers, httpServer === undefined ? {} : { httpServer });
  try {
    a.transport.setPeer(2, b.address);
    await until(() => a.transport.isConnected(2), "the connection");
    await fn(a, b);
  } finally {
    await a.transport.close();
    await b.transport.close();
  }
}
