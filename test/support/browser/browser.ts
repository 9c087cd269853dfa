import { mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { readFileSync } from "node:fs";

import { type Browser, chromium, type Page } from "playwright-core";
import { CHROMIUM_OPTIONS, MISSING_CHROMIUM } from "../../../scripts/test/chromium.mjs";
import { unlessMissing } from "../prerequisite.js";

export const describeWithBrowser = unlessMissing(MISSING_CHROMIUM).describe;

export async function launch(): Promise<Browser> {
  const browser = await chromium.launch(CHROMIUM_OPTIONS);
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async (options) => (await newContext(options)).on("page", reloadAfterNetworkChange);
  return browser;
}

/**
 * Chromium aborts the requests that are connecting whenever an address of the machine changes, as it does in the tests
 * of bridge networks. A page without its scripts stays blank, so this reloads it, as a user would.
 */
function reloadAfterNetworkChange(page: Page): void {
  let isReloading = false;
  page.on("framenavigated", () => (isReloading = false));
  page.on("requestfailed", (request) => {
    const isCode = ["script", "stylesheet"].includes(request.resourceType());
    if (isReloading || !isCode || request.failure()?.errorText !== "net::ERR_NETWORK_CHANGED") return;
    isReloading = true;
    page.evaluate("setTimeout(() => location.reload(), 200)").catch(() => undefined);
  });
}

/** What the page has complained of: refused by its policy, or broken. */
export function complaintsOf(page: Page): string[] {
  const complaints: string[] = [];
  page.on("pageerror", (error) => complaints.push(error.message));
  page.on("console", (message) => {
    if (/content security policy/i.test(message.text())) complaints.push(message.text());
  });
  return complaints;
}

const axe = (): string => readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

interface AxeResult {
  readonly violations: readonly {
    readonly id: string;
    readonly nodes: readonly { readonly html: string; readonly failureSummary: string }[];
  }[];
}

/** All faults that axe finds on the page in both themes, each as one line. The page is left in the light one. */
export async function findAxeFaults(page: Page): Promise<string[]> {
  await page.evaluate(`${axe()};0`);
  const faults: string[] = [];
  for (const colorScheme of ["dark", "light"] as const) {
    await page.emulateMedia({ colorScheme });
    const { violations } = (await page.evaluate("axe.run(document, { resultTypes: ['violations'] })")) as AxeResult;
    for (const { id, nodes } of violations)
      for (const { html, failureSummary } of nodes.slice(0, 3))
        faults.push(`${id} (${colorScheme}): ${html.slice(0, 160)} ${failureSummary}`);
  }
  return faults;
}

/** Keeps a picture where STEPPE_UI_PICTURES names a folder: for docs/getting-started/web-interface.md, and for whoever wants to look. */
export async function picture(page: Page, name: string): Promise<void> {
  const directory = process.env["STEPPE_UI_PICTURES"];
  if (!directory) return;
  mkdirSync(directory, { recursive: true });
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme });
    await page.waitForTimeout(300);
    await page.screenshot({ path: join(directory, `${name}-${colorScheme}.png`) });
  }
  await page.emulateMedia({ colorScheme: "light" });
}
