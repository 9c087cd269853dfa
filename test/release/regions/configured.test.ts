// Regions that their configuration connects, while they are upgraded from 0.2.0 in either order.
import { join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { unlessMissing } from "../../support/prerequisite.js";
import { Processes } from "../../support/processes/processes.js";
import { buildReleased, withoutReleased } from "../../support/processes/released.js";
import { until } from "../../support/until.js";

const SECRET = "3f2a1b4c-0d5e-4f6a-8b7c-9d0e1f2a3b4c";
let cluster: Processes;

const put = (name, path, body = {}) => until(() => cluster.json(name, path, { method: "PUT", body }), `PUT ${path}`);
const remove = (name, path) => cluster.request(name, path, { method: "DELETE" });
const answers = (name, path, status) =>
  until(async () => (await cluster.request(name, path)).status === status, `${status} for ${path} in ${name}`);

async function sharedToken(): Promise<string> {
  const path = `/v1/acl/token/${(await put("eu", "/v1/acl/token", { Type: "management", Global: true })).AccessorID}`;
  for (const name of ["us", "eu"]) await answers(name, path, 200);
  return path;
}

afterEach(() => cluster.dispose());

unlessMissing(withoutReleased).describe("regions from 0.2.0", () => {
  test.each([
    ["us", "eu"],
    ["eu", "us"],
  ])("keep working with %s upgraded before %s, and can then be promoted and retired", async (first, second) => {
    cluster = await Processes.layOut(
      ["us", "eu"].map((name) => ({ name, region: name, role: "server" as const })),
      { config: { acl: { enabled: true, replication_token: SECRET } }, server: { authoritative_region: "us" } },
    );
    const program = await buildReleased("4a4472b5", join(cluster.directory, "released"));
    for (const name of [first, second]) cluster.start(name, { program });
    await put("us", "/v1/acl/bootstrap", { BootstrapSecret: SECRET });
    cluster.token = SECRET;
    await answers("eu", "/v1/jobs", 200);
    for (const name of [first, second]) {
      const token = await sharedToken();
      await cluster.kill(name, "SIGTERM");
      if (name === "eu") await remove("us", token);
      cluster.start(name);
      await answers("us", "/v1/jobs?region=eu", 200);
      await answers("eu", "/v1/jobs?region=us", 200);
      if (name === "us") await remove("eu", token);
      await answers("eu", token, 404);
      await until(async () => (await cluster.json(name, "/v1/cluster/regions")).length === 2, "two rows");
      await until(async () => (await cluster.json(name, "/v1/problems")).Problems.length === 0, "no problem");
    }

    const leaked = await sharedToken();
    await Promise.all([cluster.kill("us", "SIGKILL"), cluster.kill("eu", "SIGTERM")]);
    cluster.start("eu");
    await answers("eu", "/v1/jobs", 200);
    expect((await cluster.request("eu", "/v1/job/web?region=us")).status).toBe(502);
    expect(await remove("eu", leaked)).toMatchObject({ status: 502, text: expect.stringContaining("blocked") });
    await put("eu", "/v1/cluster/promote");
    expect((await cluster.request("eu", "/v1/acl/bootstrap", { method: "PUT" })).status).toBe(400);
    cluster.start("us");
    await answers("us", leaked, 404);
    await sharedToken();
    await cluster.kill("us", "SIGKILL");
    await until(async () => (await remove("eu", "/v1/cluster/region/us")).status === 200, "the removal");
    expect(await cluster.json("eu", "/v1/regions")).toEqual(["eu"]);
  });
});
