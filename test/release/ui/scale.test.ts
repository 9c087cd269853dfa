import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, CDPSession, Page } from "playwright-core";

import { PATIENCE_MS, until } from "../../support/until.js";
import { describeWithBrowser, launch } from "../../support/browser/browser.js";
import { BIG_JOB, LargeCluster } from "../../support/browser/large-cluster.js";

/**
 * The work of the page's own thread, in calls of its functions: what a machine does besides changes how long they take, not how many they
 * are. A fifth of a million takes some 20 ms on a machine of 2020; what is done for each row, or for each row in sight anew, is beyond it.
 */
const CALLS_OF_AN_UPDATE_MAX = 200_000;
const CALLS_OF_A_FRAME_MAX = 20_000;
/** A row has some hundred bytes; the whole lists have megabytes. */
const BYTES_OF_AN_UPDATE_MAX = 10_000;
/** Rows in sight, with those beyond both edges. */
const ROWS_DRAWN_MAX = 60;

let cluster: LargeCluster;
let browser: Browser;
let page: Page;
let devtools: CDPSession;

/** How many calls of the page's functions it takes until `run` is done. */
async function callsOf(run: () => Promise<unknown>): Promise<number> {
  await devtools.send("Profiler.takePreciseCoverage");
  await run();
  const { result } = await devtools.send("Profiler.takePreciseCoverage");
  return result
    .filter(({ url }) => url.includes("/ui/"))
    .flatMap(({ functions }) => functions)
    .reduce((sum, { ranges }) => sum + (ranges[0]?.count ?? 0), 0);
}

const drawn = (): Promise<number> => page.locator(".tbody .tr").count();

/** Scrolls for so many frames, as a quick hand does, and counts those after which there was a hole where rows should be. */
async function fling(frames: number, stepPx: number): Promise<number> {
  return page.evaluate(
    `new Promise((resolve) => {
      const table = document.querySelector(".table.fill");
      const { left, top, bottom } = table.getBoundingClientRect();
      let holes = 0;
      let remaining = ${frames};
      const hole = (y) => document.elementFromPoint(left + 40, y)?.closest(".tbody .tr") == null;
      const frame = () => {
        if (hole(top + 60) || hole(bottom - 30)) holes++;
        if (remaining-- === 0) return resolve(holes);
        table.scrollTop += ${stepPx};
        requestAnimationFrame(() => requestAnimationFrame(frame));
      };
      frame();
    })`,
  );
}

describeWithBrowser("the web interface of a cluster with 5,000 jobs and 20,000 allocations", () => {
  beforeAll(async () => {
    cluster = await LargeCluster.start();
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    devtools = await page.context().newCDPSession(page);
    await devtools.send("Profiler.enable");
    await devtools.send("Profiler.startPreciseCoverage", { callCount: true, detailed: false });
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  test.each([
    ["jobs", "/jobs", 5001],
    ["allocations", `/jobs/${BIG_JOB}@default/allocations`, 20_001],
  ])("its %s are scrolled without a hole, and only rows in sight are drawn", async (_, path, rows) => {
    await page.goto(`${cluster.url}${path}`);
    await page.locator(`[role=table][aria-rowcount="${rows}"]`).waitFor({ timeout: PATIENCE_MS });
    const frames = 40;
    let holes = -1;
    const calls = await callsOf(async () => (holes = await fling(frames, 130)));
    expect(holes).toBe(0);
    expect(await drawn()).toBeLessThanOrEqual(ROWS_DRAWN_MAX);
    expect(calls / frames).toBeLessThan(CALLS_OF_A_FRAME_MAX);
  });

  test("what happens to one allocation of 20,000 costs little, and is shown", async () => {
    await page.goto(`${cluster.url}/jobs/${BIG_JOB}@default/allocations`);
    await page.locator('[role=table][aria-rowcount="20001"]').waitFor({ timeout: PATIENCE_MS });
    const newest = page.getByRole("row", { name: /00019999/ });
    const sentBytes = cluster.sentBytes;
    const calls = await callsOf(async () => {
      cluster.changeAllocation(19_999, "lost");
      await newest.getByText("lost").waitFor({ timeout: PATIENCE_MS });
    });
    expect(cluster.sentBytes - sentBytes).toBeLessThan(BYTES_OF_AN_UPDATE_MAX);
    expect(calls).toBeLessThan(CALLS_OF_AN_UPDATE_MAX);
  });

  test("what happens to one job of 5,000 costs little, and draws that row only", async () => {
    await page.goto(`${cluster.url}/jobs`);
    await page.locator('[role=table][aria-rowcount="5001"]').waitFor({ timeout: PATIENCE_MS });
    await page.evaluate(`{
      window.changedRows = new Set();
      const rowOf = (node) => (node.nodeType === 1 ? node : node.parentElement)?.closest(".tr")?.textContent.slice(0, 8);
      new MutationObserver((changes) => { for (const { target } of changes) changedRows.add(rowOf(target)); })
        .observe(document.querySelector(".tbody"), { subtree: true, childList: true, characterData: true });
    }`);
    const figure = page.getByRole("row", { name: /job-0003/ }).locator(".figures");
    const sentBytes = cluster.sentBytes;
    const calls = await callsOf(async () => {
      cluster.changeJob(3, 4321);
      await until(async () => (await figure.innerText()) === "4,321/5,000", "the new number");
    });
    expect(await page.evaluate("[...changedRows]")).toEqual(["job-0003"]);
    expect(cluster.sentBytes - sentBytes).toBeLessThan(BYTES_OF_AN_UPDATE_MAX);
    expect(calls).toBeLessThan(CALLS_OF_AN_UPDATE_MAX);
  });
});
