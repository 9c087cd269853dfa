import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { type Cluster, createCluster } from "@steppe/testing";
import type { Browser, Page } from "playwright-core";

import { PATIENCE_MS } from "../../support/until.js";
import { describeWithBrowser, launch } from "../../support/browser/browser.js";

let cluster: Cluster;
let browser: Browser;
let page: Page;

const open = (path: string) => page.goto(`${cluster.address}/ui${path}`);
const click = (name: string) => page.getByRole("button", { name, exact: true }).click();
const read = async (path: string) => (await cluster.api.get(path)).data;

describeWithBrowser("the web interface destroys nothing that the user has not seen", () => {
  beforeAll(async () => {
    cluster = await createCluster({ servers: 1, nodes: 1, acl: true });
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    await page.addInitScript((token) => sessionStorage.setItem("steppe.token", token), cluster.token);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  test.each([
    ["namespace", "/namespaces", "New namespace", "/v1/namespace/taken"],
    ["node pool", "/node-pools", "New pool", "/v1/node/pool/taken"],
    ["policy", "/policies/new", undefined, "/v1/acl/policy/taken"],
  ])("a new %s does not replace one of the same name", async (noun, form, button, path) => {
    await cluster.api.put(path, { Name: "taken", Description: "in use", Rules: 'node { policy = "read" }' });
    await open(form);
    if (button !== undefined) await click(button);
    const name = page.getByRole("textbox", { name: "Name" });
    await name.fill("taken");
    await click("Save");
    await page.getByText(`A ${noun} with this name exists already`).waitFor();
    expect(await read(path)).toMatchObject({ Description: "in use" });
    await name.fill("free");
    await click("Save");
    await cluster.until(() => read(path.replace("taken", "free")).catch(() => false));
  });

  test("a variable that has changed since the question was asked is not deleted", async () => {
    await cluster.api.put("/v1/var/app", { Items: { a: "old" } });
    await open("/variables");
    await page.getByRole("link", { name: "app" }).click();
    await click("Delete");
    const confirm = page.getByRole("dialog").getByRole("button", { name: "Delete" });
    await confirm.waitFor();
    await cluster.api.put("/v1/var/app", { Items: { a: "new" } });
    await confirm.click();
    await page.getByRole("dialog").getByText("Somebody else has changed it").waitFor();
    expect(await read("/v1/var/app")).toMatchObject({ Items: { a: "new" } });
    await page.reload();
    await click("Delete");
    await confirm.click();
    await page.waitForURL(/\/variables(\?|$)/);
    expect(await read("/v1/vars")).toEqual([]);
  });
});
