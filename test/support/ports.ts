import { afterAll } from "@jest/globals";

import { type ReservedPorts, reservePorts } from "../../packages/testing/src/ports.js";

const PORTS_AT_ONCE = 50;

const reservations: ReservedPorts[] = [];
let unused = { first: 0, count: 0 };

afterAll(() => Promise.all(reservations.map((ports) => ports.release())));

/**
 * Returns the first of `count` consecutive ports that are this test file's until it ends. It is for programs that must
 * be told their port: a server of the test itself listens on port 0.
 */
export async function freePorts(count = 1): Promise<number> {
  if (unused.count < count) {
    const size = Math.max(count, PORTS_AT_ONCE);
    const ports = await reservePorts(size);
    reservations.push(ports);
    unused = { first: ports.first, count: size };
  }
  const { first } = unused;
  unused = { first: first + count, count: unused.count - count };
  return first;
}

/**
 * Returns a number below 251 that no other test file gets until this one ends. Tests share the machine's interfaces
 * and routes, so the number goes into the names and subnets of their bridges. Process IDs do not serve: two workers
 * can have equal remainders.
 */
export async function freeNetworkNumber(): Promise<number> {
  const ports = await reservePorts(1);
  reservations.push(ports);
  // There are fewer than 251 blocks of ports, and 251 is prime, so the first ports of two blocks differ in this.
  return ports.first % 251;
}
