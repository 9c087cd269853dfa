import { cpSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { afterAll, afterEach, expect } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";
import { Processes } from "../../support/processes/processes.js";
import { buildReleased, FORMAT_2_RELEASES, withoutReleased } from "../../support/processes/released.js";
import {
  livingPids,
  putVariable,
  runJob,
  runningAllocation,
  sleepingJob,
  startedPids,
} from "../../support/processes/shell-tasks.js";

const SERVERS = ["s1", "s2", "s3"];
const directory = mkdtempSync(join(tmpdir(), "steppe-released-"));
let cluster;

afterEach(() => cluster.dispose());
afterAll(() => rmSync(directory, { recursive: true, force: true }));

const formatOf = (name) => JSON.parse(readFileSync(join(cluster.agent(name).dataDir, "format.json"), "utf8")).format;
const valueOn = async (name) => (await cluster.json(name, "/v1/var/a?stale")).Items.value;

const programs = new Map();
async function released(commit) {
  if (!programs.has(commit)) programs.set(commit, await buildReleased(commit, join(directory, commit)));
  return { program: programs.get(commit) };
}

async function restart(name, options) {
  await cluster.kill(name, "SIGTERM");
  cluster.start(name, options);
}

async function expectToFollow(name, value) {
  await putVariable(cluster, "s2", "a", value);
  await until(async () => (await valueOn(name)) === value, `${name} to have the value ${value}`);
}

for (const commit of FORMAT_2_RELEASES)
  unlessMissing(withoutReleased).test(
    `a server can go back to ${commit} until all are upgraded, and not after`,
    async () => {
      const old = await released(commit);
      cluster = await Processes.layOut(SERVERS.map((name) => ({ name, region: "global", role: "server" })));
      for (const name of SERVERS) cluster.start(name, old);
      await expectToFollow("s1", "old");
      for (const name of ["s1", "s2"]) {
        await restart(name);
        await expectToFollow(name, `${name} upgraded`);
      }
      await restart("s1", old);
      await expectToFollow("s1", "back");

      await cluster.kill("s1", "SIGTERM");
      const { dataDir } = cluster.agent("s1");
      cpSync(dataDir, `${dataDir}.image`, { recursive: true });
      cluster.start("s1");
      await expectToFollow("s1", "forward");
      await restart("s3");
      await until(() => SERVERS.every((name) => formatOf(name) === 5), "the format to be raised");
      // An old leader removes a server that is slow to restart.
      await until(
        async () => (await cluster.json("s2", "/v1/operator/autopilot/health")).FailureTolerance === 1,
        "three voters",
      );

      await restart("s1", old);
      expect(await cluster.ended("s1")).toBe(1);
      await until(() => cluster.log("s1").includes("was written in format 5"), "the old release's refusal");

      // A machine image from before the upgrade has both the old release and a directory that it opens.
      cpSync(dataDir, `${dataDir}.upgraded`, { recursive: true });
      rmSync(dataDir, { recursive: true });
      cpSync(`${dataDir}.image`, dataDir, { recursive: true });
      cluster.start("s1", old);
      await until(() => cluster.log("s1").includes("cannot go back to an older release"), "the others' refusal");
      await expectToFollow("s3", "without s1");
      await until(
        async () => (await cluster.request("s2", "/v1/operator/autopilot/health")).status === 429,
        "autopilot",
      );
      expect(await cluster.json("s1", "/v1/status/leader")).toBe("");
      expect(await valueOn("s1")).not.toBe("without s1");

      await cluster.kill("s1", "SIGTERM");
      rmSync(dataDir, { recursive: true });
      cpSync(`${dataDir}.upgraded`, dataDir, { recursive: true });
      cluster.start("s1");
      await expectToFollow("s1", "again");
    },
  );

unlessMissing(withoutReleased).test("a node goes back and forward, and keeps its task and each change", async () => {
  const plan = [
    { name: "server", region: "global", role: "server" },
    { name: "node", region: "global", role: "client" },
  ];
  cluster = await Processes.layOut(plan, { server: { heartbeat_grace: "5m" } });
  const metadata = (options) => until(() => cluster.json("node", "/v1/client/metadata", options), "the metadata");
  const setRack = (rack) => metadata({ method: "POST", body: { Meta: { rack } } });
  for (const { name } of plan) cluster.start(name);
  await runJob(cluster, "server", sleepingJob(cluster, "db"));
  const { ID } = await runningAllocation(cluster, "server", "db");
  await setRack("first");

  await restart("node", await released("71f135ec"));
  // While it starts, that release passes such requests on to a server.
  await until(async () => (await cluster.request("node", "/v1/agent/health")).status === 200, "the old agent");
  expect((await metadata()).Dynamic).toEqual({ rack: "first" });
  await setRack("second");
  await restart("node");
  expect((await metadata()).Dynamic).toEqual({ rack: "second" });
  expect(Object.keys((await cluster.json("node", `/v1/client/allocation/${ID}/stats`)).Tasks)).toHaveLength(1);
  expect([startedPids(cluster, "db").length, livingPids(cluster, "db").length]).toEqual([1, 1]);
});
