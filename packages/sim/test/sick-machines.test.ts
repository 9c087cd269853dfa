import { expect, test } from "@jest/globals";

import { Checker } from "../src/checker.js";
import { Clients } from "../src/clients.js";
import { Faults } from "../src/faults.js";
import { faultNames, standardOptions } from "../src/index.js";
import { Network } from "../src/network.js";
import { SimulatedServer, type Environment } from "../src/server.js";
import { World } from "../src/world.js";

/** Three servers and their clients, without any random fault. */
async function calmCluster() {
  const world = new World(1);
  const calm = Object.fromEntries(faultNames.map((name) => [name, 0]));
  const faults = new Faults({ ...standardOptions, ...calm, thinkMs: 200 });
  const [servers, checker] = [[] as SimulatedServer[], new Checker(3)];
  const around: Environment = { world, faults, checker, network: new Network(world, faults), servers: () => servers };
  for (const n of [1, 2, 3]) servers.push(new SimulatedServer(n, around));
  for (const server of servers) server.start();
  new Clients(around).start();
  const pass = (ms: number) => world.run(world.nowMs + ms, () => servers.forEach((server) => server.observe()));
  const leader = () => servers.find(({ driver }) => driver?.isLeader()) as SimulatedServer;
  await pass(4000);
  return { pass, leader, counts: checker.counts };
}

test("a leader whose disk stalls reports it and hands over, and writes go on", async () => {
  const { pass, leader, counts } = await calmCluster();
  const stalled = leader();
  stalled.disk.stall(12_000);
  await pass(4000);
  expect([leader().name, stalled.driver?.diskStalled()]).toEqual([stalled.name, false]);
  await pass(3000);
  expect([leader() === stalled, stalled.driver?.diskStalled()]).toEqual([false, true]);
  const { acknowledged } = counts;
  await pass(4000);
  expect(counts.acknowledged).toBeGreaterThan(acknowledged);
  await pass(2000);
  expect([stalled.driver?.diskStalled(), counts.elections]).toEqual([false, 2]);
});

test("a leader has no lease after a suspend, until a quorum has confirmed it again", async () => {
  const { pass, leader, counts } = await calmCluster();
  const hasLease = () => leader().driver?.hasLease();
  while (!hasLease()) await pass(1);
  // To the process, a suspend is a wall clock that moves while the monotonic one does not.
  leader().machine.wallOffsetMs += 5000;
  expect(hasLease()).toBe(false);
  await pass(200);
  expect(hasLease()).toBe(false);
  await pass(200);
  for (let i = 0; i < 100 && !hasLease(); i++) await pass(1);
  expect([hasLease(), counts.elections]).toEqual([true, 1]);
});
