import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Locator, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

// An operator's tasks, on a desk and on a phone. A step is a click or an entry.

let cluster: Processes;
let browser: Browser;
let page: Page;
let steps: number;

const writeJob = (name: string, script: string, group = "") => `job "${name}" {
  group "g" {
    update {
      canary           = ${name === "shop" ? 1 : 0}
      min_healthy_time = "100ms"
    }
    ${group}
    task "main" {
      driver = "raw_exec"
      config {
        command = "/bin/sh"
        args    = ["-c", "${script}"]
      }
      resources {
        cpu    = 20
        memory = 16
      }
    }
  }
}
`;
const JOBS = [
  writeJob("web", "exec sleep 9000"),
  writeJob("shop", "exec sleep 9000"),
  writeJob("crasher", "echo no database >&2; exit 3", 'restart { delay = "10m" }'),
  writeJob("exotic", "true", 'constraint {\nattribute = "${attr.kernel.name}"\nvalue = "plan9"\n}'),
];

const put = <Answer>(path: string, body?: object) => cluster.json<Answer>("s", path, { method: "PUT", body });
const runJob = async (Source: string) =>
  put("/v1/jobs", { Job: await put("/v1/jobs/parse", { JobHCL: Source }), Submission: { Source, Format: "hcl2" } });

/** Waits until the newest version of a job is deployed, and returns its count. */
const untilDeployed = (name: string): Promise<number> =>
  until(async () => {
    const job = await cluster.json<{ Stable: boolean; TaskGroups: [{ Count: number }] }>("s", `/v1/job/${name}`);
    return job.Stable && job.TaskGroups[0].Count;
  }, `${name} to be deployed`);

const see = (text: string | RegExp) =>
  page.getByRole("main").getByText(text).filter({ visible: true }).first().waitFor();

async function click(target: Locator): Promise<void> {
  steps++;
  await target.first().click();
}

async function enter(field: Locator, text: string): Promise<void> {
  steps++;
  await field.first().fill(text);
}

const follow = (name: string | RegExp) => click(page.getByRole("main").getByRole("link", { name, exact: true }));
const press = (name: string | RegExp) => click(page.getByRole("button", { name, exact: true }));
const openRow = (name: RegExp) => click(page.getByRole("row", { name }).getByRole("link"));

