// The list of many jobs, on the command line and in the web interface.
import { CHROMIUM_OPTIONS, MISSING_CHROMIUM } from "../../test/chromium.mjs";
import { seedJobs } from "../api.mjs";
import { count } from "../beside.mjs";
import { Site } from "./site.mjs";
import { durationMs, medianOf } from "./timing.mjs";

/** The browser can reach only the benchmark's servers. */
const ONLY_LOOPBACK = "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1";
const PAGE_TIMEOUT_MS = 120_000;
/** Fewer rows than either interface shows at first. */
const ROWS_MIN = 10;

export async function startWithJobs(cluster, { sizes }) {
  const site = await Site.start(cluster);
  await seedJobs(site.address, 0, sizes.jobs);
  return site;
}

export const status = {
  name: "status",
  label: ({ jobs }) => `\`job status\` with ${count(jobs)} jobs`,
  measure: (site, { jobs, samples }) =>
    medianOf(samples, async () => {
      let output = "";
      const ms = await durationMs(async () => (output = await site.command("job", "status")));
      const listed = output.match(/^seed-/gm)?.length ?? 0;
      if (listed !== jobs) throw new Error(`job status lists ${listed} of ${jobs} jobs`);
      return ms;
    }),
};

export const page = {
  name: "page",
  label: ({ jobs }) => `the web interface's first page with ${count(jobs)} jobs`,
  missing: () => MISSING_CHROMIUM,
  async measure(site, { slowSamples }) {
    const { chromium } = await import("playwright-core");
    const browser = await chromium.launch({ ...CHROMIUM_OPTIONS, args: [...CHROMIUM_OPTIONS.args, ONLY_LOOPBACK] });
    try {
      return await medianOf(slowSamples, () => timeToFirstRows(browser, site));
    } finally {
      await browser.close();
    }
  },
};

/** From the start of the navigation until the page has rows of jobs, for a signed-in user with an empty cache. */
async function timeToFirstRows(browser, { leader, token }) {
  const profile = await browser.newContext({ ignoreHTTPSErrors: true });
  await profile.addInitScript(storeToken, token);
  const tab = await profile.newPage();
  await tab.goto(`${leader}/ui/jobs`, { waitUntil: "commit" });
  const shownAt = await tab.waitForFunction(timeIfShown, ROWS_MIN, { timeout: PAGE_TIMEOUT_MS });
  const ms = await shownAt.jsonValue();
  await profile.close();
  return ms;
}

/** Runs in the browser. Each interface reads one of the two. */
function storeToken(token) {
  sessionStorage.setItem("steppe.token", token);
  localStorage.setItem("nomadTokenSecret", token);
}

/** Runs in the browser, before each frame. */
function timeIfShown(rows) {
  return document.querySelectorAll('a[href*="/jobs/seed-"]').length >= rows && performance.now();
}
