// Tags: never-repeat
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, statusError, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

const sourceOf = (path: string): string => readFileSync(new URL(`../../../${path}`, import.meta.url), "utf8");
/** The policy that the manual gives a team. */
const RULES = /cat > team-a.hcl <<'END'\n([^]*?)\nEND/.exec(sourceOf("docs/operating/security.md"))![1];
const IMAGE = "registry.example.com/shop/storefront:2.14.1";

let cluster: Processes;
let browser: Browser;
let errorPages: Server;
let team: Page;
let operator: Page;
let complaints: string[];
let secret: string;

async function ask(path: string, method = "GET", body?: unknown) {
  const response = await fetch(`http://${cluster.agent("s").http}${path}`, {
    method,
    headers: { "X-Nomad-Token": secret },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  if (!response.ok) throw statusError(path, response.status, await response.text());
  return JSON.parse((await response.text()) || "null");
}

async function signedIn(token: string): Promise<Page> {
  const page = await (await browser.newContext({ viewport: { width: 1440, height: 900 } })).newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  await page.addInitScript(`sessionStorage.setItem("steppe.token", "${token}")`);
  return page;
}

const open = (page: Page, path: string) => page.goto(`http://${cluster.agent("s").http}/ui${path}`);
const allocationsOf = (job: string) => ask(`/v1/job/${job}/allocations?namespace=team-a`);

async function pictures(page: Page, name: string): Promise<void> {
  if (!process.env["STEPPE_UI_PICTURES"]) return;
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 900 });
    await picture(page, `daily-${name}-${width}`);
  }
}

const SLEEPER = {
  Name: "t",
  Driver: "raw_exec",
  Config: { command: "/bin/sleep", args: ["900"] },
  Resources: { CPU: 20, MemoryMB: 16 },
};
const runJob = (ID: string, group: object) =>
  ask("/v1/jobs", "PUT", { Job: { ID, Namespace: "team-a", TaskGroups: [{ Name: "g", Tasks: [SLEEPER], ...group }] } });

