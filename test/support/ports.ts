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
