import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, statusError, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

/** An operator's tasks on services, keys and sessions, with ACLs, and the addresses of Nomad's and Consul's pages. */
let cluster: Processes;
let browser: Browser;
let page: Page;
let complaints: string[];

const RULE = "traefik.http.routers.cart.rule=Host(`cart.shop.example.com`) && PathPrefix(`/checkout`)";
const SLEEP = `driver = "raw_exec"
      config {
        command = "/bin/sleep"
        args    = ["900"]
      }
      resources {
        cpu    = 20
        memory = 16
      }`;
const JOBS = [
  `job "shop" {
  ui {
    description = "The **cart** &amp; [runbook](https://example.com/r) <img src=x> [bad](javascript:alert(1))"
  }
  group "app" {
    count = 2
    network {
      port "http" {}
    }
    service {
      name = "cart"
      port = "http"
      tags = ["traefik.enable=true", "${RULE}", "v2"]
    }
    service {
      name     = "orders"
      port     = "http"
      provider = "nomad"
      check {
        name     = "listens"
        type     = "tcp"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "server" {
      ${SLEEP}
    }
  }
}`,
  `job "webhooks" {
  group "w" {
    task "w" {
      template {
        destination = "secrets/env"
        data        = "{{ with nomadVar \\"nomad/jobs/webhooks\\" }}{{ .key }}{{ end }}"
      }
      ${SLEEP}
    }
  }
}`,
  `job "report" {
  type = "batch"
  periodic {
    crons     = ["30 2 1 1 *"]
    time_zone = "Europe/Amsterdam"
  }
  group "g" {
    task "t" {
      ${SLEEP}
    }
  }
}`,
];

const url = (path: string): string => `http://${cluster.agent("a").http}/ui${path}`;
const sees = (text: string | RegExp, on = page) => on.getByText(text).first().waitFor();
const row = (name: RegExp, on = page) => on.getByRole("row", { name });
const button = (name: string, on = page) => on.getByRole("button", { name, exact: true });
const link = (name: string, on = page) => on.getByRole("link", { name, exact: true }).first();
const crumb = (name: string) =>
  page.getByRole("navigation", { name: "Where this is" }).getByText(name, { exact: true });
const value = (on = page) => on.getByRole("textbox", { name: "The key's value" });

/** Sends a request to the server's Consul API with the management token. */
async function consul(method: string, path: string, body?: string | Uint8Array | object): Promise<Response> {
  const response = await fetch(`http://${cluster.agent("s").consul}/v1${path}`, {
    method,
    headers: { "X-Consul-Token": cluster.token },
    body: typeof body === "object" && !(body instanceof Uint8Array) ? JSON.stringify(body) : body,
  });
  if (!response.ok && response.status !== 404) throw statusError(path, response.status, await response.text());
  return response;
}
const read = async (path: string) => (await consul("GET", path)).text();
const create = async (path: string, body: object) => JSON.parse(await (await consul("PUT", path, body)).text());

const registerDatabase = (Node: string, Status: string, Output: string) =>
  consul("PUT", "/catalog/register", {
    Node,
    Address: `198.51.100.${Node.at(-1)}`,
    Service: { Service: "postgres", Port: 5432, Tags: ["replica"], Meta: { version: "17" } },
    Check: { Name: "replication", ServiceID: "postgres", Status, Output, Notes: "Call the database team" },
  });

async function newPage(): Promise<Page> {
  const opened = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
  opened.setDefaultTimeout(PATIENCE_MS);
  return opened;
}

/** Checks that the page is accessible and fits a phone. */
async function inspect(name: string, on = page): Promise<void> {
  await picture(on, `${name}-1280`);
  expect(await findAxeFaults(on)).toEqual([]);
  await on.setViewportSize({ width: 390, height: 780 });
  const tooWide = `[...document.querySelectorAll("html, main, .table, dialog")].some((box) => box.scrollWidth > box.clientWidth)`;
  await picture(on, `${name}-390`);
  await until(async () => !(await on.evaluate(tooWide)), `${name} to fit a phone`);
  await on.setViewportSize({ width: 1280, height: 800 });
}

