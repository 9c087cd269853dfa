import { once } from "node:events";
import { createServer } from "node:net";

import { expect, test } from "@jest/globals";

import { reservePorts } from "../src/ports.js";

test("reserved ports are given to nobody else, although nothing listens on them", async () => {
  const held = await reservePorts(60);
  // More reservations than there are blocks, so the search passes the held ones.
  for (let round = 0; round < 250; round++) {
    const other = await reservePorts(1);
    await other.release();
    expect(other.first < held.first || other.first >= held.first + 60).toBe(true);
  }
  await held.release();
});

test("a port that another program listens on is not reserved", async () => {
  const held = await reservePorts(1);
  const server = createServer().listen(held.first, "127.0.0.1");
  await once(server, "listening");
  await held.release();
  const given = [];
  for (let round = 0; round < 250; round++) {
    const other = await reservePorts(1);
    given.push(other.first);
    await other.release();
  }
  server.close();
  expect(given).not.toContain(held.first);
});

test("more ports than there are get an error that says what to do", async () => {
  await expect(reservePorts(20_000)).rejects.toThrow("stop clusters that are not needed");
});

test("fetch accepts every port that can be reserved", async () => {
  const lowest = new Set<number>();
  for (let round = 0; round < 250; round++) {
    const ports = await reservePorts(1);
    lowest.add(ports.first);
    await ports.release();
  }
  // The Fetch standard blocks a list of ports, of which 10080 is the highest.
  expect(Math.min(...lowest)).toBeGreaterThan(10_080);
});
