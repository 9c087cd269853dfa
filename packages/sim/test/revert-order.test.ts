// A program that connects only once stays broken if it starts while its database restarts.
import { expect, test } from "@jest/globals";

import { FIRST_FILE, withBug } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const CHANGED = {
  services: FIRST_FILE.services.map((each) => (["db", "worker"].includes(each.role) ? { ...each, setting: 1 } : each)),
};

const lastLaunch = ({ launches }: Team, name: string) => launches.findLast(({ group }) => group === name);

async function failRelease(team: Team) {
  await team.command.run(FIRST_FILE, () => undefined);
  return team.command.run(withBug(CHANGED, "worker", "crash"), () => undefined);
}

test("a revert starts a service only when the database that it restarts is healthy", () =>
  withTeam(async (team) => {
    expect(await failRelease(team)).toBe(1);
    const [db, worker] = [lastLaunch(team, "db"), lastLaunch(team, "worker")];
    expect([db.env.SETTING, worker.env.SETTING, worker.isRunning]).toEqual(["0", "0", true]);
    expect(worker.startedMs).toBeGreaterThan(db.startedMs + db.milliseconds("WARM_UP_MS"));
  }));

test("it stops waiting when that database crashes", () =>
  withTeam(async (team) => {
    const { site } = team;
    const running = failRelease(team);
    const isReverted = (name: string) =>
      team.launches.some(({ group, env }) => group === name && env.SETTING === "1") &&
      lastLaunch(team, name).env.SETTING === "0";
    while (!isReverted("db")) await site.sleep(100);
    const db = lastLaunch(team, "db");
    site.nodes.machineOf(db.nodeID).crash(db);
    await site.until(() => isReverted("worker"), 60_000);
    expect([isReverted("worker"), lastLaunch(team, "db").isServing]).toEqual([true, false]);
    await running;
  }));
