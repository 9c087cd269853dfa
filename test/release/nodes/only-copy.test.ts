import { afterAll, beforeAll, expect, test } from "@jest/globals";

import type { AllocListStub, NodeListStub } from "../../../packages/structs/src/index.js";
import type { Machine } from "../../support/machines/machine.js";
import { missingForSite, SteadySite } from "../../support/machines/steady-site.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

unlessMissing(missingForSite).describe("a service's only copy is in use until its slow replacement is healthy", () => {
  let site: SteadySite;
  let file;

  const failuresSince = async (sinceMs: number) => (await site.callsSince(sinceMs)).filter(({ error }) => error);
  const release = async (via = site.cluster.servers[0]) => {
    const { cluster } = site;
    await cluster.desk.write("/root/site/compose.yaml", JSON.stringify(file));
    const address = `https://${cluster.addresses(via).private}:4646`;
    await cluster.desk.type(`steppe job run -address ${address} site/compose.yaml 2>&1`);
  };

  beforeAll(async () => {
    site = await SteadySite.start();
    file = JSON.parse(await site.cluster.desk.type("cat site/compose.yaml"));
    for (const service of Object.values(file.services)) {
      service.deploy.replicas = 1;
      service.command[2] = `sleep 20; ${service.command[2]}`;
    }
    file.services.app.healthcheck = { test: "wget -qO- 127.0.0.1:8000", interval: "1s", start_period: "40s" };
    await release();
  });
  afterAll(() => site?.cluster.destroy());

  test.each([
    ["app", "the agent stays away"],
    ["nginx", "the agent stays away"],
    ["app", "the agent returns"],
    ["nginx", "the agent returns"],
    ["app", "it is released"],
    ["nginx", "it is released"],
    ["app", "the agent has left just after its start, and returns"],
    ["app", "the node is drained, and the agent returns"],
  ])("%s, if %s meanwhile", async (service, event) => {
    const { cluster } = site;
    const runs = async (one: Machine) => (await site.containers([one])).some((name) => name.startsWith(`/${service}-`));
    const owner = cluster.servers[(await Promise.all(cluster.servers.map(runs))).indexOf(true)];
    const via = cluster.servers.find((one) => one !== owner);
    const replacement = async () =>
      (await cluster.request<AllocListStub[]>("/v1/job/site/allocations", { via })).find(
        ({ TaskGroup, NodeName, ClientStatus, DesiredStatus }) =>
          TaskGroup === service && NodeName !== owner.name && ClientStatus === "running" && DesiredStatus === "run",
      );
    const isReplaced = async () => (await replacement())?.TaskStates[service].Health === "healthy";
    const sinceMs = Date.now();
    if (event.includes("after its start")) await owner.type("systemctl restart steppe");
    await owner.type("systemctl stop steppe");
    await until(replacement, "the start of the replacement");
    const nodes = () => cluster.request<NodeListStub[]>("/v1/nodes", { via });
    const { ID } = (await nodes()).find(({ Name }) => Name === owner.name);
    const onNode = (command: string) => via.type(`steppe node ${command} ${ID} 2>&1`);
    if (event.includes("drained")) await onNode("drain -enable -yes -detach");
    if (event.endsWith("returns")) {
      await owner.type("systemctl start steppe");
      await until(async () => (await nodes()).every(({ Status }) => Status === "ready"), "the node's return");
      expect(await isReplaced()).toBe(false);
    } else if (event === "it is released") {
      file.services[service].environment = { RELEASE: "2" };
      await release(via);
    }
    await until(isReplaced, "the replacement");
    expect(await failuresSince(sinceMs)).toEqual([]);
    await owner.type("systemctl start steppe");
    await until(async () => (await site.containers()).length === 2, "the end of the lost copies");
    await onNode("eligibility -enable");
    await cluster.waitUntilHealthy();
    expect(await failuresSince(sinceMs)).toEqual([]);
  });
});
