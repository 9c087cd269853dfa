import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, launch } from "../../support/browser/browser.js";

/** What somebody meets who works with the page: each was once in the way of an operator. */
let cluster: Processes;
let browser: Browser;
let page: Page;
let complaints: string[];

const url = (path: string): string => `http://${cluster.agent("s").http}/ui${path}`;
const sees = (text: string | RegExp): Promise<void> =>
  page.getByText(text).first().waitFor({ state: "visible", timeout: PATIENCE_MS });
const editor = () => page.getByRole("textbox", { name: /job definition/i });
const button = (name: string) => page.getByRole("button", { name, exact: true });
const focused = (): Promise<string> =>
  page.evaluate("`${document.activeElement.tagName} ${document.activeElement.textContent}`");

const CHATTY = `job "chatty" {
  datacenters = ["*"]
  group "g" {
    count = 1
    task "talk" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "seq 500; n=0; while true; do echo more $((n += 1)); sleep 0.2; done"]
      }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }
}
`;

const task = (script: string, more: object = {}) => ({
  ...{ Name: "api", Driver: "raw_exec", Config: { command: "/bin/sh", args: ["-c", script] } },
  ...{ Resources: { CPU: 20, MemoryMB: 16 }, ...more },
});

/** Runs a service of one task. */
async function runService(ID: string, Task: object, group: object = {}, more: object = {}): Promise<void> {
  const TaskGroups = [{ Name: "g", Count: 1, Tasks: [Task], ...group }];
  const Job = { ID, Name: ID, Type: "service", Datacenters: ["*"], TaskGroups, ...more };
  await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
}

const untilDeployed = (job: string): Promise<unknown> =>
  until(async () => {
    const path = `/v1/job/${job}/deployment`;
    return (await cluster.json<{ Status: string } | null>("s", path))?.Status === "successful";
  }, `${job} to be deployed`);

