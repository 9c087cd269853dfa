// What the deployments say of a release whose new copies fail after they were healthy.
import { expect, test } from "@jest/globals";

import { CHANGES, FIRST_FILE, type ProjectFile, withBug } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const SECOND = CHANGES["web's setting"](FIRST_FILE, 1);

const release = ({ command }: Team, file: ProjectFile) => command.run(file, () => undefined);
const deploymentOf = ({ site }: Team, version: number) =>
  [...site.view.scan("deployments")].find(({ JobVersion }) => JobVersion === version);
const currentVersion = ({ site }: Team) => site.view.get("jobs", "default\0shop").Version;
const webSettings = ({ site }: Team) =>
  site.processes.flatMap(({ group, env, isServing }) => (group === "web" && isServing ? env.SETTING : []));

test.each([0, 2])("a release that is reverted after its success has a failed deployment: %d lost requests", (lost) =>
  withTeam(async (team) => {
    const { site } = team;
    await release(team, FIRST_FILE);
    const version = currentVersion(team) + 1;
    const running = team.command.run(SECOND, ({ kind }, isAfter) => {
      if (kind === "failDeployment" && !isAfter && lost-- > 0) throw new Error("No cluster leader");
    });
    while (deploymentOf(team, version)?.Status !== "successful") await site.sleep(5);
    while (currentVersion(team) === version) {
      for (const each of site.processes.filter(({ env }) => env.SETTING === "1"))
        site.nodes.machineOf(each.nodeID).crash(each);
      await site.sleep(500);
    }
    expect(await running).toBe(1);
    expect(deploymentOf(team, version)).toMatchObject({
      Status: "failed",
      StatusDescription:
        "Deployment marked as failed: web keeps crashing - rolling back to the services that ran before",
    });
    expect(webSettings(team)).toEqual(["0", "0"]);
  }),
);

const withPause = (file: ProjectFile): ProjectFile => ({
  services: file.services.map((each) => (each.role === "web" ? { ...each, failureAction: "pause" } : each)),
});

test.each([false, true])(
  "with `failure_action: pause`, relapsing canaries end the deployment: detached %s",
  (detaches) =>
    withTeam(async (team) => {
      const { site, command } = team;
      await release(team, withPause(FIRST_FILE));
      const version = currentVersion(team) + 1;
      const end = await command.run(withBug(withPause(SECOND), "web", "late-crash"), () => undefined, detaches);
      expect(end).toBe(detaches ? "detached" : 1);
      await site.until(() => deploymentOf(team, version)?.Status === "failed", 300_000);
      expect(deploymentOf(team, version)).toMatchObject({ StatusDescription: "Failed because web keeps crashing" });
      await site.sleep(30_000);
      expect(currentVersion(team)).toBe(version);
      expect(webSettings(team)).toEqual(["0", "0"]);
    }),
);

test("a new service that relapses fails the deployment, after the other services have got their new version", () =>
  withTeam(async (team) => {
    const { site } = team;
    await release(team, FIRST_FILE);
    expect(await release(team, withBug(CHANGES["added service"](SECOND, 1), "added", "late-crash"))).toBe(1);
    const version = currentVersion(team);
    await site.until(() => deploymentOf(team, version).Status !== "running", 600_000);
    expect(deploymentOf(team, version)).toMatchObject({ StatusDescription: "Failed because added1 keeps crashing" });
    expect(currentVersion(team)).toBe(version);
    expect(webSettings(team)).toEqual(["1", "1"]);
  }));

test("a release of only the database is not judged by a new service that keeps crashing", () =>
  withTeam(async (team) => {
    const broken = withBug(FIRST_FILE, "web", "crash");
    expect(await release(team, { ...broken, only: ["db"] })).toBe(0);
    expect(await release(team, broken)).toBe(1);
    const services = broken.services.map((each) => (each.role === "db" ? { ...each, setting: 1 } : each));
    expect(await release(team, { services, only: ["db"] })).toBe(0);
  }));

test.each([false, true])("a database that keeps its crashing image fails the deployment: detached %s", (detaches) =>
  withTeam(async (team) => {
    const { site, command } = team;
    await release(team, FIRST_FILE);
    const broken = withBug(CHANGES.database(FIRST_FILE, 1), "db", "crash");
    expect(await command.run(broken, () => undefined, detaches)).toBe(detaches ? "detached" : 1);
    const version = currentVersion(team);
    await site.until(() => deploymentOf(team, version)?.Status === "failed", 600_000);
    expect(deploymentOf(team, version)).toMatchObject({ StatusDescription: "Failed because db keeps crashing" });
    expect(currentVersion(team)).toBe(version);
    expect(webSettings(team)).toEqual(["0", "0"]);

    await site.request("PUT", "/v1/job/shop/scale", { Target: { Group: "db" }, Count: 0 });
    const db = site.view.get("jobs", "default\0shop").TaskGroups.find(({ Name }) => Name === "db");
    expect([db.Count, db.Tasks[0].Config.image]).toEqual([0, "postgres:15.2"]);
    expect(await release(team, withBug(broken, "db", undefined))).toBe(0);
  }),
);
