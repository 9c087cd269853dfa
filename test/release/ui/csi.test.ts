import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { withFakeNode } from "../../support/csi/fake-node.js";
import { PATIENCE_MS, statusError, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

let cluster: Processes;
let browser: Browser;
let page: Page;

const address = (): string => `http://${cluster.agent("s").http}`;
const sees = (text: string | RegExp): Promise<void> =>
  page.getByText(text).first().waitFor({ state: "visible", timeout: PATIENCE_MS });

async function ask<T>(path: string, body?: object): Promise<T> {
  const response = await fetch(address() + path, body && { method: "PUT", body: JSON.stringify(body) });
  if (!response.ok) throw statusError(path, response.status, await response.text());
  return (await response.json()) as T;
}

describeWithBrowser("CSI in the web interface", () => {
  beforeAll(async () => {
    cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }], {
      controller: { enabled: false },
    });
    cluster.startAll();
    await cluster.waitForLeader("global");
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    page.setDefaultTimeout(PATIENCE_MS);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("the menu has no page of the Controller API or of ACLs, which are off here", async () => {
    const probes = ["/controller/queues", "/v1/acl/policies"].map((path) =>
      page.waitForResponse(`${address()}${path}`),
    );
    await page.goto(`${address()}/ui/volumes`);
    for (const probe of probes) await (await probe).finished();
    await page.getByText("There are no host volumes").waitFor();
    await page.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
    const menu = await page.getByRole("navigation", { name: "Areas" }).getByRole("link").allInnerTexts();
    expect(menu.filter((name) => ["Nodes", "Queues", "Tokens", "Roles", "Policies"].includes(name))).toEqual(["Nodes"]);
  });

  test("follows a volume from its creation until it is detached from a node that is gone", async () => {
    const complaints = complaintsOf(page);
    const checkPage = async (name: string): Promise<void> => {
      await picture(page, name);
      expect(await findAxeFaults(page)).toEqual([]);
    };
    await page.goto(`${address()}/ui/volumes`);
    await page.getByRole("link", { name: "CSI volumes" }).click();
    await sees("There are no CSI volumes");
    await withFakeNode({ address: address() }, async ({ send }) => {
      const modes = { AccessMode: "single-node-writer", AttachmentMode: "file-system" };
      const volume = { ID: "disk[0]", PluginID: "disks", RequestedCapabilities: [modes] };
      await ask("/v1/volume/csi/disk/create", { Volumes: [volume] });
      await sees("free");
      await checkPage("csi-volumes");
      await page.getByRole("link", { name: "CSI plugins" }).click();
      await sees("1 of 1 healthy");
      await checkPage("csi-plugins");
      await page.getByRole("link", { name: "disks" }).click();
      await sees("zone=a");
      await checkPage("csi-plugin");
      await page.getByRole("link", { name: "See its volumes" }).click();
      await page.getByRole("link", { name: "disk[0]" }).click();
      await sees("No allocation has this volume");

      const Volumes = { v: { Type: "csi", Source: "disk", PerAlloc: true, ...modes } };
      await ask("/v1/jobs", {
        Job: { ID: "db", TaskGroups: [{ Name: "g", Volumes, Tasks: [{ Name: "t", Driver: "fake" }] }] },
      });
      await sees("reserved");
      const { ID: AllocID } = await until(
        async () => (await ask<{ ID: string }[]>("/v1/allocations"))[0],
        "a placement",
      );
      await send("csi/claim", { AllocID, VolumeID: "disk[0]" });
      await sees(/^attached$/);
      expect(await page.getByRole("button", { name: "Detach" }).count()).toBe(0);
    });
    await page.getByRole("button", { name: "Detach" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Detach" }).click();
    // The only controller was on that node, so the leader keeps trying.
    await page.getByRole("dialog").getByText("has no healthy controller").waitFor({ timeout: PATIENCE_MS });
    await page.getByRole("button", { name: "Cancel" }).click();
    await sees(/^detaching$/);
    await checkPage("csi-volume");
    // With the node the controller is back, and the replacement gets the volume.
    await withFakeNode({ address: address() }, async () => {
      await page.getByText(/^detaching$/).waitFor({ state: "detached" });
      await sees("reserved");
    });
    expect(complaints).toEqual([]);
  });
});
