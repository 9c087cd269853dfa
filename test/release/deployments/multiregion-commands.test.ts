import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { Processes } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { steppeAt } from "../../support/processes/shell-tasks.js";
import { until } from "../../support/until.js";

const REGIONS = ["us", "eu", "old"];
let cluster: Processes;

/** Runs a command line in a region, with its exit code in `code`. */
async function steppe(line: string, region = "us") {
  const { stdout, stderr, code = 0 } = await steppeAt(cluster, region, ...line.split(" ")).catch((error) => error);
  return { code, text: stdout + stderr };
}
const ends = (code: number, text = /(?:)/) => ({ code, text: expect.stringMatching(text) });

function file(ID, { regions = ["us", "eu"], script = "exec sleep 300", eu = {}, update = {}, Type = "service" } = {}) {
  const task = {
    Name: "t",
    Driver: "raw_exec",
    Config: { command: "/bin/sh", args: ["-c", script] },
    Resources: { CPU: 20, MemoryMB: 32 },
  };
  const group = {
    Name: "g",
    Count: 0,
    RestartPolicy: { Attempts: 0, Mode: "fail" },
    ReschedulePolicy: { Attempts: 0, Unlimited: false },
    ...(Type === "service" && { Update: { MinHealthyTime: 2e9, ...update } }),
    Tasks: [task],
  };
  const Regions = regions.map((Name) => ({ Name, Count: 1, ...(Name === "eu" && eu) }));
  const path = join(cluster.directory, `${ID}.json`);
  writeFileSync(
    path,
    JSON.stringify({ Job: { ID, Type, Multiregion: { Strategy: { MaxParallel: 1 }, Regions }, TaskGroups: [group] } }),
  );
  return `-json ${path}`;
}
const running = async (region, id) =>
  (await cluster.json(region, `/v1/job/${id}/allocations`)).filter((one) => one.ClientStatus === "running").length;

unlessMissing(withoutReleased).describe("the job commands in three regions, of which one has 0.2.0", () => {
  beforeAll(async () => {
    cluster = await Processes.layOut(
      REGIONS.flatMap((region) => [
        { name: region, region, role: "server" },
        { name: `${region}-node`, region, role: "client" },
      ]),
    );
    const program = await buildReleased("4a4472b5", join(cluster.directory, "released"));
    for (const { name, region } of cluster.agents) cluster.start(name, region === "old" ? { program } : {});
    for (const region of REGIONS) {
      await cluster.waitForNodes(region, 1);
      await until(async () => (await cluster.json(region, "/v1/regions")).length === 3, "all regions");
    }
  });
  afterAll(() => cluster.dispose());

  test("plan, run, show, stop and start a job everywhere", async () => {
    const web = (more = {}) => file("web", { regions: REGIONS, ...more });
    const counts = () => Promise.all(REGIONS.map((region) => running(region, "web")));
    expect(await steppe(`job run ${web()}`)).toEqual(ends(0));
    expect(await steppe(`job plan ${web()}`)).toEqual(ends(0));
    expect(await steppe(`job plan ${web({ eu: { Datacenters: ["nowhere"] } })}`)).toEqual(
      ends(1, /Region "eu"[^]*Failed to place[^]*Region "old"/),
    );
    expect(await steppe(`job plan ${file("web")}`)).toEqual(ends(1, /Region "old" is removed/));
    expect(await steppe(`job run -check-index 3 ${web({ script: "exit 1" })}`)).toEqual(ends(1, /conflicting/));
    expect(await steppe("job status web")).toEqual(ends(0, /(\n(us|eu|old) +running +0 +1 +successful.*){3}/));
    expect(await steppe("job stop -global web")).toEqual(ends(0));
    expect(await counts()).toEqual([0, 0, 0]);
    expect(await steppe("job start web")).toEqual(ends(0));
    expect(await counts()).toEqual([1, 1, 1]);
    expect(await steppe(`job run ${web({ script: "exec sleep 301" })}`, "old")).toEqual(ends(0, /Region "eu"/));
    expect(await steppe(`job run ${file("web")}`)).toEqual(ends(0, /Region "old" is removed/));
    await until(async () => (await running("old", "web")) === 0, "the removed region to stop");
  });

  test("report a failure in the last region, also from a region that the job does not name", async () => {
    const fails = '[ "$NOMAD_REGION" = eu ] && exit 1; ';
    const failure = ends(1, /The job has failed in region "eu"/);
    expect(await steppe(`job run ${file("last", { script: `${fails}exec sleep 300` })}`)).toEqual(failure);
    expect(await steppe(`job run ${file("elsewhere", { regions: ["eu"], script: "exit 1" })}`)).toEqual(failure);
    const work = file("work", { Type: "batch", script: `${fails}true` });
    expect(await steppe(`job run -wait ${work}`)).toEqual(failure);
    expect(await steppe(`job run -wait -retry ${work}`)).toEqual(failure);
    expect(await cluster.json("us", "/v1/job/work/allocations")).toHaveLength(1);
    expect(await cluster.json("eu", "/v1/job/work/allocations")).toHaveLength(2);
  });

  test("try a failed release again with the same file", async () => {
    const cause = join(cluster.directory, "cause");
    const script = `grep -qx "$NOMAD_REGION" ${cause} && exit 1; exec sleep 300`;
    const again = file("again", { script, update: { ProgressDeadline: 0 } });
    const run = (failsIn: string) => (writeFileSync(cause, failsIn), steppe(`job run ${again}`));
    expect(await run("us")).toEqual(ends(1, /the same file to try again[^]*failed in region "us"/));
    expect(await steppe(`job plan ${again}`)).toEqual(ends(1, /(A run tries it again[^]*){2}/));
    expect(await run("eu")).toEqual(ends(1, /failed in region "eu"/));
    expect(await run("")).toEqual(ends(0));
    await until(async () => (await cluster.json("us", "/v1/job/again")).Stable, "us to succeed");
    const { text } = await steppe("job status again");
    expect(text).toMatch(/\nus +running +1 +1 +successful.*\neu +running +2 +1 +successful/);
  });

  test("end at the first region's canaries, whose stop does not release the next region", async () => {
    expect(await steppe(`job run ${file("canary")}`)).toEqual(ends(0));
    const next = file("canary", { script: "exec sleep 301", update: { Canary: 1 } });
    expect(await steppe(`job run ${next}`)).toEqual(ends(0, /promote -region us[^]*Region "eu" has not begun/));
    expect(await steppe("job stop canary")).toEqual(ends(0, /not stopped in region eu/));
    await until(async () => (await cluster.json("eu", "/v1/job/canary/deployment")).Status === "failed", "eu to fail");
    expect(await cluster.json("eu", "/v1/job/canary/allocations")).toMatchObject([{ JobVersion: 0 }]);
  });

  test("scale one region while another is down, which follows a stop when it returns", async () => {
    expect(await steppe(`job run ${file("grow")}`)).toEqual(ends(0));
    await cluster.kill("eu", "SIGKILL");
    expect(await steppe("job scale grow 2")).toEqual(ends(0));
    expect(await steppe("job status grow")).toEqual(ends(0, /\nus +running +1 +2 .*\neu +unknown/));
    expect(await steppe(`job plan ${file("grow")}`)).toEqual(ends(255, /in region "eu"/));
    expect(await steppe(`job run ${file("grow")}`)).toEqual(ends(1, /changed in no region/));
    expect(await steppe("job stop -global grow")).toEqual(ends(1, /not everywhere/));
    cluster.start("eu");
    await until(async () => (await cluster.json("eu", "/v1/job/grow")).Stop, "eu to follow");
  });
});