async function confirm(name: RegExp): Promise<void> {
  await click(page.getByRole("dialog").getByRole("button", { name }));
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

/** On a phone the areas are behind the menu. That tap is not counted. */
async function openArea(name: string): Promise<void> {
  const menu = page.getByRole("button", { name: "Menu" });
  if (await menu.isVisible()) await menu.click();
  await click(page.getByRole("navigation", { name: "Areas" }).getByRole("link", { name, exact: true }));
}

async function plan(source: string): Promise<void> {
  await enter(page.getByRole("textbox", { name: /job definition/i }), source);
  await press("Plan");
}

/** Goes to the page that a task starts from, if that is not the list. */
async function startAt(link: string): Promise<void> {
  await follow(link);
  steps = 0;
}

/** The most steps that each task may take, and the steps. Later tasks use what earlier ones have changed. */
const TASKS: Readonly<Record<string, readonly [number, () => Promise<void>]>> = {
  "find out why a job is down": [
    5,
    async () => {
      await follow("crasher");
      await see(/exited with code 3/);
      await see("no database");
    },
  ],
  "find out why a job has no place": [
    1,
    async () => {
      await follow("exotic");
      await see(/plan9/);
    },
  ],
  "read the log of a crashed task": [
    4,
    async () => {
      await follow("crasher");
      await follow("Logs");
      await page.getByRole("log").getByText("no database").first().waitFor();
    },
  ],
  "open a terminal": [
    4,
    async () => {
      await follow("web");
      await openRow(/running/);
      await follow("Terminal");
      await press("Open");
      const screen = page.locator(".console .xterm-rows");
      await until(async () => (await screen.innerText()).trim() !== "", "a prompt");
      await page.keyboard.type("exit 7\n");
      await see("The command exited with code 7");
    },
  ],
  "browse two folders": [
    5,
    async () => {
      await follow("web");
      await openRow(/running/);
      await follow("Files");
      for (const folder of [/^alloc\//, /^logs\//]) await click(page.getByRole("row", { name: folder }));
      await see("main.stdout.0");
    },
  ],
  "deploy a version and promote its canary": [
    5,
    async () => {
      await startAt("shop");
      await follow("Edit");
      await plan(writeJob("shop", "exec sleep 9001"));
      await press("Run");
      await press(/^Promote/);
      await untilDeployed("shop");
    },
  ],
  scale: [
    2,
    async () => {
      await follow("web");
      await press(/^One more/);
      await see(/^2 running$/);
      await untilDeployed("web");
    },
  ],
  "deploy while a colleague changes the job": [
    7,
    async () => {
      await follow("web");
      await follow("Edit");
      await plan(writeJob("web", "exec sleep 9001"));
      await see("Run the planned job");
      await put("/v1/job/web/scale", { Count: 3, Target: { Group: "g" } });
      await press("Run");
      await see("g has a count of 3, the text says 1");
      await press("Run");
      await page.waitForURL(/web%40default$/);
      expect(await untilDeployed("web")).toBe(3);
    },
  ],
  revert: [
    3,
    async () => {
      await startAt("web");
      await follow("Versions");
      await click(page.getByRole("button", { name: "Revert to this" }).last());
      await confirm(/^Revert$/);
      expect(await untilDeployed("web")).toBe(1);
    },
  ],
  stop: [
    3,
    async () => {
      await follow("web");
      await press("Stop");
      await confirm(/^Stop/);
      await see(/^stopped$/);
    },
  ],
  "start again": [
    2,
    async () => {
      await startAt("web");
      await press("Start");
      await confirm(/^Start/);
      await see(/^healthy$/);
    },
  ],
  "plan a job with a mistake": [
    2,
    async () => {
      await startAt("Run a job");
      await plan(writeJob("typo", "true", "cuont = 2"));
      await see(/Did you mean "count"/);
    },
  ],
  "create a policy and a token": [
    10,
    async () => {
      await openArea("Policies");
      await follow("New policy");
      await enter(page.getByLabel("Name"), "readers");
      await enter(page.getByRole("textbox", { name: /rules of the policy/i }), 'namespace "*" { policy = "read" }');
      await press("Save");
      await see(/^read-job$/);
      await openArea("Tokens");
      await press("New token");
      await enter(page.getByRole("dialog").getByLabel("Name"), "alice");
      await click(page.getByRole("checkbox", { name: /readers/ }));
      await press("Create the token");
      await page.locator(".secret").waitFor();
      // This is the only time that the secret is shown.
      await page.keyboard.press("Escape");
      expect(await page.locator(".secret").isVisible()).toBe(true);
    },
  ],
  "follow events": [
    1,
    async () => {
      await openArea("Events");
      await runJob(writeJob("newcomer", "exec sleep 9000"));
      await see("newcomer");
      await untilDeployed("newcomer");
    },
  ],
  "find a variable by search": [
    2,
    async () => {
      await press(/^Search/);
      await enter(page.getByRole("combobox", { name: /search for/i }), "payments");
      await page.getByRole("option", { name: /payments\/database/ }).waitFor();
    },
  ],
  "drain a node": [
    4,
    async () => {
      await openArea("Nodes");
      await follow("a");
      await press("Drain");
      await confirm(/^Drain the node$/);
      await see("This node has been drained");
    },
  ],
};

function testInWindow(width: number): void {
  let complaints: string[];

  beforeAll(async () => {
    const agents = [
      { name: "s", region: "global", role: "server" },
      { name: "a", region: "global", role: "client" },
    ] as const;
    cluster = await Processes.layOut(agents, { config: { acl: { enabled: true } } });
    cluster.startAll();
    await cluster.waitForLeader("global");
    cluster.token = (await until(() => put<{ SecretID: string }>("/v1/acl/bootstrap"), "the first token")).SecretID;
    await cluster.waitForNodes("s", 1);
    await put("/v1/var/payments/database", { Items: { user: "shop" } });
    for (const source of JOBS) await runJob(source);
    for (const name of ["web", "shop"]) await untilDeployed(name);
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width, height: 800 } })).newPage();
    page.setDefaultTimeout(PATIENCE_MS);
    await page.addInitScript(`sessionStorage.setItem("steppe.token", "${cluster.token}")`);
    complaints = complaintsOf(page);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test.each(Object.entries(TASKS))("an operator can %s", async (name, [stepsMax, perform]) => {
    await page.goto(`http://${cluster.agent("s").http}/ui/jobs`);
    await see("crasher");
    await picture(page, `${width}-jobs`);
    steps = 0;
    await perform();
    expect(steps).toBeLessThanOrEqual(stepsMax);
    await picture(page, `${width}-${name.replaceAll(" ", "-")}`);
    expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(width);
    expect([...(await findAxeFaults(page)), ...complaints]).toEqual([]);
  });
}

for (const width of [1280, 390]) describeWithBrowser(`in a window of ${width} pixels`, () => testInWindow(width));
