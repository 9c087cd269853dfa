import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { runJob } from "../../support/processes/shell-tasks.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

let cluster: Processes;
let browser: Browser;
let page: Page;
let complaints: string[];

const jobOf = (name: string, settings: string, count: number, script: string): string => `job "${name}" {
  ${settings}
  group "main" {
    count = ${count}
    restart { attempts = 0 }
    task "app" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", ${JSON.stringify(script)}]
      }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }
}`;
const NIGHTLY = 'type = "batch"\nperiodic { crons = ["0 3 29 2 *"] }\nreschedule {\nattempts = 0\nunlimited = false\n}';
const BACKUP = String.raw`echo dumping shop; printf '\033[31mpg_dump: <b>no space</b> left on device\033[0m' >&2; exit 1`;
const ORDERS = `echo "listening (pid $$)"; seq -f 'GET /health %g' 600; sleep 0.5
for order in 1 2 3; do echo "GET /orders/$order 200"; sleep 0.3; echo "ERROR timeout, order $order" >&2; sleep 0.3; done
exec sleep 3000`;

const log = () => page.getByRole("log");

async function openLogs(job: string): Promise<void> {
  await page.goto(`http://${cluster.agent("s").http}/ui/jobs`);
  for (const name of [job, "Logs"])
    await page.getByRole("main").getByRole("link", { name, exact: true }).first().click();
}

async function look(name: string): Promise<void> {
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 850 });
    await picture(page, `logs-${name}-${width}`);
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(width);
  }
}

describeWithBrowser("a job's Logs tab", () => {
  beforeAll(async () => {
    cluster = await Processes.layOut([
      { name: "s", region: "global", role: "server" },
      { name: "a", region: "global", role: "client" },
    ]);
    cluster.startAll();
    await runJob(cluster, "s", jobOf("backup", NIGHTLY, 1, BACKUP));
    await runJob(cluster, "s", jobOf("orders", "", 2, ORDERS));
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1440, height: 850 } })).newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    complaints = complaintsOf(page);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("shows why last night's run of a periodic job has failed", async () => {
    await openLogs("backup");
    await page.getByText("steppe job status backup").waitFor();
    await look("no-runs");
    await cluster.json("s", "/v1/job/backup/periodic/force", { method: "PUT" });
    await until(async () => (await cluster.json("s", "/v1/jobs?prefix=backup/"))[0]?.Status === "dead", "a failed run");
    await openLogs("backup");
    await log().getByText("pg_dump").waitFor();
    expect(await log().locator(".stderr").textContent()).toMatch(
      /\d\d:\d\d:\d\d~? \w{8} periodic-\d+ main\[0\] app pg_dump: <b>no space<\/b> left on device$/,
    );
    await look("failed-run");
    expect([...(await findAxeFaults(page)), ...complaints]).toEqual([]);
  });

  test("has all copies in order of time, searches older lines, and names a node that is gone", async () => {
    const isWritten = async () => (await cluster.request("s", "/v1/job/orders/logs?lines=9&pattern=order 3")).text;
    await until(async () => (await isWritten()).match(/order 3/g)?.length === 2, "all output");
    await openLogs("orders");
    await log().getByText("order 3").nth(1).waitFor();
    const times = await page.evaluate(
      "[...document.querySelectorAll('.log .time')].map(({ title }) => title.slice(0, 24))",
    );
    expect(times).toHaveLength(1000);
    expect(times).toEqual([...times].sort());
    await look("copies");

    await page.getByRole("searchbox", { name: "Find in the log" }).fill("LISTENING (");
    await page.getByText("2 matching lines").waitFor();
    await cluster.kill("a", "SIGKILL");
    await page.getByText(/^Node a .* cannot be reached/).waitFor();
    await look("node-gone");
    expect([...(await findAxeFaults(page)), ...complaints]).toEqual([]);
  });
});