describeWithBrowser("Consul's side of the web interface", () => {
  beforeAll(async () => {
    const plan = [
      { name: "s", region: "global", role: "server" },
      { name: "a", region: "global", role: "client" },
    ] as const;
    cluster = await Processes.layOut(plan, { config: { acl: { enabled: true } } });
    cluster.startAll();
    await cluster.waitForLeader("global");
    const bootstrap = () => cluster.json<{ SecretID: string }>("s", "/v1/acl/bootstrap", { method: "PUT" });
    cluster.token = (await until(bootstrap, "the first token")).SecretID;
    await cluster.waitForNodes("s", 1);
    for (const JobHCL of JOBS) {
      const Job = await cluster.json("s", "/v1/jobs/parse", { method: "POST", body: { JobHCL } });
      await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
    }
    await registerDatabase("db-1", "passing", "streaming");
    await registerDatabase("db-2", "passing", "streaming");
    browser = await launch();
    page = await newPage();
    complaints = complaintsOf(page);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("the first visit shows the sign-in, and then the services of both providers and of the catalog", async () => {
    await page.goto(url("/services"));
    await sees("Sign in to see this");
    expect(await page.getByRole("alert").count()).toBe(0);
    await picture(page, "first-visit-1280");
    await page.getByLabel(/secret of your token/).fill(cluster.token);
    await button("Sign in").click();
    await row(/^cart passing no checks 2\/2 .*consul/).waitFor();
    await row(/^orders critical listens: .*refused.* 0\/2 .*nomad/i).waitFor();
    await row(/^postgres passing 2\/2 .*catalog/).waitFor();
    await registerDatabase("db-2", "critical", "replica is 312 s behind\nlast WAL: 0/3000148");
    await row(/^postgres degraded replication: replica is 312 s behind.* 1\/2/).waitFor();
    await inspect("services");
  });

  test("a failing instance leads to its check's output, and a job's service to its job", async () => {
    await link("postgres").click();
    await link("198.51.100.2:5432").click();
    await sees("last WAL: 0/3000148");
    await sees("Call the database team");
    await inspect("instance");
    await link("Services").click();
    await link("cart").click();
    await sees("2 of 2 passing");
    await sees(RULE);
    await inspect("service");
    await link("shop").click();
    await page.locator(".markdown strong", { hasText: "cart" }).waitFor();
    expect(await page.locator(".markdown").innerText()).toBe("The cart & runbook <img src=x> bad");
    expect(await page.locator(".markdown :is(a, img)").allInnerTexts()).toEqual(["runbook"]);
    await picture(page, "job-1280");
    await page.getByRole("navigation", { name: "Views of the job" }).getByText("Services").click();
    await until(async () => (await row(/^(cart passing|orders critical)/).count()) === 4, "four instances");
    await inspect("job-services");
  });

  test("a job that waits for a variable names it, and starts when it is created from the job's page", async () => {
    await link("Jobs").click();
    await row(/webhooks pending w is waiting: .*nomad\/jobs\/webhooks.* 0\/1/).waitFor();
    await row(/shop .* check "listens" of service orders fails.* 0\/2/).waitFor();
    await picture(page, "jobs-1280");
    await link("webhooks").click();
    await link("View variables").waitFor();
    await inspect("job-waiting");
    await link("View variables").click();
    const missing = page.getByRole("listitem").filter({ hasText: "Read by a template of task w, but missing" });
    await missing.waitFor();
    await inspect("job-variables");
    await missing.getByRole("link", { name: "Create" }).click();
    await page.getByRole("textbox", { name: /^Name/ }).fill("key");
    await page.getByRole("textbox", { name: /^Value/ }).fill("1");
    await button("Save").click();
    await page.getByRole("heading", { name: "nomad/jobs/webhooks" }).waitFor();
    await link("Jobs").click();
    await row(/webhooks.* 1\/1/).waitFor();
    await link("report").click();
    await sees("Europe/Amsterdam");
    await page.locator("dd time", { hasText: /^in \d/ }).waitFor();
    await picture(page, "periodic-1280");
    await link("Nodes").click();
    await row(/^a ready .* 3 \d+% of/).waitFor();
    await picture(page, "nodes-1280");
    await link("Topology").click();
    await page.locator(".machine", { hasText: "shop ×2" }).scrollIntoViewIfNeeded();
    await picture(page, "topology-1280");
  });

  test("a check of the default provider that starts to fail shows on the job's page at once", async () => {
    const flag = join(cluster.directory, "broken");
    const Checks = [
      {
        Name: "disk",
        Type: "script",
        Command: "/bin/sh",
        Args: ["-c", `test ! -e ${flag} || exit 2`],
        Interval: 1e9,
        Timeout: 60e9,
      },
    ];
    const Tasks = [
      {
        Name: "t",
        Driver: "raw_exec",
        Config: { command: "/bin/sleep", args: ["900"] },
        Services: [{ Name: "mail", Checks }],
      },
    ];
    const Job = { ID: "mail", TaskGroups: [{ Name: "g", Update: { MinHealthyTime: 1e8 }, Tasks }] };
    await cluster.json("s", "/v1/jobs", { method: "PUT", body: { Job } });
    await link("Jobs").click();
    await link("mail").click();
    await page.locator(".page-title").getByText("healthy", { exact: true }).waitFor();
    await writeFile(flag, "");
    await sees('check "disk" of service mail fails');
  });

  test("a key is created and edited, keeps its flags and line breaks, and a concurrent change is not overwritten", async () => {
    await link("Keys").click();
    await link("New key").click();
    await page.getByRole("textbox", { name: /^Key/ }).fill("app/db/url");
    await value().fill("postgres://db-1");
    await button("Save").click();
    await page.getByRole("heading", { name: "url" }).waitFor();
    expect(await read("/kv/app/db/url?raw")).toBe("postgres://db-1");

    await consul("PUT", "/kv/app/db/url?flags=18446744073709551615", "host=db-2\r\nport=5432");
    await until(async () => (await value().inputValue()) === "host=db-2\nport=5432", "the new value");
    await value().fill("host=db-3\nport=5432");
    await button("Save").click();
    await sees(/^Saved$/);
    expect(await read("/kv/app/db/url?raw")).toBe("host=db-3\r\nport=5432");
    expect(await read("/kv/app/db/url")).toMatch(/"Flags": ?18446744073709551615/);

    await value().fill("mine");
    await consul("PUT", "/kv/app/db/url?flags=7", "theirs");
    await sees("Somebody else has saved this key");
    expect([await value().inputValue(), await button("Save").isEnabled()]).toEqual(["mine", false]);
    expect(await page.getByRole("region", { name: "The saved version" }).innerText()).toBe("theirs");
    await inspect("key");
    await button("Keep mine").click();
    // Another change arrives while the page's request is under way.
    const isSave = (address: URL) => address.searchParams.has("cas");
    await page.route(isSave, (route) => consul("PUT", "/kv/app/db/url?flags=7", "later").then(() => route.continue()), {
      times: 1,
    });
    await button("Save").click();
    await sees("Somebody else has saved this key");
    expect(await read("/kv/app/db/url?raw")).toBe("later");
    await button("Keep mine").click();
    await button("Save").click();
    await sees(/^Saved$/);
    expect(JSON.parse(await read("/kv/app/db/url"))).toMatchObject([{ Value: btoa("mine"), Flags: 7 }]);
  });

  test("a binary value is kept, downloaded and replaced, and a key is found among thousands", async () => {
    const binary = Buffer.from(Array.from({ length: 96 }, (_, at) => (at * 37 + 255) % 256));
    await consul("PUT", "/kv/app/logo.png", binary);
    for (let batch = 0; batch < 48; batch++) {
      const keys = Array.from({ length: 64 }, (_, at) => `app/users/u${batch * 64 + at}`);
      await consul(
        "PUT",
        "/txn",
        keys.map((Key) => ({ KV: { Verb: "set", Key, Value: "MQ==" } })),
      );
    }
    await crumb("app").click();
    await row(/^users\/ 3,072/).waitFor();
    await inspect("keys");
    await link("logo.png").click();
    await sees("This value is not plain text");
    await page.getByLabel("Flags").fill("3");
    await button("Save").click();
    await sees(/^Saved$/);
    await inspect("binary-key");
    expect(JSON.parse(await read("/kv/app/logo.png"))).toMatchObject([{ Value: binary.toString("base64"), Flags: 3 }]);
    const [download] = await Promise.all([page.waitForEvent("download"), button("Download").click()]);
    expect(await readFile(await download.path())).toEqual(binary);
    await page
      .locator("input[type=file]")
      .setInputFiles({ name: "new", mimeType: "image/png", buffer: Buffer.of(0, 1) });
    await button("Save").click();
    await until(async () => (await read("/kv/app/logo.png?raw")) === "\0\x01", "the new value");
    await button("Delete").click();
    await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();

    await page.getByRole("searchbox", { name: "Filter the keys" }).fill("u3071");
    await link("users/u3071").click();
    await crumb("users").click();
    await row(/^u0 /).waitFor();
    expect(await page.getByRole("row").count()).toBeLessThan(60);
    await button("Delete folder").click();
    await button("Delete 3,072 keys").click();
    await row(/^db\//).waitFor();
    expect(JSON.parse(await read("/kv/?keys"))).toEqual(["app/db/url"]);
  });

  test("a stuck lock is traced to its session, survives an edit, and is released by destroying the session", async () => {
    const { ID } = await create("/session/create", { Name: "patroni", Node: "db-1", NodeChecks: [], TTL: "1h" });
    await consul("PUT", `/kv/service/pg/leader?acquire=${ID}`, "db-1");
    await page.keyboard.press("Control+k");
    await page.keyboard.type("pg/lead");
    await page.getByRole("option", { name: "service/pg/leader" }).click();
    await value().fill("db-one");
    await button("Save").click();
    await sees(/^Saved$/);
    expect(await read("/kv/service/pg/leader")).toContain(ID);
    await link(ID.slice(0, 8)).click();
    await row(/patroni service\/pg\/leader db-1 1h/).waitFor();
    await inspect("sessions");
    await page.getByText("patroni").click();
    await sees("these keys are released");
    await inspect("session");
    await button("Destroy session").click();
    await sees("There are no sessions");
    expect(await read("/kv/service/pg/leader")).not.toContain(ID);
  });

  test("Nomad's and Consul's addresses open the matching page", async () => {
    const [{ ID: id }] = await cluster.json<[{ ID: string }]>("s", "/v1/job/shop/allocations");
    for (const [theirs, ours, text] of [
      [`/allocations/${id.slice(0, 7)}/server/logs`, `/allocations/${id}/logs?task=server`, "Download stdout"],
      [`/allocations/${id}/server/fs`, `/allocations/${id}/files?path=%2Fserver%2F`, "secrets"],
      ["/variables/var/nomad/jobs/webhooks@default", "/variables/nomad%2Fjobs%2Fwebhooks%40default", "Show the values"],
      ["/exec/webhooks", "/exec", "Terminal"],
      ["/global/kv/app/db/url/edit", "/keys/edit?key=app%2Fdb%2Furl", "Flags"],
    ] as const) {
      await page.goto(url(theirs));
      await sees(text);
      await until(() => page.url().endsWith(ours), `${theirs} to lead to ${ours}`);
    }
    expect(complaints).toEqual([]);
  });

  test("the port of the Consul API serves these pages itself, and offers a token only what its rules allow", async () => {
    const Rules = `key_prefix "app/" { policy = "write" }
      key_prefix "service/" { policy = "read" }
      service_prefix "" { policy = "read" }
      node_prefix "" { policy = "read" }`;
    const { ID } = await create("/acl/policy", { Name: "app", Rules });
    const { SecretID } = await create("/acl/token", { Policies: [{ ID }] });
    const other = await newPage();
    const [errors, ports] = [complaintsOf(other), new Set<string>()];
    other.on("request", (request) => ports.add(new URL(request.url()).host));
    const { consul: address, http } = cluster.agent("a");
    await other.goto(`http://${address}/ui/global/kv/service/pg/leader/edit`);
    await other.getByLabel(/secret of your token/).fill(SecretID);
    await button("Sign in", other).click();
    expect([await value(other).inputValue(), await value(other).isEditable()]).toEqual(["db-one", false]);
    expect(await other.locator("main .primary, main .danger").count()).toBe(0);
    for (const name of ["Keys", "app/", "db/", "url"]) await link(name, other).click();
    await value(other).fill("from the other port");
    await button("Save", other).click();
    await sees(/^Saved$/, other);
    await link("Sessions", other).click();
    await sees("Your token cannot see anything here", other);
    await other.goto(`http://${address}/`);
    await row(/^orders critical .* 0\/2/, other).waitFor();
    await picture(other, "consul-port-1280");
    expect([errors, [...ports]]).toEqual([[], [address]]);
    expect((await fetch(`http://${address}/v1/jobs`)).status).toBe(404);
    await link("Jobs ↗", other).click();
    await other.waitForURL(`http://${http}/ui/jobs`);
    await other.context().close();
  });
});
