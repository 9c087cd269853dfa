// What the deployments say of a release whose new copies fail after they were healthy.
import { expect, test } from "@jest/globals";

import { CHANGES, FIRST_FILE, type ProjectFile } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const SECOND = CHANGES["web's setting"](FIRST_FILE, 1);

const release = ({ command }: Team, file: ProjectFile) => command.run(file, () => undefined);
const deploymentOf = ({ site }: Team, version: number) =>
  [...site.view.scan("deployments")].find(({ JobVersion }) => JobVersion === version);
const currentVersion = ({ site }: Team) => site.view.get("jobs", "default\0shop").Version;
const webSettings = ({ site }: Team) =>
  site.processes.flatMap(({ group, env, isServing }) => (group === "web" && isServing ? env.SETTING : []));

test("a release that is reverted after its deployment has succeeded has a failed deployment", () =>
  withTeam(async (team) => {
    const { site } = team;
    await release(team, FIRST_FILE);
    const version = currentVersion(team) + 1;
    const running = release(team, SECOND);
    while (deploymentOf(team, version)?.Status !== "successful") await site.sleep(5);
    while (currentVersion(team) === version) {
      for (const each of site.processes.filter(({ env }) => env.SETTING === "1"))
        site.nodes.machineOf(each.nodeID).crash(each);
      await site.sleep(500);
    }
    expect(await running).toBe(1);
    expect(deploymentOf(team, version)).toMatchObject({
      Status: "failed",
      StatusDescription: "Deployment marked as failed - rolling back to the services that ran before",
    });
    expect(webSettings(team)).toEqual(["0", "0"]);
  }));
