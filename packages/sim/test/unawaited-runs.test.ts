// A service with `restart: "no"` that nothing awaits, whose node is given up while it runs.
import { expect, test } from "@jest/globals";

import { FIRST_FILE } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const FILE = {
  services: FIRST_FILE.services.map((each) => (each.role === "migrate" ? { ...each, isUnawaited: true } : each)),
  slowWork: { name: "migrate", seconds: 600 },
};

const release = ({ command }: Team) => command.run(FILE, () => undefined);
const runsOf = ({ launches }: Team) => launches.filter(({ group }) => group === "migrate");

/** Resolves with the run's machine, which is the one without the database, and has no agent. */
async function loseNode(team: Team) {
  const { site, command } = team;
  const setStorageNode = (Eligibility: string) =>
    site.request("PUT", `/v1/node/${site.storageMachine.settings.id}/eligibility`, { Eligibility });
  await command.run({ services: FILE.services.filter(({ role }) => role !== "migrate") }, () => undefined);
  await setStorageNode("ineligible");
  expect(await release(team)).toBe(0);
  await setStorageNode("eligible");
  const machine = site.nodes.machineOf(runsOf(team)[0].nodeID);
  site.nodes.killAgent(machine);
  await site.sleep(120_000);
  expect(site.view.get("allocations", runsOf(team)[0].allocationId).ClientStatus).toBe("lost");
  return machine;
}

test("neither the servers nor a release start it again, and it finishes when its node returns", () =>
  withTeam(async (team) => {
    const { site } = team;
    const machine = await loseNode(team);
    expect(runsOf(team)).toHaveLength(1);
    const { Problems } = await site.request("GET", "/v1/problems");
    expect(JSON.stringify(Problems)).toContain("shop-migrate");
    expect(await release(team)).toBe(1);
    expect(site.story.linesFor(undefined).join("\n")).toContain("unknown, because its node was lost while it ran");
    site.nodes.startAgent(machine);
    await site.sleep(600_000);
    expect(await release(team)).toBe(0);
    expect(runsOf(team).map(({ hasFinished }) => hasFinished)).toEqual([true]);
  }));

test("a release repeats it after a purge of its job", () =>
  withTeam(async (team) => {
    await loseNode(team);
    await team.site.request("DELETE", "/v1/job/shop-migrate?purge=true");
    expect(await release(team)).toBe(0);
    expect(runsOf(team)).toHaveLength(2);
  }));
