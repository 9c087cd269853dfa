import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { notYet, PATIENCE_MS, statusError, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, launch, picture, findAxeFaults } from "../../support/browser/browser.js";

/** The queues of the Controller API's engines, as who runs a fleet meets them. */
let cluster: Processes;
let browser: Browser;
let page: Page;

const url = (path: string): string => `http://${cluster.agent("s").http}/ui${path}`;
const sees = (text: string | RegExp): Promise<void> =>
  page.getByText(text).first().waitFor({ state: "visible", timeout: PATIENCE_MS });

async function ask<T>(path: string, body: object, token = ""): Promise<T> {
  const response = await fetch(`http://${cluster.agent("s").controller}${path}`, {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(token === "" ? {} : { Authorization: `Bearer ${token}` }) },
    body: JSON.stringify(body),
  });
  if (!response.ok) throw statusError(path, response.status, await response.text());
  return (await response.json()) as T;
}

interface Turn {
  readonly result: { readonly action: string; readonly workItem: readonly { readonly internalTaskID: string }[] };
}

describeWithBrowser("queues in the web interface", () => {
  let engineID = "";

  beforeAll(async () => {
    cluster = await Processes.layOut([{ name: "s", region: "global", role: "server" }]);
    cluster.startAll();
    await cluster.waitForLeader("global");
    ({ engineID } = await until(() => ask<{ engineID: string }>("/engine/create", { engineName: "adder" }), "engine"));
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("what has failed is seen while it fails, and is tried again in bulk", async () => {
    const complaints = complaintsOf(page);
    await page.goto(url("/queues"));
    await page.getByRole("link", { name: "adder" }).click();
    await sees("No work has this status");
    const workItem = Array.from({ length: 3 }, (_, sum) => ({ maxAttempts: 1, taskPayload: { sum } }));
    await ask(`/engine/${engineID}/work`, { workItem });
    const registered = await ask<{ engineInstanceID: string; engineInstanceToken: string }>(
      "/engine/instance/register",
      {
        engineID,
      },
    );
    const turn = (taskStatuses: readonly object[]) =>
      ask<Turn>(`/engine/${registered.engineInstanceID}/getwork`, { taskStatuses }, registered.engineInstanceToken);
    for (let next = await turn([]); next.result.action === "process";) {
      const [{ internalTaskID }] = next.result.workItem as [{ internalTaskID: string }];
      next = await turn([{ internalTaskID, taskStatus: "failed", failureReason: "bad_data", errorDetails: "no sum" }]);
    }
    await sees("bad_data");
    expect(await findAxeFaults(page)).toEqual([]);
    await picture(page, "queue");
    await page.getByRole("button", { name: "Try failed work again" }).click();
    await sees("Try 3 failed items again?");
    await page.getByRole("button", { name: "Try again", exact: true }).click();
    await page.getByRole("combobox", { name: "Status" }).selectOption("queued");
    await page.getByRole("cell", { name: "queued" }).nth(2).waitFor({ timeout: PATIENCE_MS });
    await page.getByRole("link", { name: "Queues" }).first().click();
    await until(
      async () => /adder.*\b3\b/s.test(await page.getByRole("table").innerText().catch(notYet)),
      "three that wait",
    );
    await picture(page, "queues");
    expect(complaints).toEqual([]);
  });
});
