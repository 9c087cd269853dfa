import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { archiveOf, imageOf, layerOf } from "../../support/images/archives.js";
import { unlessMissing } from "../../support/prerequisite.js";
import { Processes, steppe } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { notYet, until } from "../../support/until.js";

const IMAGE = imageOf(layerOf("base", 20_000_000));
const TaskGroups = [
  { Name: "g", Count: 0, Tasks: [{ Name: "t", Driver: "docker", Config: { image: IMAGE.reference } }] },
];

unlessMissing(withoutReleased).describe("two regions, of which one has a server of 0.2.0", () => {
  let cluster: Processes;

  const push = (via: string, region: string) => {
    const flags = [`-address=http://${cluster.agent(via).http}`, `-region=${region}`, `-archive=${archiveOf(IMAGE)}`];
    return promisify(execFile)(process.execPath, [steppe, "image", "push", ...flags, "app"]);
  };

  beforeAll(async () => {
    cluster = await Processes.layOut(
      ["us-1", "us-2", "eu-1"].map((name) => ({ name, region: name.slice(0, 2), role: "server" })),
    );
    cluster.start("us-2", { program: await buildReleased("4a4472b5", join(cluster.directory, "released")) });
    for (const name of ["us-1", "eu-1"]) cluster.start(name);
    for (const region of ["us", "eu"]) await cluster.waitForLeader(region);
  });

  afterAll(() => cluster?.dispose());

  test.each(["us-1", "us-2"])("a push is refused there while %s leads", async (leader) => {
    await until(async () => {
      if ((await cluster.waitForLeader("us")) === leader) return true;
      await cluster.request(leader, `/v1/operator/raft/transfer-leadership?address=${cluster.agent(leader).rpc}`, {
        method: "PUT",
      });
      return false;
    });
    for (const via of ["us-1", "us-2"])
      await expect(push(via, "us")).rejects.toThrow("upgrade all servers of the region");
  });

  test("a push to the other region passes through it", async () => {
    expect((await push("us-1", "eu")).stdout).toBe(`${IMAGE.reference}\n`);
    expect(readdirSync(join(cluster.agent("eu-1").dataDir, "images"))).toHaveLength(2);
    expect(readdirSync(cluster.agent("us-1").dataDir)).not.toContain("images");
  });

  test("after the upgrade, a job for both is refused until both have the image", async () => {
    await cluster.kill("us-2", "SIGTERM");
    cluster.start("us-2");
    await until(async () => (await cluster.json("eu-1", "/v1/images?region=us").catch(notYet)).AcceptsPushes);
    const body = { Job: { ID: "web", TaskGroups, Multiregion: { Regions: [{ Name: "eu" }, { Name: "us" }] } } };
    const register = () => cluster.request("eu-1", "/v1/jobs", { method: "PUT", body });
    expect((await register()).text).toContain("of region us does not have the image");
    expect(await cluster.json("eu-1", "/v1/jobs")).toEqual([]);
    await push("eu-1", "us");
    await until(async () => (await register()).status === 200);
  });
});
