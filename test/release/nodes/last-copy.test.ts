import { afterAll, beforeAll, expect } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import type { Machine } from "../../support/machines/machine.js";
import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForSite);

let site: SteadySite;
beforeAll(async () => {
  if (!missingForSite) site = await SteadySite.start({ copies: 1 });
});
afterAll(() => site?.cluster.destroy());

/** Waits until each service has one copy, which is healthy, and returns the machine of this service. */
async function machineOf(service: string): Promise<Machine> {
  const copies = await until(async () => {
    const all = await site.cluster.request<Allocation[]>("/v1/job/site/allocations");
    const wanted = all.filter(({ DesiredStatus }) => DesiredStatus === "run");
    const states = wanted.flatMap(({ TaskStates }) => Object.values(TaskStates ?? {}));
    return wanted.length === 2 && states.filter(({ Health }) => Health === "healthy").length === 2 && wanted;
  }, "one copy of each service");
  const { NodeName } = copies.find(({ TaskGroup }) => TaskGroup === service);
  return site.cluster.servers.find(({ name }) => name === NodeName);
}

test.each(["nginx", "app"])("the machine of the only %s reboots, and no call to another one fails", async (service) => {
  const { cluster } = site;
  const machine = await machineOf(service);
  const sinceMs = Date.now();
  await machine.shutDown();
  const shutdownMs = Date.now() - sinceMs;
  await machine.powerOn();
  await cluster.waitUntilHealthy();
  const calls = await site.callsSince(sinceMs);
  const toOthers = calls.filter(({ address }) => address !== cluster.addresses(machine).public);
  const failed = toOthers.filter(({ error }) => error !== undefined);
  const slowestMs = Math.max(...toOthers.map(({ startedMs, endedMs }) => endedMs - startedMs));
  console.info(JSON.stringify({ service, shutdownMs, calls: toOthers.length, failed: failed.length, slowestMs }));
  expect(toOthers.length).toBeGreaterThan(20);
  expect(failed).toEqual([]);
  expect(await machineOf(service)).not.toBe(machine);
});

test("all machines shut down together, none waits in vain for a replacement, and the site returns", async () => {
  const { cluster } = site;
  await machineOf("nginx");
  const sinceMs = Date.now();
  await Promise.all(cluster.servers.map((machine) => machine.shutDown()));
  console.info(JSON.stringify({ shutdownMs: Date.now() - sinceMs }));
  await Promise.all(cluster.servers.map((machine) => machine.powerOn()));
  await cluster.waitUntilHealthy();
  await site.callsSince(Date.now());
  for (const machine of cluster.servers) {
    const log = await machine.type("journalctl --unit=steppe --output=cat");
    expect(log).toContain("The machine shuts down");
    expect(log).not.toContain("no replacement serves in time");
  }
});
