import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { complaintsOf, describeWithBrowser, launch, picture, findAxeFaults } from "../../support/browser/browser.js";
import { PATIENCE_MS, until } from "../../support/until.js";

/** The page comes from a client's agent, so that each of the servers may be lost. */
const PLAN: AgentPlan[] = [
  { name: "s1", region: "global", role: "server" },
  { name: "s2", region: "global", role: "server" },
  { name: "s3", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
  { name: "b", region: "global", role: "client" },
  { name: "e", region: "eu", role: "server" },
];

const JOB = (constraint = "") => `job "greeter" {
  datacenters = ["*"]
  ${constraint}
  group "greeters" {
    count = 2
    update {
      min_healthy_time = "100ms"
    }
    migrate {
      min_healthy_time = "100ms"
    }
    task "greet" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "while true; do echo hello from $NOMAD_ALLOC_INDEX; sleep 0.3; done"]
      }
      logs {
        max_files     = 1
        max_file_size = 1
      }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }
}
`;
const CANARIES = (version: string) => `job "shop" {
  datacenters = ["*"]
  meta {
    version = "${version}"
  }
  group "shop" {
    count = 2
    update {
      canary           = 1
      min_healthy_time = "100ms"
    }
    task "serve" {
      driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["900"]
      }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }
}
`;
const IMPOSSIBLE = `constraint {
    attribute = "\${attr.kernel.name}"
    value     = "plan9"
  }`;

let cluster: Processes;
let browser: Browser;
let page: Page;
let complaints: string[];

/** Sees the text, or fails with what is there instead. */
const sees = (text: string | RegExp): Promise<void> =>
  page.getByText(text).first().waitFor({ state: "visible", timeout: PATIENCE_MS });

const url = (path: string): string => `http://${cluster.agent("a").http}/ui${path}`;

/** Goes there as the application does: a page that was loaded anew would prove nothing about what survives. */
async function follow(name: string | RegExp): Promise<void> {
  await page.getByRole("link", { name }).first().click();
}

async function plan(source: string): Promise<void> {
  await page.getByRole("textbox", { name: /job definition/i }).fill(source);
  await page.getByRole("button", { name: "Plan", exact: true }).click();
}

async function run(): Promise<void> {
  const button = page.getByRole("button", { name: "Run", exact: true });
  await button.waitFor({ state: "visible" });
  await until(() => button.isEnabled(), "a plan");
  await button.click();
}

/** Whatever is tried while there is no leader says so, and may be tried again. */
async function scaleTo(count: number): Promise<void> {
  const field = page.getByRole("textbox", { name: "Count of greeters" });
  await until(async () => {
    if ((await field.inputValue()) === String(count)) return true;
    await field.fill(String(count));
    await field.press("Enter");
    await page.waitForTimeout(1000);
    return false;
  }, `a count of ${count}`);
  await sees(new RegExp(`^${count} running$`));
}

describeWithBrowser("the web interface of a cluster", () => {
  beforeAll(async () => {
    cluster = await Processes.layOut(PLAN);
    cluster.startAll();
    await cluster.waitForLeader("global");
    await cluster.waitForNodes("a", 2);
    browser = await launch();
    const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
    page = await context.newPage();
    complaints = complaintsOf(page);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("a job is planned, run, and seen to become healthy", async () => {
    await page.goto(`http://${cluster.agent("a").http}/`);
    await sees("Nothing runs here yet");
    await follow("Run your first job");
    await plan(JOB());
    await sees("2 to create");
    // What is there for screen readers only must not make the page longer than the window.
    expect(await page.evaluate("document.documentElement.scrollHeight - innerHeight")).toBe(0);
    await picture(page, "plan");
    await run();
    await sees(/^2 running$/);
    await sees("healthy");
    await page.evaluate("window.notReloaded = true");
  });

  test("a group is scaled, also while the leader is killed, and the page goes on without a reload", async () => {
    await scaleTo(3);
    await cluster.kill(await cluster.waitForLeader("global"), "SIGKILL");
    await scaleTo(4);
    await follow("Servers");
    await sees(`${await cluster.waitForLeader("global")}.global`);
    await picture(page, "servers");
    expect(await page.evaluate("window.notReloaded")).toBe(true);
  });

  test("a job that cannot be placed says why", async () => {
    await follow("Jobs");
    await follow("greeter");
    await follow("Edit");
    await plan(JOB(IMPOSSIBLE));
    await sees(/would not be placed completely/);
    await run();
    await sees("Why it is pending");
    await sees(/plan9/);
    await picture(page, "why");
    expect(await findAxeFaults(page)).toEqual([]);
    await page.getByRole("navigation", { name: "Areas" }).getByRole("link", { name: "Evaluations" }).click();
    await page
      .getByRole("row", { name: /greeter.*cannot place greeters/ })
      .first()
      .press("Enter");
    await sees("Why it was not placed");
    await sees("${attr.kernel.name} = plan9");
    await picture(page, "evaluation");
    expect(await findAxeFaults(page)).toEqual([]);
    await page.getByRole("link", { name: "The job", exact: true }).click();
    await sees("Why it is pending");
  });

  test("it is reverted after its differences have been shown", async () => {
    await follow("Versions");
    await page.getByRole("button", { name: "Revert to this" }).first().click();
    await sees(/Constraint/);
    await picture(page, "revert");
    await page.getByRole("button", { name: "Revert", exact: true }).click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await follow("Overview");
    await sees(/^4 running$/);
    await page.getByText("Why it is pending").waitFor({ state: "detached", timeout: PATIENCE_MS });
  });

  test("an allocation shows its tasks, what it writes, its files, and gives a terminal", async () => {
    await page.locator(".tbody .tr", { hasText: "running" }).first().press("Enter");
    await sees("Task started by client");
    await picture(page, "allocation");
    expect(await findAxeFaults(page)).toEqual([]);
    await follow("Logs");
    await page.getByRole("log").getByText("hello from").first().waitFor({ timeout: PATIENCE_MS });
    await follow("Files");
    await page.getByRole("row", { name: /^alloc\// }).press("Enter");
    await page.getByRole("row", { name: /^logs\// }).waitFor({ timeout: PATIENCE_MS });
    await follow("Terminal");
    await page.getByRole("button", { name: "Open", exact: true }).click();
    await page.locator(".xterm-helper-textarea").waitFor({ state: "attached", timeout: PATIENCE_MS });
    const screen = page.locator(".console .xterm-rows");
    await until(async () => (await screen.innerText()).trim() !== "", "a prompt");
    await page.keyboard.type("echo answer-$((40 + 2))\n");
    await until(async () => (await screen.innerText()).includes("answer-42"), "the command's output");
    await picture(page, "terminal");
    await page.keyboard.type("exit\n");
    await sees("The command exited with code 0");
    // Nothing starts by itself, and what was written stays.
    await page.waitForTimeout(500);
    expect(await screen.innerText()).toMatch(/answer-42[^]*The command exited/);
    await page.getByRole("button", { name: "Open again" }).waitFor();
  });

  test("canaries of a new version are promoted once they are healthy", async () => {
    for (const version of ["1", "2"]) {
      await follow("Jobs");
      if (version === "1") await follow("Run a job");
      else {
        await follow("shop");
        await follow("Edit");
      }
      await plan(CANARIES(version));
      await sees(version === "1" ? "2 to create" : /1 to create as canaries/);
      await run();
      await sees(version === "1" ? /^2 running$/ : "1 of 1 canary");
    }
    const promote = page.getByRole("button", { name: "Promote" });
    await until(() => promote.isEnabled(), "healthy canaries");
    await picture(page, "canaries");
    await promote.click();
    await follow("Deployments");
    await sees("1 of 1 canary, promoted");
    await page
      .getByRole("region", { name: "Deployment of version 1" })
      .getByText("successful", { exact: true })
      .waitFor({ timeout: PATIENCE_MS });
  });

  test("another region is shown by the same page, and this one again", async () => {
    await until(async () => (await cluster.json<string[]>("a", "/v1/regions")).length === 2, "two regions");
    await follow("Jobs");
    await page.getByRole("combobox", { name: "Region" }).selectOption("eu", { timeout: PATIENCE_MS });
    await sees("Nothing runs here yet");
    await follow("Servers");
    await sees("e.eu");
    await picture(page, "region");
    await page.getByRole("button", { name: "Switch to it" }).click({ timeout: PATIENCE_MS });
    await page.getByText("e.eu").first().waitFor({ state: "detached", timeout: PATIENCE_MS });
    await follow("Jobs");
    await page.getByRole("row", { name: /greeter/ }).waitFor({ timeout: PATIENCE_MS });
  });

  test("a node is drained", async () => {
    await follow("Nodes");
    await page.getByRole("row", { name: /^b / }).press("Enter");
    await page.getByRole("button", { name: "Drain" }).click();
    await page.getByRole("button", { name: "Drain the node" }).click();
    await until(async () => {
      const nodes = await cluster.json<{ Name: string; ID: string }[]>("a", "/v1/nodes");
      const id = nodes.find((node) => node.Name === "b")?.ID;
      const allocations = await cluster.json<{ ClientStatus: string }[]>("a", `/v1/node/${id}/allocations`);
      return allocations.every((allocation) => allocation.ClientStatus !== "running");
    }, "an empty node");
    await sees("This node has been drained");
    await picture(page, "node");
  });

  test("everything is found by keyboard", async () => {
    // On a slow machine too nothing is lost of what is typed right after Ctrl+K.
    const machine = await page.context().newCDPSession(page);
    await machine.send("Emulation.setCPUThrottlingRate", { rate: 20 });
    await page.keyboard.press("Control+k");
    await page.keyboard.type("greet");
    await machine.detach();
    expect(await page.getByRole("combobox", { name: /search for/i }).inputValue()).toBe("greet");
    await page
      .getByRole("option")
      .filter({ hasText: /job.*greeter/ })
      .first()
      .waitFor({ timeout: PATIENCE_MS });
    await picture(page, "search");
    await page.keyboard.press("Enter");
    await sees("Newest allocations");
    const [{ ID: id } = { ID: "" }] = await cluster.json<{ ID: string }[]>("a", "/v1/allocations");
    for (const text of [id.slice(0, 8), id]) {
      await page.keyboard.press("Control+k");
      await page.keyboard.type(text);
      await page.getByRole("option", { name: new RegExp(`allocation.*${id}`) }).waitFor({ timeout: PATIENCE_MS });
      await page.keyboard.press("Escape");
    }
    expect(await page.evaluate("window.notReloaded")).toBe(true);
  });

  test("a variable's edits survive that somebody else saves it, and what is saved over is told before", async () => {
    const put = (password: string): Promise<unknown> => {
      const body = { Path: "shared", Items: { password } };
      return until(() => cluster.json("a", "/v1/var/shared", { method: "PUT", body }), "the saved variable");
    };
    await put("first");
    await page.goto(url("/variables/shared@default"));
    const value = page.getByLabel("Value of password");
    await value.fill("mine");
    await put("theirs");
    await sees("Somebody else has saved this variable");
    expect(await value.inputValue()).toBe("mine");
    await page.getByRole("button", { name: "Use the saved version" }).click();
    await until(async () => (await value.inputValue()) === "theirs", "what was saved");
    await value.fill("mine again");
    await put("theirs again");
    await page.getByRole("button", { name: "Keep mine" }).click();
    await page.getByRole("button", { name: "Save" }).click();
    await until(async () => {
      const saved = await cluster.json<{ Items: { password: string } }>("a", "/v1/var/shared");
      return saved.Items.password === "mine again";
    }, "what was kept");
    // What others save is shown at once where nothing was edited.
    await put("last");
    await until(async () => (await value.inputValue()) === "last", "the others' value");
  });

  test("a new variable over one that is there says so, and does not show what is in it", async () => {
    await page.goto(url("/variables/new"));
    await page.getByLabel("Path").fill("shared");
    await page.getByLabel("Name 1").fill("password");
    await page.getByRole("button", { name: "Save" }).click();
    const notice = page.getByRole("alert").filter({ hasText: "This path already exists" });
    await notice.getByRole("link", { name: "shared" }).waitFor({ timeout: PATIENCE_MS });
    expect(await page.locator("body").innerText()).not.toContain("last");
  });

  test("a job goes to the chosen namespace, and its text, variables and count are there when it is edited", async () => {
    const namespace = { method: "PUT", body: { Name: "payments" } };
    expect(await cluster.request("a", "/v1/namespace/payments", namespace)).toMatchObject({ status: 200 });
    await page.goto(url("/jobs/run"));
    await page.getByRole("combobox", { name: "Namespace" }).selectOption("payments", { timeout: PATIENCE_MS });
    await page.getByText("Values of the job's variables").click();
    await page.getByRole("button", { name: "Add a value" }).click();
    await page.getByLabel("Name 1").fill("pools");
    await page.getByLabel("Value of pools").fill('["*"]');
    await plan(`variable "pools" {\n  type = list(string)\n}\n${JOB().replace('["*"]', "var.pools")}`);
    await sees("Create greeter in the namespace payments");
    // What is not run yet is not lost.
    await page.reload();
    await page.getByText("This is your last draft").waitFor();
    await page.getByRole("button", { name: "Plan", exact: true }).click();
    await run();
    await sees("healthy");
    await scaleTo(3);
    await follow("Edit");
    await sees("greeters has a count of 3, the text says 2");
    await page.getByRole("button", { name: "Plan", exact: true }).click();
    await sees("No differences");
    await page.getByRole("combobox", { name: "Namespace" }).selectOption("*");
  });

  test("tabs that are not seen take no connection from the others", async () => {
    const tabs: Page[] = [];
    // A browser has six connections for all of them.
    for (let count = 0; count < 8; count++) {
      const tab = await page.context().newPage();
      tabs.push(tab);
      await tab.goto(url("/quotas"));
      await tab.getByText("Live", { exact: true }).waitFor({ timeout: PATIENCE_MS });
      // Tabs that a program drives all count as seen.
      await tab.evaluate(`Object.defineProperty(document, "visibilityState", { value: "hidden" });
        document.dispatchEvent(new Event("visibilitychange"))`);
    }
    for (const tab of tabs) await tab.close();
  });

  test("a node pool is made and deleted; quotas say what is taken", async () => {
    await page.goto(url("/node-pools"));
    await page.getByRole("button", { name: "New pool" }).click();
    await page.getByRole("textbox", { name: "Name" }).fill("gpu_1");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByRole("button", { name: "Delete gpu_1" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
    await page.getByRole("button", { name: "Delete gpu_1" }).waitFor({ state: "detached" });
    const limits = [{ Region: "global", RegionLimit: { CPU: 5000, MemoryMB: 0 } }];
    const answer = await fetch(`http://${cluster.agent("a").http}/v1/quota`, {
      method: "PUT",
      body: JSON.stringify({ Name: "small", Description: "For teams", Limits: limits }),
    });
    expect(answer.status).toBe(200);
    await page.goto(url("/quotas"));
    await page.getByRole("meter", { name: "CPU" }).waitFor();
    expect(await page.getByRole("meter").count()).toBe(1);
  });

  test("the menu and the lists of servers and nodes show the build, and a notice says if builds differ", async () => {
    const [{ Build }] = await cluster.json<[{ Build: string }]>("a", "/v1/nodes?build=true");
    const MixedBuilds = "Region global runs 2 different builds";
    const tab = await browser.newPage({ viewport: { width: 1280, height: 800 } });
    // Playwright cannot intercept the requests of a shared worker.
    await tab.addInitScript("delete window.SharedWorker");
    await tab.context().route("**/v1/agent/members*", (route) => route.fulfill({ json: { Members: [], MixedBuilds } }));
    for (const path of ["/servers", "/clients"]) {
      await tab.goto(url(path));
      await tab.getByRole("complementary").getByText(Build, { exact: true }).waitFor();
      await tab.getByRole("table").getByText(Build, { exact: true }).first().waitFor();
      await tab.getByText(MixedBuilds).waitFor();
      await picture(tab, `builds-${path.slice(1)}`);
    }
    await tab.close();
  });

  test("on a phone the menu goes away by a tap beside it, and by Escape", async () => {
    await page.setViewportSize({ width: 390, height: 780 });
    await page.goto(url("/jobs"));
    const areas = page.getByRole("navigation", { name: "Areas" });
    for (const close of [() => page.mouse.click(380, 600), () => page.keyboard.press("Escape")]) {
      await page.getByRole("button", { name: "Menu" }).click();
      await areas.waitFor({ state: "visible" });
      await close();
      await areas.waitFor({ state: "hidden" });
    }
    await page.setViewportSize({ width: 1280, height: 800 });
  });

  test("no page has a fault for those who cannot see it, in light and dark, on a phone and on a desk", async () => {
    const faults: Record<string, string[]> = {};
    const pages = [
      "/jobs",
      "/jobs/run",
      ...["versions", "definition", "deployments", "allocations", "evaluations", "logs"].map(
        (tab) => `/jobs/greeter@default/${tab}`,
      ),
      "/clients",
      "/topology",
      "/servers",
      "/events",
    ];
    for (const path of [
      ...pages,
      "/services",
      "/variables",
      "/variables/new",
      "/volumes",
      "/evaluations",
      "/node-pools",
      "/quotas",
      "/roles",
      "/policies",
      "/namespaces",
      "/tokens",
      "/settings/tokens",
    ]) {
      await page.goto(url(path));
      await page.locator("h1").waitFor();
      await page.waitForTimeout(400);
      const found = await findAxeFaults(page);
      if (found.length > 0) faults[path] = found;
      if (["/jobs", "/topology", "/events"].includes(path)) await picture(page, path.slice(1));
    }
    expect(faults).toEqual({});
    await page.setViewportSize({ width: 390, height: 780 });
    const tooWide = `[document.documentElement, ...document.querySelectorAll(".table")]
      .filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.getAttribute("aria-label") ?? "page")`;
    for (const path of ["/evaluations", "/events", "/clients", "/jobs/greeter@default/allocations"]) {
      await page.goto(url(path));
      await page.getByRole("table").waitFor();
      expect([path, await page.evaluate(tooWide)]).toEqual([path, []]);
    }
    for (const path of ["/jobs", "/jobs/greeter@default", "/servers"]) {
      await page.goto(url(path));
      await page.locator("h1").waitFor();
      await page.waitForTimeout(400);
      expect([path, await page.evaluate(tooWide)]).toEqual([path, []]);
      await picture(page, `phone${path.replaceAll(/[^a-z]+/g, "-")}`);
      expect(await findAxeFaults(page)).toEqual([]);
    }
    expect(complaints).toEqual([]);
  });
});
