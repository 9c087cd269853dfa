import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "@jest/globals";
import type { Browser, Page } from "playwright-core";

import { Processes } from "../../support/processes/processes.js";
import { PATIENCE_MS, statusError, until } from "../../support/until.js";
import { complaintsOf, describeWithBrowser, findAxeFaults, launch, picture } from "../../support/browser/browser.js";

const STEPPE = fileURLToPath(new URL("../../../packages/cli/bin/steppe.js", import.meta.url));
const ERROR = "pg_dump: error: connection to <b>db</b> refused";
const ONCE = { ReschedulePolicy: { Attempts: 0, Unlimited: false }, RestartPolicy: { Attempts: 0, Mode: "fail" } };

let cluster: Processes;
let browser: Browser;
let page: Page;
let complaints: string[];
/** At first the management token, and then one for the namespace `data` alone. */
let secret = "";

const address = () => `http://${cluster.agent("s").http}`;
const open = (path: string) => page.goto(`${address()}/ui${path}`);
const sees = (text: string | RegExp) => page.getByText(text).first().waitFor({ timeout: PATIENCE_MS });

async function ask(path: string, body?: unknown, token = secret) {
  const options = body === undefined ? {} : { method: "PUT", body: JSON.stringify(body) };
  const response = await fetch(`${address()}${path}?namespace=data`, {
    headers: { "X-Nomad-Token": token },
    ...options,
  });
  const text = await response.text();
  if (!response.ok) throw statusError(path, response.status, text);
  return text === "" ? undefined : JSON.parse(text);
}

function register(ID: string, script: string, job: object, group: object = ONCE) {
  const Config = { command: "/bin/sh", args: ["-c", script] };
  const Tasks = [{ Name: "run", Driver: "raw_exec", Config, Resources: { CPU: 20, MemoryMB: 32 } }];
  return ask("/v1/jobs", { Job: { ID, Type: "batch", TaskGroups: [{ Name: "g", Tasks, ...group }], ...job } });
}

function steppe(line: string): string {
  const env = { ...process.env, NOMAD_ADDR: address(), NOMAD_TOKEN: secret, NOMAD_NAMESPACE: "data" };
  const { stdout, stderr } = spawnSync(process.execPath, [STEPPE, ...line.split(" ")], { env, encoding: "utf8" });
  return stdout + stderr;
}

const finished = (id: string, count: number) =>
  until(async () => (await ask(`/v1/job/${id}/runs`)).Finished.length === count, `${count} runs of ${id}`);

/** Checks the page at the widths of a phone and of a desktop. */
async function inspect(name: string): Promise<void> {
  for (const width of [390, 1440]) {
    await page.setViewportSize({ width, height: 1200 });
    await until(() => page.evaluate("document.documentElement.scrollWidth <= innerWidth"), "no overflow");
    await picture(page, `${name}-${width}`);
  }
  expect([...(await findAxeFaults(page)), ...complaints]).toEqual([]);
}

