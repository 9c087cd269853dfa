import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

// `npm run bench -- --only dead-machine` has the times.
unlessMissing(missingForSite).describe("with the settings of cluster init", () => {
  let site: SteadySite;

  beforeAll(async () => {
    site = await SteadySite.start();
  });
  afterAll(() => site?.cluster.destroy());

  test("traffic leaves the leader's dead machine before its copies run elsewhere", async () => {
    const { cluster } = site;
    const victim = await cluster.leader();
    const others = await site.containers(cluster.servers.filter((server) => server !== victim));
    await victim.powerOff();
    await until(() => site.isComplete(), "the copies to run elsewhere");

    const via = site.living[0];
    const nodes = await cluster.request<{ ID: string; Name: string }[]>("/v1/nodes", { via });
    const { ID } = nodes.find(({ Name }) => Name === victim.name);
    const { Events } = await cluster.request<{ Events: { Message: string; Timestamp: string }[] }>(`/v1/node/${ID}`, {
      via,
    });
    expect(Events.slice(-2).map(({ Message }) => Message)).toEqual(["Node is silent", "Node heartbeat missed"]);
    // A call that has picked a dead instance must not hang until then either.
    const downMs = Date.parse(Events.at(-1).Timestamp);
    expect(await site.failuresSince(downMs)).toEqual([]);
    expect(await site.containers()).toEqual(expect.arrayContaining(others));
  });
});
