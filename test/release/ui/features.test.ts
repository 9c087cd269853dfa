import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { FeatureCluster } from "../../support/features/cluster.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, launch } from "../../support/browser/browser.js";

let cluster: FeatureCluster;
let browser: Browser;
let page: Page;

const open = (path: string) => page.goto(`http://${cluster.processes.agent("s1").http}/ui${path}`);
const sees = (text: string | RegExp) => page.getByText(text).first().waitFor({ timeout: PATIENCE_MS });
const click = (name: string) => page.getByRole("button", { name, exact: true }).click({ timeout: PATIENCE_MS });

describeWithBrowser("Steppe's own features in the web interface", () => {
  beforeAll(async () => {
    cluster = await FeatureCluster.start(1, 2, { resource: { licence: { count: 4 } } });
    browser = await launch();
    page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  });
  afterAll(async () => {
    await browser?.close();
    await cluster?.processes.dispose();
  });

  test("an operator sees what a job uses, and rebalances it", async () => {
    const complaints = complaintsOf(page);
    const second = (await cluster.json("/v1/nodes")).find(({ Name }) => Name === "n2").ID;
    const allow = (Eligibility: string) => cluster.json(`/v1/node/${second}/eligibility`, { Eligibility });
    const quickly = { MinHealthyTime: 1e8 };
    const Networks = [{ DynamicPorts: [{ Label: "rtp", Count: 5 }] }];
    const group = { Count: 2, Networks, Update: quickly, Migrate: { ...quickly, StartFirst: true } };
    const task = {
      PreStop: { Command: "/bin/true" },
      Resources: { CPU: 20, MemoryMB: 32, Custom: [{ Name: "licence" }] },
    };
    await allow("ineligible");
    await cluster.run("pair", "exec sleep 600", { group, task });
    await cluster.deployed("pair");
    await allow("eligible");
    await open(`/allocations/${(await cluster.running("pair"))[0].ID}`);
    for (const text of ["Resource licence", /:\d+–\d+$/]) await sees(text);
    await open("/jobs/pair@default");
    for (const text of ["Replacement starts first", "Command before the stop"]) await sees(text);
    await click("Rebalance");
    await click("Show the plan");
    await sees("n1 → n2");
    await click("Move 1");
    const places = async () => String((await cluster.running("pair")).map(({ NodeName }) => NodeName).sort());
    await until(async () => (await places()) === "n1,n2", "the move");
    expect(complaints).toEqual([]);
  });

  test("a job's page says why its domain has no certificate", async () => {
    const Services = [{ Name: "site", Provider: "nomad", PortLabel: "http", HTTPS: ["site.example.com"] }];
    await cluster.run("site", "exec sleep 600", {
      group: { Networks: [{ DynamicPorts: [{ Label: "http" }] }], Services },
    });
    await open("/jobs/site@default");
    for (const text of ["site.example.com", /no ingress runs/, "1 instance"]) await sees(text);
  });
});
