// A revert whose old image is on some nodes only, and in no registry.
import { expect, test } from "@jest/globals";
import { releasesOf } from "@steppe/compose";
import { versionsOf } from "@steppe/state";
import { deploymentActive, findGroup } from "@steppe/structs";

import type { Application } from "../src/product/nodes/application.js";
import { FIRST_FILE, type ProjectFile, withBug } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const DATABASE = { ...FIRST_FILE.services.find(({ role }) => role === "db"), version: 5 };
/**
 * A worker stops before its replacement starts, so a revert has to start the old image again. The release is judged for
 * as long as the web service's new copies are observed.
 */
const fileOf = (version: number): ProjectFile => ({
  services: [
    DATABASE,
    { name: "worker", role: "worker", version },
    { name: "web", role: "web", version: version + 20 },
  ],
});
const CRASHING = withBug(fileOf(2), "worker", "late-crash");

const release = ({ command }: Team, file: ProjectFile, detaches = false) =>
  command.run(file, () => undefined, detaches);
const workers = ({ site }: Team) =>
  site.processes.flatMap(({ env, nodeName }) => (env.ROLE === "worker" ? `${env.RELEASE} on ${nodeName}` : []));
const outcomes = ({ site }: Team) =>
  releasesOf(versionsOf(site.view, "default\0shop")).flatMap(({ version, outcome }) => {
    const worker = findGroup(version, "worker");
    return worker ? `${worker.Tasks[0].Env.RELEASE} ${outcome}` : [];
  });
const setEligibility = ({ site }: Team, NodeID: string, Eligibility: string) =>
  site.request("PUT", `/v1/node/${NodeID}/eligibility`, { NodeID, Eligibility });

/** Leaves the first image only on these nodes. Returns a list of the nodes that then fail to pull it. */
function keepOldImageOn(team: Team, ...nodeNames: string[]): string[] {
  const failures: string[] = [];
  team.beforeLaunch = ({ env, nodeName }: Application) => {
    if (env.RELEASE !== "1" || nodeNames.includes(nodeName)) return;
    failures.push(nodeName);
    throw Object.assign(new Error("Failed to pull `app:1`: manifest unknown"), { recoverable: true });
  };
  return failures;
}

/** Starts the first worker on the empty node. The scheduler prefers the other one, which has the database. */
async function releaseFirst(team: Team): Promise<Application> {
  const { id } = team.site.storageMachine.settings;
  await release(team, { services: [DATABASE] });
  await setEligibility(team, id, "ineligible");
  await release(team, fileOf(1));
  await setEligibility(team, id, "eligible");
  return team.launches.findLast(({ group }) => group === "worker");
}

test.each([false, true])("a revert starts on the node that has run the old image: detached %s", (detaches) =>
  withTeam(async (team) => {
    const { nodeName } = await releaseFirst(team);
    const failures = keepOldImageOn(team, nodeName);
    await release(team, CRASHING, detaches);
    await team.site.until(() => outcomes(team).length === 3 && outcomes(team)[0] === "1 healthy", 120_000);
    expect([workers(team), failures]).toEqual([[`1 on ${nodeName}`], []]);
    expect(outcomes(team)).toEqual(["1 healthy", "2 reverted", "1 healthy"]);
  }),
);

test("a rollback finds that node after the old allocations have been collected", () =>
  withTeam(async (team) => {
    const { site, command } = team;
    const { nodeName, allocationId } = await releaseFirst(team);
    await release(team, fileOf(2));
    await site.until(() => site.view.get("allocations", allocationId).ClientStatus === "complete", 60_000);
    await site.request("PUT", "/v1/system/gc");
    expect(await site.until(() => !site.view.get("allocations", allocationId), 60_000)).toBe(true);
    const failures = keepOldImageOn(team, nodeName);
    expect(await command.run({ rollbackTo: undefined }, () => undefined)).toBe(0);
    expect([workers(team), failures.length]).toEqual([[`1 on ${nodeName}`], 0]);
  }));

test("a crashing version does not return while that node takes no work, and the revert moves there later", () =>
  withTeam(async (team) => {
    const { site } = team;
    const { nodeName, nodeID } = await releaseFirst(team);
    keepOldImageOn(team, nodeName);
    await setEligibility(team, nodeID, "ineligible");
    expect(await release(team, CRASHING)).toBe(1);
    await site.until(() => workers(team).length > 0, 180_000);
    expect([workers(team), outcomes(team)]).toEqual([[], ["1 unfinished", "2 reverted", "1 healthy"]]);
    await setEligibility(team, nodeID, "eligible");
    await site.until(() => workers(team).length > 0, 60_000);
    expect(workers(team)).toEqual([`1 on ${nodeName}`]);
  }));

test("a service that was healthy in the release goes forward if no node gets its old image", () =>
  withTeam(async (team) => {
    const both = (version: number, bug?: "late-crash"): ProjectFile => ({
      services: [...fileOf(version).services, { name: "other", role: "worker", version: version + 10, bug }],
    });
    await release(team, both(1));
    const failures = keepOldImageOn(team);
    expect(await release(team, both(2, "late-crash"))).toBe(1);
    expect(new Set(failures).size).toBe(2);
    expect(workers(team).sort()).toEqual([expect.stringMatching(/^11 on/), expect.stringMatching(/^2 on/)]);
    expect(outcomes(team)[0]).toMatch(/ healthy$/);
  }));

test.each([false, true])("a crashing version that returns for a broken one is not healthy: detached %s", (detaches) =>
  withTeam(async (team) => {
    const { site } = team;
    await release(team, fileOf(1));
    team.beforeLaunch = ({ env }: Application) => {
      if (env.RELEASE === "1") throw Object.assign(new Error("Failed to start container"), { recoverable: true });
    };
    await release(team, CRASHING, detaches);
    const forward = () => [...site.view.scan("deployments")].find(({ JobVersion }) => JobVersion === 3);
    await site.until(() => forward() !== undefined && !deploymentActive(forward()), 900_000);
    expect(outcomes(team)).toEqual(["2 unfinished", "1 unfinished", "2 reverted", "1 healthy"]);
    expect(forward().StatusDescription).toBe("Failed because worker keeps crashing");
  }),
);