describeWithBrowser("the web interface at work", () => {
  beforeAll(async () => {
    cluster = await Processes.layOut([
      { name: "s", region: "global", role: "server" },
      { name: "a", region: "global", role: "client" },
    ]);
    cluster.startAll();
    await cluster.waitForLeader("global");
    await cluster.waitForNodes("s", 1);
    for (const Name of ["payments", "ops"])
      await cluster.json("s", "/v1/namespace", { method: "PUT", body: { Name } }).catch(() => undefined);
    const Job = await cluster.json<object>("s", "/v1/jobs/parse", { method: "POST", body: { JobHCL: CHATTY } });
    const Submission = { Source: CHATTY, Format: "hcl2" };
    await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job, Submission } });
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    complaints = complaintsOf(page);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("undo in the editor leads back to what was there, and to nothing else", async () => {
    await page.goto(url("/jobs/run"));
    const before = await editor().inputValue();
    const pasted = 'job "a" {\n  priority = 1\n}\n';
    await editor().press("Control+a");
    await page.keyboard.insertText(pasted);
    await page.keyboard.press("Control+Home");
    await page.keyboard.press("End");
    await page.keyboard.press("Enter");
    await page.keyboard.type("x");
    expect(await editor().inputValue()).toBe('job "a" {\n  x\n  priority = 1\n}\n');
    const seen = new Set<string>();
    for (let count = 0; count < 6; count++) {
      await page.keyboard.press("Control+z");
      seen.add(await editor().inputValue());
    }
    expect([...seen].at(-1)).toBe(before);
    expect([...seen].filter((text) => text.includes(before) && text !== before)).toEqual([]);
    await editor().fill(before.replace("count", "cuont"));
    await sees(/named "cuont" is not expected here. Did you mean "count"/);
    expect(await page.locator(".colours .fault").allInnerTexts()).toEqual(["cuont"]);
    await editor().fill(before.replace('"*"', '"dc9"'));
    await button("Plan").click();
    await sees("No node is in the datacenter dc9");
  });

  test("the unchanged file of a failed release is tried again, and its plan says so", async () => {
    await runService("retried", task("sleep 600"), { Update: { HealthCheck: "manual" } });
    const deployment = () => cluster.json<{ ID: string; JobVersion: number } | null>("s", "/v1/job/retried/deployment");
    const { ID } = await until(deployment, "the deployment");
    await cluster.json("s", `/v1/deployment/fail/${ID}`, { method: "PUT", body: { DeploymentID: ID } });
    await page.goto(url("/jobs/retried@default/edit"));
    await button("Plan").click();
    await sees("the deployment of version 0 has failed");
    await sees("tries again, as version 1");
    await button("Run").click();
    await until(async () => (await deployment())?.JobVersion === 1, "the second deployment");
    await cluster.json("s", "/v1/job/retried?purge=true", { method: "DELETE" });
  });

  test("what a colleague has changed since the plan is kept, and planned anew", async () => {
    await page.goto(url("/jobs/chatty@default/edit"));
    await editor().fill(CHATTY.replace("sleep 0.2", "sleep 0.1"));
    await button("Plan").click();
    await sees("Run the planned job");
    // A job is not scaled while its deployment runs.
    await untilDeployed("chatty");
    const body = { Count: 2, Target: { Group: "g" } };
    await cluster.json("s", "/v1/job/chatty/scale", { method: "PUT", body });
    await button("Run").click();
    await sees("Somebody else has changed chatty meanwhile");
    await sees("g has a count of 2, the text says 1");
    await until(() => button("Run").isEnabled(), "the new plan");
    await button("Run").click();
    await page.waitForURL(/chatty%40default$/);
    const job = await cluster.json<{ TaskGroups: { Count: number }[] }>("s", "/v1/job/chatty");
    expect(job.TaskGroups[0]?.Count).toBe(2);
  });

  test("what crashes comes first and is never green, and its page says why", async () => {
    const RestartPolicy = { Attempts: 50, Mode: "delay", Delay: 1e8, Interval: 60e9 };
    await runService("crasher", task("echo 'no database at db:5432' >&2; sleep 0.5; exit 3"), { RestartPolicy });
    await page.goto(url("/jobs"));
    const row = page.getByRole("row", { name: /crasher crashing api exited with code 3/ });
    await row.waitFor({ timeout: PATIENCE_MS });
    expect(await row.getAttribute("aria-rowindex")).toBe("2");
    await row.getByRole("img", { name: "1 unhealthy" }).waitFor({ timeout: PATIENCE_MS });
    await page.getByRole("combobox", { name: "State" }).selectOption("broken");
    await row.press("Enter");
    await sees("no database at db:5432");
    await sees(/restarted \d+ times: api exited with code 3/);
    expect(await page.locator(".bar .good").count()).toBe(0);
    await cluster.json("s", "/v1/job/crasher?purge=true", { method: "DELETE" });
  });

  test("a service that fails its checks is not green, and its page says what the check found", async () => {
    const Checks = [{ Name: "alive", Type: "tcp", PortLabel: "http", Interval: 1e9, Timeout: 1e9 }];
    const Services = [{ Name: "deaf", Provider: "nomad", PortLabel: "http", Checks }];
    const UI = { Description: "", Links: [{ Label: "Runbook", URL: "https://example.org/" }, { URL: "javascript:0" }] };
    const Update = { MinHealthyTime: 1e8, HealthyDeadline: 2e9, ProgressDeadline: 3e9 };
    await runService(
      "deaf",
      task("exec sleep 900", { Services }),
      { Networks: [{ DynamicPorts: [{ Label: "http" }] }], Update },
      { UI },
    );
    await page.goto(url("/jobs/deaf@default"));
    await sees("ECONNREFUSED");
    await page.getByRole("img", { name: "1 unhealthy" }).first().waitFor({ timeout: PATIENCE_MS });
    expect(await page.getByRole("link", { name: /Runbook/ }).getAttribute("href")).toBe("https://example.org/");
    expect(await page.locator('a[href^="javascript"]').count()).toBe(0);
    await cluster.json("s", "/v1/job/deaf?purge=true", { method: "DELETE" });
  });

  test("a job's actions run in its terminal, its versions are tagged and compared, and agents show their logs", async () => {
    const Actions = [{ Name: "greet", Command: "/bin/echo", Args: ["hello from the action"] }];
    for (const release of ["one", "two", "three"])
      await runService("kept", task("exec sleep 900", { Actions }), {}, { Meta: { release } });
    await page.goto(url("/jobs/kept@default"));
    await page.getByRole("link", { name: "Run in api" }).click({ timeout: PATIENCE_MS });
    await button("Run greet").click({ timeout: PATIENCE_MS });
    const screen = page.locator(".console .xterm-rows");
    await until(async () => (await screen.innerText()).includes("hello from the action"), "the action's output");
    await page.goto(url("/jobs/kept@default/versions"));
    await page.getByRole("combobox", { name: "Compare with" }).selectOption("0", { timeout: PATIENCE_MS });
    await sees(/"one" → "three"/);
    await button("Tag").last().click();
    await page.getByRole("dialog").getByLabel("Name").fill("first");
    await page.getByRole("dialog").getByRole("button", { name: "Tag" }).click();
    await page.locator(".card .tag", { hasText: "first" }).waitFor({ timeout: PATIENCE_MS });
    // The agent has nothing to say only while nothing is being replaced.
    for (const job of ["chatty", "kept"]) await untilDeployed(job);
    await page.goto(url("/topology"));
    await page.getByRole("table", { name: "Memory" }).waitFor({ state: "attached", timeout: PATIENCE_MS });
    await page.locator(".machine").click();
    await page.getByRole("table", { name: "CPU" }).waitFor({ state: "attached", timeout: PATIENCE_MS });
    await page.getByRole("link", { name: "Agent's log" }).click({ timeout: PATIENCE_MS });
    await sees("Nothing has been written yet");
    await runService("kept", task("exit 1"));
    await page.getByRole("log").getByText("kept").first().waitFor({ timeout: PATIENCE_MS });
    await cluster.json("s", "/v1/job/kept?purge=true", { method: "DELETE" });
  });

  test("several jobs are stopped, started and purged with one question that names them", async () => {
    for (const name of ["first-of-two", "second-of-two"]) await runService(name, task("exec sleep 900"));
    await page.goto(url("/jobs?q=of-two"));
    await page.getByRole("row", { name: /first-of-two/ }).press(" ", { timeout: PATIENCE_MS });
    await sees("1 job selected");
    await page.getByRole("checkbox", { name: "Select second-of-two" }).check();
    for (const [action, stopped] of [
      ["Stop", [true, true]],
      ["Start", [false, false]],
      ["Purge", []],
    ] as const) {
      await button(action).click({ timeout: PATIENCE_MS });
      expect(await page.getByRole("dialog").getByRole("listitem").allInnerTexts()).toEqual([
        "first-of-two",
        "second-of-two",
      ]);
      await button(`${action} them`).click();
      await page.getByRole("dialog").waitFor({ state: "detached", timeout: PATIENCE_MS });
      const jobs = await cluster.json<{ ID: string; Stop: boolean }[]>("s", "/v1/jobs");
      expect(jobs.filter(({ ID }) => ID.endsWith("of-two")).map(({ Stop }) => Stop)).toEqual(stopped);
      if (action === "Start") for (const name of ["first-of-two", "second-of-two"]) await untilDeployed(name);
    }
    await sees("No job matches");
  });

  test("events say when something happened, to what, and how it is now", async () => {
    await page.goto(url("/events"));
    await runService("newcomer", task("exec sleep 900"));
    const today = /^\d\d:\d\d:\d\d newcomer\.g\[0\] AllocationUpdated ?running/;
    await page.getByRole("row", { name: today }).first().waitFor({ timeout: PATIENCE_MS });
    await page
      .getByRole("row", { name: /^\d\d:\d\d:\d\d newcomer JobRegistered/ })
      .first()
      .waitFor();
    await page.getByRole("link", { name: "Jobs" }).click();
    await cluster.json("s", "/v1/job/newcomer?purge=true", { method: "DELETE" });
    await page.getByRole("row", { name: /newcomer/ }).waitFor({ state: "detached", timeout: PATIENCE_MS });
  });

  test("an address holds namespace, sorting and filters", async () => {
    await page.goto(url("/jobs"));
    await page.getByRole("combobox", { name: "Namespace" }).selectOption("default", { timeout: PATIENCE_MS });
    await page.getByRole("button", { name: "Name" }).click();
    await page.getByRole("button", { name: "Name" }).click();
    const address = new URL(page.url());
    expect(Object.fromEntries(address.searchParams)).toEqual({ namespace: "default", sort: "-name" });
    const other = await (await browser.newContext()).newPage();
    await other.goto(address.href);
    await other.getByRole("columnheader", { name: "Name" }).waitFor({ timeout: PATIENCE_MS });
    expect(await other.getByRole("columnheader", { name: "Name" }).getAttribute("aria-sort")).toBe("descending");
    expect(await other.getByRole("combobox", { name: "Namespace" }).inputValue()).toBe("default");
    await other.context().close();
  });

  test("the focus is never lost: not by a page, a dialog, the search, nor the way back", async () => {
    await page.getByRole("row", { name: /chatty/ }).press("Enter");
    await until(async () => (await focused()) === "H1 chatty", "the focus on the heading");
    for (const leave of [() => page.keyboard.press("Escape"), () => button("Cancel").click()]) {
      await button("Stop").press("Enter");
      await page.getByRole("dialog").waitFor();
      await leave();
      await page.getByRole("dialog").waitFor({ state: "detached" });
      expect(await focused()).toBe("BUTTON Stop");
    }
    await page.keyboard.press("Control+k");
    await page.keyboard.type("quota");
    await page.getByRole("option", { name: /Quotas/ }).waitFor();
    await page.keyboard.press("Escape");
    expect(await focused()).toBe("BUTTON Stop");
    await page.goBack();
    await until(async () => (await focused()).startsWith("DIV chatty"), "the focus on the row");
  });

  test("a log stays where one scrolls to, and Back goes up a folder", async () => {
    // The list is in the order of the random IDs, and has the stopped allocations of earlier versions too.
    await untilDeployed("chatty");
    const allocations = await cluster.json<{ ID: string; DesiredStatus: string }[]>("s", "/v1/job/chatty/allocations");
    const allocation = allocations.find(({ DesiredStatus }) => DesiredStatus === "run");
    await page.goto(url(`/allocations/${allocation?.ID}/logs`));
    const log = page.getByRole("log");
    await log.getByText("more").first().waitFor({ timeout: PATIENCE_MS });
    const distance = (): Promise<number> => log.evaluate((box) => box.scrollHeight - box.clientHeight - box.scrollTop);
    // The page keeps a bounded number of lines: the last one tells how many there were.
    const written = async (): Promise<number> => Number(/\d+$/.exec((await log.innerText()).trim())?.[0]);
    const someMore = async (): Promise<void> => {
      const before = await written();
      await until(async () => (await written()) > before + 2, "more lines");
    };
    await until(async () => (await distance()) < 5, "the end of the log");
    await log.focus();
    await page.keyboard.press("PageUp");
    await someMore();
    expect(await distance()).toBeGreaterThan(100);
    await page.keyboard.press("End");
    await until(async () => (await distance()) < 5, "the end of the log");
    await someMore();
    expect(await distance()).toBeLessThan(50);
    // This event scrolls nothing, like a key whose scrolling a new line has undone.
    await log.dispatchEvent("keydown", { key: "PageUp" });
    await someMore();
    expect(await page.getByRole("checkbox", { name: "Stay at the end" }).isChecked()).toBe(false);
    await page.getByRole("link", { name: "Files" }).click();
    for (const name of [/^alloc\//, /^logs\//]) await page.getByRole("row", { name }).press("Enter");
    await page.getByRole("row", { name: /stdout/ }).waitFor({ timeout: PATIENCE_MS });
    await page.goBack();
    await page.getByRole("row", { name: /^logs\// }).waitFor({ timeout: PATIENCE_MS });
    expect(complaints).toEqual([]);
  });
});