describeWithBrowser("the web interface with a token for one namespace", () => {
  beforeAll(async () => {
    const plan = [
      { name: "s", region: "global", role: "server" },
      { name: "worker", region: "global", role: "client" },
    ] as const;
    cluster = await Processes.layOut([...plan], { config: { acl: { enabled: true } } });
    cluster.startAll();
    errorPages = createServer((_request, response) => response.writeHead(503).end("<HTML><HEAD>")).listen(
      0,
      "127.0.0.1",
    );
    await once(errorPages, "listening");
    browser = await launch();
    await cluster.waitForLeader("global");
    const bootstrap = () => cluster.json<{ SecretID: string }>("s", "/v1/acl/bootstrap", { method: "PUT" });
    secret = (await until(bootstrap, "the first token")).SecretID;
    await until(async () => (await ask("/v1/nodes"))[0]?.Status === "ready", "a ready node");
    await ask("/v1/namespace/team-a", "PUT", { Name: "team-a" });
    await ask("/v1/acl/policy/team-a", "PUT", { Name: "team-a", Rules: RULES });
    const token = await ask("/v1/acl/token", "PUT", { Name: "team A", Type: "client", Policies: ["team-a"] });
    await ask("/v1/var/shop/db?namespace=team-a", "PUT", { Items: { a: "1" } });
    await ask("/v1/volume/host/create", "PUT", {
      Volume: { Name: "team-data", Namespace: "team-a", PluginID: "mkdir" },
    });
    await runJob("shop", { Count: 2 });
    const PortLabel = String((errorPages.address() as AddressInfo).port);
    const Checks = [{ Type: "http", Path: "/up?key=hunter2", Interval: 1e9, Timeout: 1e9 }];
    await runJob("api", { Services: [{ Name: "api", Provider: "nomad", Address: "127.0.0.1", PortLabel, Checks }] });
    [team, operator] = [await signedIn(token.SecretID), await signedIn(secret)];
    complaints = complaintsOf(team);
    await until(
      async () => (await allocationsOf("shop")).filter(({ ClientStatus }) => ClientStatus === "running").length === 2,
      "two running allocations",
    );
  });

  afterAll(async () => {
    await browser?.close();
    errorPages?.close();
    await cluster?.dispose();
  });

  test("the team runs a job and creates a variable in its namespace", async () => {
    await open(team, "/jobs");
    await team.getByRole("link", { name: "Run a job" }).click();
    const config = `config { image = "${IMAGE}" }`;
    await team
      .getByLabel("Job definition, HCL or JSON")
      .fill(
        `job "store" {\n  group "g" {\n    count = 0\n    task "t" {\n      driver = "docker"\n      ${config}\n    }\n  }\n}\n`,
      );
    await team.getByRole("button", { name: "Plan" }).click();
    await team.getByRole("button", { name: /^Run/ }).waitFor();
    await pictures(team, "run");
    await team.getByRole("button", { name: /^Run/ }).click();
    await team.waitForURL(/store%40team-a/);
    await team.locator(".groups").getByText(IMAGE).waitFor();
    await pictures(team, "image");
    await open(team, "/variables/new");
    await team.locator(".page-title").getByText("team-a").waitFor();
  });

  test("a job's overview has a graph of use, and restarts its allocations one after the other", async () => {
    await open(team, "/jobs/shop@team-a");
    await team.getByText(/^[\d.]+ \w*B of 32.0 MiB$/).waitFor();
    await pictures(team, "overview");
    await team.getByRole("button", { name: "Restart", exact: true }).click();
    expect(await findAxeFaults(team)).toEqual([]);
    await pictures(team, "restart");
    await team.getByRole("button", { name: "Restart the job" }).click();
    await team.getByRole("dialog").waitFor({ state: "detached" });
    const tasks = (await allocationsOf("shop")).map(({ TaskStates }) => TaskStates.t);
    expect(tasks).toMatchObject(Array(2).fill({ State: "running", Restarts: 1 }));
    const timeOf = (task, type: string): number => task.Events.findLast(({ Type }) => Type === type).Time;
    const [first, second] = tasks.sort((a, b) => timeOf(a, "Started") - timeOf(b, "Started"));
    expect(timeOf(second, "Restart Signaled")).toBeGreaterThan(timeOf(first, "Started"));
  });

  test("a failed HTTP check gives its URL and status, without the query and the page", async () => {
    await open(team, "/jobs/api@team-a");
    const reason = /the check of service api fails: HTTP GET http:\/\/127.0.0.1:\d+\/up: 503 Service Unavailable$/;
    await team.getByText(reason).first().waitFor();
    await pictures(team, "check");
  });

  test("every page opens, and nothing that the team is offered is denied", async () => {
    const table = /const PAGES[^]*?\n};/.exec(sourceOf("packages/ui/src/app.tsx"))![0];
    const lists = [...table.matchAll(/^ {2}"?([\w-]+)"?: \{ list/gm)].map(([, area]) => `/${area}`);
    const [{ NodeID }] = await allocationsOf("shop");
    const denied = [
      "/tokens",
      "/clients",
      "/node-pools",
      "/topology",
      "/servers",
      "/volumes/plugins",
      `/clients/${NodeID}`,
    ];
    const paths = [...lists, ...denied, "/jobs/shop%40team-a"];
    const kindOf = (path: string): string => path.replace(/\?.*/, "").replace(/[0-9a-f-]{36}|\w+%40team-a/, "ID");
    const seen = new Set<string>();
    const alerts: string[] = [];
    const offered = new Set<string>();
    // Live queries run in a worker, so these are only the requests that end.
    const unanswered = new Set<unknown>();
    await open(team, "/jobs");
    await team.locator("main h1").waitFor();
    team.on("request", (request) => /\/v1\/(?!.*follow=true)/.test(request.url()) && unanswered.add(request));
    team.on("response", (response) => unanswered.delete(response.request()));
    team.on("requestfailed", (request) => unanswered.delete(request));
    const isSettled = async (): Promise<boolean> => {
      await team.evaluate("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))");
      return unanswered.size === 0 && (await team.locator("main .loading").count()) === 0;
    };
    for (const path of paths) {
      if (seen.has(kindOf(path))) continue;
      seen.add(kindOf(path));
      await team.evaluate(`history.pushState(null, "", "/ui${path}"); dispatchEvent(new PopStateEvent("popstate"))`);
      await until(async () => (await isSettled()) && isSettled(), `the content of ${path}`);
      if ((await team.locator("main [role=alert]").count()) > 0) alerts.push(path);
      if (denied.includes(path)) continue;
      const links = await team.locator('a[href^="/ui/"]').evaluateAll((all) => all.map((a) => a.getAttribute("href")!));
      for (const link of links) offered.add(link.slice("/ui".length));
      paths.push(...links.map((link) => link.slice("/ui".length)));
      // A log's stream never ends, so the walk cannot tell when that page has settled, and leaves it by a reload.
      if (!path.endsWith("/logs")) continue;
      await open(team, "/jobs");
      await team.locator("main h1").waitFor();
      unanswered.clear();
    }
    expect([...seen]).toEqual(expect.arrayContaining(["/allocations/ID/logs", "/evaluations/ID", "/volumes/csi"]));
    expect(alerts.toSorted()).toEqual(denied.toSorted());
    expect(denied.filter((path) => offered.has(path))).toEqual([]);
    expect(complaints).toEqual([]);
  });

  test("an operator sees use beside reservations, and finds a policy and a volume with its node", async () => {
    await open(operator, "/clients");
    await operator.getByRole("row", { name: /worker .* \d+% of .* CPU \d+% memory \d+%/ }).waitFor();
    await operator.getByRole("columnheader", { name: "CPU reserved" }).waitFor();
    for (const name of ["Tokens", "Queues"]) await operator.getByRole("link", { name }).waitFor();
    await pictures(operator, "nodes");
    await operator.keyboard.press("Control+k");
    await operator.keyboard.type("TEAM-");
    await operator.getByRole("option", { name: /policy team-a/i }).waitFor();
    await pictures(operator, "search");
    await operator.getByRole("option", { name: /volume team-data/i }).click();
    await operator
      .getByRole("row", { name: /team-data/ })
      .getByRole("link", { name: "worker" })
      .waitFor();
    await pictures(operator, "volumes");
  });

  test("the manual opens from the menu, and its links lead to pages and sections", async () => {
    await open(team, "/jobs");
    await team.getByRole("link", { name: "Manual" }).click();
    await team.getByRole("link", { name: "The web interface" }).click();
    await team.getByRole("heading", { name: "What the states mean" }).waitFor();
    expect(await findAxeFaults(team)).toEqual([]);
    await pictures(team, "manual");
    await team.locator("main").getByRole("link", { name: "Policies" }).click();
    const section = await team.locator("#rules-for-services-keys-and-intentions").elementHandle();
    await team.waitForFunction((heading) => heading!.getBoundingClientRect().top < innerHeight / 2, section);
  });
});
