import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import type { Target } from "../../support/peers/target.js";
import { consulOf, startConsulCluster } from "../../support/peers/consul-cluster.js";
import { PATIENCE_MS, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

let consul: Target;
let browser: Browser;

const UPSTREAMS = {
  storefront: ["cart", "search", "orders"],
  cart: ["redis"],
  orders: ["postgres", "payments"],
  payments: ["orders"],
  search: ["elastic"],
  redis: [],
  postgres: [],
};

function register(Service: object, Status = "passing"): Promise<unknown> {
  const { Service: ServiceID } = Service as { Service: string };
  const Check = { Name: `${ServiceID} listens`, ServiceID, Status };
  return consul.json("PUT /v1/catalog/register", { Node: "shop", Address: "198.51.100.1", Service, Check });
}

async function fill(): Promise<void> {
  for (const [name, called] of Object.entries(UPSTREAMS)) {
    const Proxy = { DestinationServiceName: name, Upstreams: called.map((DestinationName) => ({ DestinationName })) };
    const sidecar = { Service: `${name}-sidecar-proxy`, Kind: "connect-proxy", Port: 21_000, Proxy };
    await register(sidecar, name === "redis" ? "critical" : "passing");
  }
  await register({ Service: "reports", Connect: { Native: true } });
  await register({ Service: "edge", Kind: "ingress-gateway" });
  const Listeners = [{ Port: 8080, Services: [{ Name: "storefront" }] }];
  await consul.json("PUT /v1/config", { Kind: "ingress-gateway", Name: "edge", Listeners });
  for (const pair of [
    "edge storefront",
    "storefront *",
    "cart redis",
    "orders postgres",
    "reports postgres",
    "* orders",
  ]) {
    const [SourceName, DestinationName] = pair.split(" ");
    const Description = SourceName === "reports" ? "Nightly export <b>" : "";
    await consul.json("POST /v1/connect/intentions", { SourceName, DestinationName, Action: "allow", Description });
  }
}

async function open(token: string, path: string): Promise<Page> {
  const page = await (await browser.newContext({ viewport: { width: 1280, height: 900 } })).newPage();
  page.setDefaultTimeout(PATIENCE_MS);
  await page.addInitScript(`sessionStorage.setItem("steppe.token", "${token}")`);
  await page.goto(`${consul.address}/ui${path}`);
  return page;
}

/** Checks that the page is accessible and fits a phone. */
async function inspect(page: Page, name: string): Promise<void> {
  await picture(page, `${name}-1280`);
  expect(await findAxeFaults(page)).toEqual([]);
  await page.setViewportSize({ width: 390, height: 780 });
  const tooWide = `[...document.querySelectorAll("html, main, .table, dialog")].some((box) => box.scrollWidth > box.clientWidth)`;
  await picture(page, `${name}-390`);
  await until(async () => !(await page.evaluate(tooWide)), `${name} to fit a phone`);
  await page.setViewportSize({ width: 1280, height: 900 });
}

const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const row = (page: Page, name: RegExp) => page.getByRole("row", { name });
const isAllowed = async (source: string, destination: string): Promise<boolean> =>
  (
    await consul.json<{ Allowed: boolean }>(
      `GET /v1/connect/intentions/check?source=${source}&destination=${destination}`,
    )
  ).Allowed;

describeWithBrowser("the mesh in the web interface", () => {
  beforeAll(async () => {
    const cluster = await startConsulCluster([]);
    const bootstrap = () => cluster.json<{ SecretID: string }>("s1", "/v1/acl/bootstrap", { method: "PUT" });
    cluster.token = (await until(bootstrap, "the first token")).SecretID;
    consul = await consulOf(cluster, "s1");
    await fill();
    browser = await launch();
  });
  afterAll(async () => {
    await browser?.close();
    await consul?.stop();
  });

  test("an operator sees a denied call, allows it, and edits and deletes intentions", async () => {
    const page = await open(consul.token, "/mesh");
    const complaints = complaintsOf(page);
    await row(page, /^orders payments denied the default/).waitFor();
    await row(page, /^storefront cart allowed the intention from storefront to \*/).waitFor();
    await row(page, /^reports postgres allowed .* not a declared upstream/).waitFor();
    const boxes = await page.locator(".mesh-service").allInnerTexts();
    expect(boxes).toEqual(
      expect.arrayContaining(["redis\n0 of 1 passing", "edge\n1 of 1, gateway", "elastic\nnot in the mesh"]),
    );
    expect(await page.locator(".mesh-graph g.denied").count()).toBe(2);
    const leftOf = async (name: string) => (await page.getByTitle(name, { exact: true }).boundingBox())?.x ?? NaN;
    expect(await leftOf("storefront")).toBeLessThan(await leftOf("cart"));
    await inspect(page, "mesh");

    await button(page, "Allow orders to payments").click();
    await inspect(page, "mesh-intention");
    await button(page, "Save").click();
    await row(page, /^orders payments allowed the intention from orders to payments/).waitFor();
    expect(await isAllowed("orders", "payments")).toBe(true);

    await page.getByRole("link", { name: "Intentions" }).click();
    await button(page, "Edit reports to postgres").click();
    await page.getByRole("combobox", { name: "Action" }).selectOption("deny");
    await button(page, "Save").click();
    await row(page, /^reports postgres deny 9 Nightly export <b>/).waitFor();
    expect(await isAllowed("reports", "postgres")).toBe(false);
    await inspect(page, "mesh-intentions");

    await button(page, "Delete cart to redis").click();
    await button(page, "Delete").click();
    await row(page, /^cart redis/).waitFor({ state: "detached" });
    expect(await isAllowed("cart", "redis")).toBe(false);
    expect(complaints).toEqual([]);

    // A new intention never replaces one that exists.
    await button(page, "New intention").click();
    await page.getByLabel("Source").fill("reports");
    await page.getByLabel("Destination").fill("postgres");
    await button(page, "Save").click();
    await page.getByText("duplicate intention found").waitFor();
    await page.close();
  });

  test("a team sees its own services, and changes only their intentions", async () => {
    const Rules =
      'service "orders" {\npolicy = "write"\nintentions = "write"\n}\nservice "payments" { policy = "read" }';
    await consul.json("PUT /v1/acl/policy", { Name: "orders", Rules });
    const { SecretID } = await consul.json<{ SecretID: string }>("PUT /v1/acl/token", {
      Policies: [{ Name: "orders" }],
    });
    const page = await open(SecretID, "/mesh");
    await button(page, "Deny payments to orders").waitFor();
    expect(await page.locator(".mesh-service a").allInnerTexts()).toEqual(["orders", "payments"]);
    expect(
      await row(page, /^orders payments/)
        .getByRole("button")
        .count(),
    ).toBe(0);
    await page.close();
  });
});