describeWithBrowser("what happened last night, for a team with one namespace", () => {
  let root: string;

  beforeAll(async () => {
    const plan = [
      { name: "s", region: "global", role: "server" as const },
      { name: "worker-1", region: "global", role: "client" as const },
    ];
    cluster = await Processes.layOut(plan, { config: { acl: { enabled: true } } });
    cluster.startAll();
    root = secret = (await until(() => ask("/v1/acl/bootstrap", {}), "the first token")).SecretID;
    await until(async () => (await ask("/v1/nodes"))[0]?.Status === "ready", "a ready node");
    await ask("/v1/namespace/data", { Name: "data" });
    await ask("/v1/acl/policy/data", { Name: "data", Rules: 'namespace "data" { policy = "write" }' });
    secret = (await ask("/v1/acl/token", { Name: "alice", Type: "client", Policies: ["data"] })).SecretID;
    browser = await launch();
    page = await (await browser.newContext({ viewport: { width: 1440, height: 1200 } })).newPage();
    complaints = complaintsOf(page);
    await open("/clients");
    await page.getByLabel(/secret of your token/).fill(secret);
    await page.keyboard.press("Enter");
    await sees("Signed in");
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.dispose();
  });

  test("the reason and the output of a failed run are there after it was collected", async () => {
    const script = `echo dumping orders; echo '${ERROR}' >&2; exit 2`;
    await register("backup", script, { Periodic: { Enabled: true, SpecType: "cron", Spec: "0 3 29 2 *" } });
    await register("import", script, {});
    await ask("/v1/job/backup/periodic/force", {});
    for (const id of ["backup", "import"])
      await until(async () => (await ask(`/v1/job/${id}/runs`)).Finished[0]?.OutputStatus === "stored", "the output");
    await until(async () => {
      await ask("/v1/system/gc", {}, root);
      return String((await ask("/v1/jobs")).map(({ ID }) => ID)) === "backup";
    }, "the collection");

    await open("/jobs?namespace=data");
    await sees("its last run has failed: run exited with code 2");
    await page.getByText("backup", { exact: true }).click();
    for (const text of ["The last failed run", ERROR, "dumping orders"]) await sees(text);
    await inspect("runs-failed");
    // The node has the logs for longer than the servers have the run.
    expect(steppe("job logs import")).toContain(ERROR);
    await until(async () => {
      const request = { method: "PUT", headers: { "X-Nomad-Token": root } };
      await (await fetch(`http://${cluster.agent("worker-1").http}/v1/client/gc`, request)).text();
      return ["backup", "import"].every((id) => steppe(`job logs ${id}`).includes("The job has no logs"));
    }, "the node's collection");
    await open("/jobs/backup@data/logs");
    for (const text of ["The job has no logs", ERROR]) await sees(text);
    await inspect("runs-collected-logs");
    const [{ ID, ChildID }] = (await ask("/v1/job/backup/runs")).Finished;
    for (const id of ["import", ChildID]) {
      await open(`/jobs/${encodeURIComponent(id)}@data`);
      for (const text of ["was garbage-collected", ERROR]) await sees(text);
    }

    expect(steppe("job status backup")).toContain(`steppe job runs -namespace=data backup ${ID}`);
    for (const line of [`job runs backup ${ID}`, `job status ${ChildID}`]) expect(steppe(line)).toContain(ERROR);
    expect(steppe("job status import")).toMatch(/garbage-collected[^]*failed \(2\)/);
    expect(steppe("job logs import")).toContain("See `steppe job status -namespace=data import`");
    expect(steppe("job stop -purge import")).toContain("Deleted the remembered runs");
    expect(steppe("job status import")).toContain("no job with prefix");
    expect(cluster.log("s")).not.toContain("pg_dump");
  });

  test("runs can be told apart, and the waiting ones have their order", async () => {
    const script = 'sleep $NOMAD_META_seconds; case $NOMAD_META_file in *.avi) echo "no codec" >&2; exit 1; esac';
    await register("transcode", script, { ParameterizedJob: { MetaRequired: ["file", "seconds"], MaxRunning: 2 } });
    const past = ["intro.mp4 0.2", "talk.mp4 0.6", "old.avi 0.1", "demo.mp4 0.4", "qa.mp4 0.3", "outro.mp4 0.5"];
    for (const run of [...past, "keynote.mp4 600", "panel.mp4 600", "z.mp4 1", "a.mp4 1"]) {
      const [file, seconds] = run.split(" ");
      await ask("/v1/job/transcode/dispatch", { Meta: { file, seconds } });
    }
    await finished("transcode", past.length);
    await open("/jobs/transcode@data");
    await sees("2 running, 2 waiting");
    const current = page.getByRole("table", { name: "Current runs" });
    expect(await current.innerText()).toMatch(/keynote[^]*panel[^]*z\.mp4[^]*no\. 1[^]*a\.mp4[^]*no\. 2/);
    await page.getByRole("img", { name: /Durations of 6 runs.* 1 failed/ }).waitFor();
    await inspect("runs-queue");
    await page.getByRole("table", { name: "Past runs" }).getByText("file=old.avi").click();
    await page.getByRole("dialog").getByText("no codec").waitFor({ timeout: PATIENCE_MS });
    await picture(page, "runs-dialog-1440");
    expect(steppe("job runs transcode")).toMatch(/\n1 .*z\.mp4.*\n2 .*a\.mp4[^]*Took +[▁-█]{6} .*\nFailed +x\n/);
  });

  test("the timeline says who changed a service, and when it restarted", async () => {
    const group = { Update: { MinHealthyTime: 1e8 }, RestartPolicy: { Attempts: 2, Delay: 1e8 } };
    const script = "until [ -e $NOMAD_TASK_DIR/crash ]; do sleep 0.2; done; rm $NOMAD_TASK_DIR/crash; exit 3";
    await register("api", script, { Type: "service" }, group);
    await until(async () => (await ask("/v1/job/api/deployment"))?.Status === "successful", "the deployment");
    await open("/jobs/api@data/timeline");
    await sees(/Version 0 submitted, by alice/);
    const [{ ID }] = await ask("/v1/job/api/allocations");
    writeFileSync(join(cluster.agent("worker-1").dataDir, "alloc", ID, "run/local/crash"), "");
    await sees("run exited with code 3; restarting");
    await ask("/v1/job/api/scale", { Count: 2, Target: { Group: "g" }, Message: "more traffic" });
    await sees(/scaled from 1 to 2 \(version 1\): more traffic, by alice/);
    await inspect("timeline");
    await page.getByLabel("Only problems").check();
    await until(async () => (await page.locator(".job-timeline li").count()) === 1, "only the restart");
    expect(steppe("job timeline api")).toMatch(/submitted, by alice[^]*succeeded[^]*code 3[^]*scaled from 1 to 2/);
  });
});
