import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { IdentityProvider } from "../../../packages/nomad/test/handlers/access/identity-provider.js";
import { type AgentPlan, Processes } from "../../support/processes/processes.js";
import { complaintsOf, describeWithBrowser, launch, picture, findAxeFaults } from "../../support/browser/browser.js";
import { PATIENCE_MS, statusError, until } from "../../support/until.js";

/** A cluster where access is controlled; the page comes from the server. */
const PLAN: AgentPlan[] = [
  { name: "s", region: "global", role: "server" },
  { name: "a", region: "global", role: "client" },
];

let cluster: Processes;
let browser: Browser;
let page: Page;
let complaints: string[];
let secret: string;

async function ask<T>(path: string, method = "GET", body?: unknown): Promise<T> {
  const response = await fetch(`http://${cluster.agent("s").http}${path}`, {
    method,
    headers: { "X-Nomad-Token": secret },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  if (!response.ok) throw statusError(path, response.status, await response.text());
  const text = await response.text();
  return (text === "" ? undefined : JSON.parse(text)) as T;
}

describeWithBrowser("the web interface where access is controlled", () => {
  beforeAll(async () => {
    cluster = await Processes.layOut(PLAN, { config: { acl: { enabled: true } } });
    cluster.startAll();
    await cluster.waitForLeader("global");
    const { SecretID } = await until(
      () => cluster.json<{ SecretID: string }>("s", "/v1/acl/bootstrap", { method: "PUT" }),
      "the first token",
    );
    secret = SecretID;
    await until(async () => (await ask<{ Status: string }[]>("/v1/nodes"))[0]?.Status === "ready", "a ready node");
    const task = {
      Name: "t",
      Driver: "raw_exec",
      Config: { command: "/bin/sleep", args: ["900"] },
      Resources: { CPU: 20, MemoryMB: 16 },
    };
    const Job = { ID: "web", Name: "web", Datacenters: ["*"], TaskGroups: [{ Name: "g", Tasks: [task] }] };
    await ask("/v1/jobs", "PUT", { Job });
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    complaints = complaintsOf(page);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("who has no token is told what to do, a wrong one is refused, and a right one opens everything", async () => {
    await page.goto(`http://${cluster.agent("s").http}/ui/clients`);
    await page.getByText("Sign in to see this").waitFor({ timeout: PATIENCE_MS });
    const field = page.getByLabel(/secret of your token/);
    await field.fill("11111111-2222-3333-4444-555555555555");
    await page.getByRole("button", { name: "Sign in" }).click();
    await page.getByText("This token is not valid").waitFor({ timeout: PATIENCE_MS });
    expect(await findAxeFaults(page)).toEqual([]);
    await field.fill(secret);
    await page.getByRole("button", { name: "Sign in" }).click();
    // The page that asked for it shows its data.
    await page.getByRole("table", { name: "Nodes" }).waitFor({ timeout: PATIENCE_MS });
    await page.getByRole("link", { name: "Tokens" }).click();
    await page.getByRole("row", { name: /Bootstrap Token/ }).waitFor({ timeout: PATIENCE_MS });
    await picture(page, "tokens");
  });

  test("who may only read is offered nothing else, and is not told that there is nothing", async () => {
    await ask("/v1/var/app/shared", "PUT", { Path: "app/shared", Namespace: "default", Items: { a: "1" } });
    await ask("/v1/acl/policy/reader", "PUT", { Name: "reader", Rules: 'namespace "default" { policy = "read" }' });
    const body = { Name: "reader", Type: "client", Policies: ["reader"] };
    const { SecretID } = await ask<{ SecretID: string }>("/v1/acl/token", "PUT", body);
    // A context of its own: tabs of one share who is signed in.
    const reader = await (await browser.newContext()).newPage();
    await reader.addInitScript(`sessionStorage.setItem("steppe.token", "${SecretID}")`);
    const offers = async (path: string, seen: string | RegExp): Promise<string[]> => {
      await reader.goto(`http://${cluster.agent("s").http}/ui${path}`);
      await reader.getByText(seen).first().waitFor({ timeout: PATIENCE_MS });
      return reader.locator("main .page-title .actions > *, main .primary, main .danger").allInnerTexts();
    };
    expect(await offers("/variables", "Your token cannot see anything here")).toEqual([]);
    expect(await offers("/volumes", "There are no host volumes")).toEqual([]);
    expect(await offers("/jobs", /^web$/)).toEqual([]);
    expect(await offers("/jobs/web@default", "1 allocation wanted")).toEqual([]);
    expect(await offers("/jobs/run", "Your token cannot run jobs in the namespace default")).toEqual([]);
    await reader.context().close();
  });

  test("a policy is written, given to a role and so to a token, whose secret is shown once and is in no list", async () => {
    await page.getByRole("link", { name: "Policies" }).click();
    await page.getByRole("link", { name: "New policy" }).first().click({ timeout: PATIENCE_MS });
    await page.getByLabel("Name", { exact: false }).first().fill("readers");
    const rules = page.getByRole("textbox", { name: /rules of the policy/i });
    await rules.fill("namespace {");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText("The policy was not saved").waitFor({ timeout: PATIENCE_MS });
    await rules.fill(`namespace "default" { policy = "read" }
key_prefix "app/" { policy = "list" }
service "db" {\n  policy = "read"\n  intentions = "write"\n}\n`);
    await page.getByRole("button", { name: "Save" }).click();
    for (const text of ["every key that starts with app/", "service db", "intentions: write"])
      await page.getByText(text, { exact: true }).waitFor({ timeout: PATIENCE_MS });
    await page.getByText("read-job", { exact: true }).waitFor({ timeout: PATIENCE_MS });
    expect(await findAxeFaults(page)).toEqual([]);
    await picture(page, "policy");
    await page.getByRole("link", { name: "Roles" }).click();
    await page.getByRole("button", { name: "New role" }).click({ timeout: PATIENCE_MS });
    await page.getByLabel("Name", { exact: false }).first().fill("on-call");
    await page.getByRole("checkbox", { name: /readers/ }).check({ timeout: PATIENCE_MS });
    expect(await findAxeFaults(page)).toEqual([]);
    await page.getByRole("button", { name: "Create the role" }).click();
    await page.getByRole("row", { name: /on-call/ }).waitFor({ timeout: PATIENCE_MS });
    await page.getByRole("link", { name: "Tokens" }).click();
    await page.getByRole("button", { name: "New token" }).click({ timeout: PATIENCE_MS });
    await page.getByLabel("Name", { exact: false }).first().fill("alice");
    await page.getByRole("checkbox", { name: /on-call/ }).check({ timeout: PATIENCE_MS });
    expect(await findAxeFaults(page)).toEqual([]);
    await page.getByRole("button", { name: "Create the token" }).click();
    const made = await page.locator(".secret").innerText({ timeout: PATIENCE_MS });
    await page.getByRole("button", { name: "Done" }).click();
    await page.getByRole("row", { name: /alice.*on-call/ }).waitFor({ timeout: PATIENCE_MS });
    for (const shown of [made, secret]) expect(await page.content()).not.toContain(shown);

    const reader = await (await browser.newContext()).newPage();
    const origin = `http://${cluster.agent("s").http}`;
    await reader.goto(`${origin}/ui/settings/tokens`);
    await reader.getByLabel(/secret of your token/).fill(made);
    await reader.getByRole("button", { name: "Sign in" }).click();
    await reader.getByText("alice").waitFor({ timeout: PATIENCE_MS });
    await reader.getByRole("link", { name: "Jobs" }).click();
    await reader.getByRole("row", { name: /web/ }).waitFor({ timeout: PATIENCE_MS });
    const [{ ID: id } = { ID: "" }] = await ask<{ ID: string }[]>("/v1/allocations");
    // The token is in the session storage of this tab: a new address keeps it.
    await reader.goto(`${origin}/ui/allocations/${id}/exec`);
    await reader.getByRole("button", { name: "Open" }).click({ timeout: PATIENCE_MS });
    await reader.getByRole("status").getByText("Your token does not allow this").waitFor({ timeout: PATIENCE_MS });
    // The menu does not offer the page, but a bookmark still leads there.
    expect(await reader.getByRole("link", { name: "Servers" }).count()).toBe(0);
    await reader.goto(`http://${cluster.agent("s").http}/ui/servers`);
    await reader.getByText("Your token does not allow this").waitFor({ timeout: PATIENCE_MS });
    await reader.context().close();
  });

  test("an identity provider's sign-in gives a token, and leaves no code in the address", async () => {
    const provider = await IdentityProvider.start();
    const origin = `http://${cluster.agent("s").http}`;
    try {
      await ask("/v1/acl/auth-method", "PUT", {
        ...{ Name: "sso", Type: "OIDC", TokenLocality: "local", MaxTokenTTL: "1h", Default: true },
        Config: {
          OIDCDiscoveryURL: provider.issuer,
          OIDCClientID: provider.clientId,
          OIDCClientSecret: provider.clientSecret,
          AllowedRedirectURIs: [`${origin}/ui/settings/tokens`],
          BoundAudiences: [provider.clientId],
        },
      });
      await ask("/v1/acl/binding-rule", "PUT", { AuthMethod: "sso", BindType: "management" });
      const visitor = await (await browser.newContext()).newPage();
      const found = complaintsOf(visitor);
      await visitor.goto(`${origin}/ui/settings/tokens`);
      await visitor.getByRole("button", { name: "Sign in with sso" }).click({ timeout: PATIENCE_MS });
      await visitor.getByRole("button", { name: "Sign out" }).waitFor({ timeout: PATIENCE_MS });
      expect(new URL(visitor.url()).search).toBe("");
      await visitor.goto(`${origin}/ui/settings/tokens?code=x&state=y`);
      await visitor.getByRole("button", { name: "Sign out" }).click({ timeout: PATIENCE_MS });
      await visitor.goto(`${origin}/ui/settings/tokens?code=x&state=y`);
      await visitor.getByText("This sign-in did not start in this tab").waitFor({ timeout: PATIENCE_MS });
      expect(found).toEqual([]);
      await visitor.context().close();
    } finally {
      await provider.stop();
    }
  });

  test("the token is in session storage and nowhere else", async () => {
    expect(await page.evaluate("Object.values(sessionStorage)")).toContain(secret);
    expect(await page.evaluate("JSON.stringify(localStorage) + document.cookie + location.href")).not.toContain(secret);
  });

  test("a terminal opens with the token, and not without", async () => {
    const [allocation] = await until(async () => {
      const rows = await ask<{ ID: string; ClientStatus: string }[]>("/v1/job/web/allocations");
      return rows[0]?.ClientStatus === "running" ? rows : undefined;
    }, "a running allocation");
    const path = `/ui/allocations/${allocation?.ID}/exec`;
    await page.goto(`http://${cluster.agent("s").http}${path}`);
    await page.getByRole("button", { name: "Open", exact: true }).click();
    const screen = page.locator(".console .xterm-rows");
    await until(async () => (await screen.innerText()).trim() !== "", "a prompt");
    await page.keyboard.type("echo answer-$((40 + 2))\n");
    await until(async () => (await screen.innerText()).includes("answer-42"), "the command's output");
    const address = `ws://${cluster.agent("s").http}/v1/client/allocation/${allocation?.ID}/exec?task=t&command=["/bin/sh"]`;
    const closed = await page.evaluate(
      (url) =>
        new Promise((resolve) => {
          const socket = new WebSocket(url, ["steppe.exec"]);
          socket.addEventListener("open", () => resolve("opened"));
          socket.addEventListener("error", () => resolve("refused"));
        }),
      address,
    );
    expect(closed).toBe("refused");
    expect(complaints).toEqual([]);
  });
});
