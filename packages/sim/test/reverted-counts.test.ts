// A revert takes back a number of copies too, which can leave a service without any.
import { expect, test } from "@jest/globals";

import { CHANGES, FIRST_FILE, PROJECT, withBug } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const SECOND_FILE = CHANGES["web's setting"](FIRST_FILE, 1);

const runsWorker = ({ launches }: Team) => launches.some(({ group, isRunning }) => group === "worker" && isRunning);

/** Resolves when the servers have had the time to deploy the count, or to revert it. */
async function scaleWorker({ site }: Team, Count: number): Promise<void> {
  await site.request("PUT", `/v1/job/${PROJECT}/scale`, { Target: { Group: "worker" }, Count });
  await site.sleep(Count === 0 ? 20_000 : 120_000);
}

test("a rollback starts a service whose scaling from 0 was reverted", () =>
  withTeam(async (team) => {
    for (const file of [FIRST_FILE, SECOND_FILE]) await team.command.run(file, () => undefined);
    await scaleWorker(team, 0);
    team.beforeLaunch = ({ group }) => {
      if (group === "worker") throw new Error("cannot start");
    };
    await scaleWorker(team, 1);
    const { TaskGroups } = await team.site.request("GET", `/v1/job/${PROJECT}`);
    expect(TaskGroups.find(({ Name }) => Name === "worker").Count).toBe(0);
    team.beforeLaunch = undefined;
    expect([await team.command.run({ rollbackTo: undefined }, () => undefined), runsWorker(team)]).toEqual([0, true]);
  }));

test("a failed release says that its revert leaves a service without a copy", () =>
  withTeam(async (team) => {
    await team.command.run(FIRST_FILE, () => undefined);
    await scaleWorker(team, 0);
    expect(await team.command.run(withBug(FIRST_FILE, "worker", "crash"), () => undefined)).toBe(1);
    expect(team.site.story.linesFor(undefined).join("\n")).toContain("worker is back at 0 copies");
  }));
