import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";
import type { Browser, Page } from "playwright-core";

import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";
import { PATIENCE_MS } from "../../support/until.js";

let cluster: Cluster;
let browser: Browser;
let page: Page;
let complaints: string[];

const job = (ID: string, Config: object, MemoryMB = 16) => ({
  ID,
  TaskGroups: [
    {
      Name: ID,
      Count: 2,
      Update: { MinHealthyTime: 1e8 },
      RestartPolicy: { Attempts: 9, Delay: 5e9, Interval: 3600e9 },
      Tasks: [{ Name: "app", Driver: "mock_driver", Config, Resources: { CPU: 20, MemoryMB } }],
    },
  ],
});
const run = (Job: object) => cluster.api.put("/v1/jobs", { Job });
const sees = (text: string | RegExp) => page.getByText(text).first().waitFor({ timeout: PATIENCE_MS });

describeWithBrowser("the first page", () => {
  beforeAll(async () => {
    [cluster, browser] = await Promise.all([createCluster({ servers: 3, nodes: 1 }), launch()]);
    page = await (await browser.newContext({ viewport: { width: 1280, height: 720 } })).newPage();
    complaints = complaintsOf(page);
    for (const id of ["web", "postgres"]) await run(job(id, { run_for: "1h" }));
    await page.goto(`${cluster.address}/ui/`);
  });

  afterAll(() => Promise.all([browser?.close(), cluster?.stop()]));

  test("says that all is well", async () => {
    await sees("No problems");
    await sees("postgres");
    await picture(page, "ui-no-problems");
  });

  test("shows a dead server and broken jobs without a reload", async () => {
    await cluster.servers[2].stop();
    await cluster.leader();
    await run(job("shop", { run_for: "100ms", exit_code: 1 }));
    await run(job("search", { run_for: "1h" }, 1_000_000));
    await sees("Server server-3 does not respond");
    await sees("Job shop is crashing");
    await sees("Job search cannot be placed");
    expect(await page.getByText("No problems").count()).toBe(0);
    expect(await page.getByRole("link", { name: /Job shop is crashing/ }).getAttribute("href")).toContain("/jobs/shop");
    await picture(page, "ui-problems");
    expect(await findAxeFaults(page)).toEqual([]);
  });

  test("shows the lost quorum, also after a reload, and folds a long list", async () => {
    await cluster.servers[1].stop();
    await sees("Server server-1 has no leader");
    await page.reload();
    await page.getByRole("button", { name: "Show all 5" }).click({ timeout: PATIENCE_MS });
    await sees("Job shop is crashing");
    await picture(page, "ui-no-leader");
    await page.setViewportSize({ width: 390, height: 800 });
    await picture(page, "ui-no-leader-narrow");
    expect(complaints).toEqual([]);
    await Promise.all(cluster.servers.map((server) => server.start()));
  });
});
