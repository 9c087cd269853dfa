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

const CHANGED = {
  ...FILE,
  services: FILE.services.map((each) => (each.role === "migrate" ? { ...each, version: 2 } : each)),
};
const releaseChange = ({ command }: Team) => command.run(CHANGED, () => undefined);

test("a change waits for the lost run, says so, and starts when the returning node has stopped that run", () =>
  withTeam(async (team) => {
    const { site } = team;
    const machine = await loseNode(team);
    const [old] = runsOf(team);
    expect([await releaseChange(team), await releaseChange(team), runsOf(team).length]).toEqual([2, 2, 1]);
    const advice = `Bring ${machine.name} back. .*cluster remove -force ${machine.name}.*steppe job stop -purge shop-migrate`;
    expect(site.story.linesFor(undefined).join("\n")).toMatch(new RegExp(`waits for its earlier run.*${advice}`));
    const { Problems } = await site.request("GET", "/v1/problems");
    expect(JSON.stringify(Problems)).toContain(`may still run on ${machine.name}`);
    site.nodes.startAgent(machine);
    expect(await site.until(() => runsOf(team).length === 2, 60_000)).toBe(true);
    expect(old.endedMs).toBeLessThanOrEqual(runsOf(team)[1].startedMs);
    expect(await releaseChange(team)).toBe(0);
  }));

test.each([
  ["its machine has rebooted", ({ site }: Team, machine) => (site.nodes.powerOff(machine), site.nodes.boot(machine))],
  ["its node is removed", ({ site }: Team, { settings }) => site.request("PUT", `/v1/node/${settings.id}/purge`)],
  ["its job is purged", ({ site }: Team) => site.request("DELETE", "/v1/job/shop-migrate?purge=true")],
])("the change of a lost run starts when %s", (_, endWait) =>
  withTeam(async (team) => {
    const machine = await loseNode(team);
    expect(await releaseChange(team)).toBe(2);
    await endWait(team, machine);
    expect([await releaseChange(team), runsOf(team).length]).toEqual([0, 2]);
  }),
);

test("a run that its node has never heard of holds up no change once that node is back", () =>
  withTeam(async (team) => {
    const { site, command } = team;
    const [, machine] = site.nodes.machines;
    const setStorageNode = (Eligibility: string) =>
      site.request("PUT", `/v1/node/${site.storageMachine.settings.id}/eligibility`, { Eligibility });
    await command.run({ services: FILE.services.filter(({ role }) => role !== "migrate") }, () => undefined);
    await setStorageNode("ineligible");
    await command.run(FILE, (step, isAfter) => {
      if (step.kind === "register" && step.job.ID === "shop-migrate" && !isAfter) site.nodes.killAgent(machine);
    });
    await setStorageNode("eligible");
    expect([await releaseChange(team), runsOf(team).length]).toEqual([2, 0]);
    site.nodes.startAgent(machine);
    expect([await releaseChange(team), runsOf(team).length]).toEqual([0, 1]);
  }));
