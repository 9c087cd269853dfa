import { afterAll, expect } from "@jest/globals";
import type { Allocation } from "@steppe/structs";

import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const { test } = unlessMissing(missingForSite);

let site: SteadySite;
afterAll(() => site?.cluster.destroy());

/** Two copies of each service are healthy, on two machines. */
async function isRedundant(): Promise<boolean> {
  const all = await site.cluster.request<Allocation[]>("/v1/job/site/allocations");
  const healthy = all.filter(
    ({ ClientStatus, DesiredStatus, TaskStates }) =>
      ClientStatus === "running" &&
      DesiredStatus === "run" &&
      Object.values(TaskStates).every(({ Health }) => Health === "healthy"),
  );
  return new Set(healthy.map(({ TaskGroup, NodeID }) => `${TaskGroup} ${NodeID}`)).size === 4;
}

test("machines shut down and boot in turn, and no call to another machine fails", async () => {
  site = await SteadySite.start({ copies: 2 });
  const { cluster } = site;
  await until(isRedundant, "two copies");
  for (const machine of cluster.servers) {
    const sinceMs = Date.now();
    await machine.shutDown();
    await machine.powerOn();
    await cluster.waitUntilHealthy();
    await until(isRedundant, "two copies");
    const calls = await site.callsSince(sinceMs);
    const toOthers = calls.filter(({ address }) => address !== cluster.addresses(machine).public);
    expect(toOthers.length).toBeGreaterThan(20);
    expect(toOthers.filter(({ error }) => error !== undefined)).toEqual([]);
  }
});
