// What a restore of the state, or of a database's volume, means for migrations and launches.
import { describe, expect, test } from "@jest/globals";
import { restoreOpenArchive } from "@steppe/backup";

import { newServerKeys } from "../src/product/cluster/keys.js";
import { Killed } from "../src/releases/command.js";
import { CHANGES, FIRST_FILE, type ProjectFile, SCHEDULE } from "../src/releases/project-file.js";
import { type Team, withTeam } from "./release-team.js";

const FIRST = { ...FIRST_FILE, schedule: 1 };
const SECOND = { ...CHANGES.application(FIRST, 0), schedule: 1 };
const slow = (file: ProjectFile, name: string) => ({ ...file, slowWork: { name, seconds: 300 } });

const release = ({ command }: Team, file: ProjectFile) => command.run(file, () => undefined);
const runsOf = ({ launches }: Team, name: string) => launches.filter(({ group }) => group === name);
const migrated = (team: Team) => runsOf(team, "migrate").map(({ env }) => env.RELEASE);

/** The command is interrupted once its migration runs. */
async function startMigration(team: Team, file: ProjectFile) {
  const count = runsOf(team, "migrate").length;
  await team.command.run(slow(file, "migrate"), () => {
    if (runsOf(team, "migrate").length > count) throw new Killed();
  });
  await team.site.sleep(3000);
  return runsOf(team, "migrate").at(-1);
}

/** Resolves with the function that restores the present state. */
async function saveState({ site }: Team) {
  const { context } = site.servers.programOf(site.servers.leader).parts;
  const saved = context.state.snapshotChunks();
  const chunks: Buffer[] = [];
  for await (const chunk of saved) chunks.push(Buffer.from(chunk));
  async function* state() {
    await site.sleep(5);
    yield* chunks;
  }
  const archive = { metadata: { Index: saved.index, Size: Buffer.concat(chunks).length }, state };
  return async () => {
    await restoreOpenArchive(context, "restore", archive, { keys: [], force: false });
    await site.sleep(30_000);
  };
}

async function operate({ site }: Team, Kind: string) {
  const { ID } = await site.request("PUT", "/v1/backup/operation", { Name: "shop", Kind });
  const result = () => site.view.get("backupSets", "default\0shop")?.Results.find((each) => each.ID === ID);
  await site.until(() => result() !== undefined, 200_000);
  expect(result()?.Error).toBe("");
  await site.sleep(30_000);
}

async function releaseAndBackUp(team: Team) {
  expect(await release(team, FIRST)).toBe(0);
  const settings = { Repository: "/backups", Seed: "s".repeat(32), PublicKey: newServerKeys().publicKey };
  await team.site.request("PUT", "/v1/backup/settings", settings);
  await team.site.sleep(30_000);
  await operate(team, "backup");
}

describe("after a restore of the state", () => {
  test("a migration that has finished since the snapshot is not repeated, also after a second restore", () =>
    withTeam(async (team) => {
      await release(team, FIRST);
      const restore = await saveState(team);
      await release(team, SECOND);
      await restore();
      await restore();
      expect([await release(team, SECOND), await release(team, SECOND)]).toEqual([0, 0]);
      expect(migrated(team)).toEqual(["1", "2"]);
      expect(await release(team, CHANGES.application(SECOND, 0))).toBe(0);
      expect(migrated(team)).toEqual(["1", "2", "3"]);
    }));

  test("nor is one whose job the snapshot lacks, also after a second restore", () =>
    withTeam(async (team) => {
      await release(team, { services: FIRST.services.filter(({ role }) => role !== "migrate") });
      const restore = await saveState(team);
      for (const file of [FIRST, SECOND]) await release(team, file);
      await restore();
      await restore();
      expect(await team.site.request("GET", "/v1/job/shop-migrate/summary")).toMatchObject({ JobID: "shop-migrate" });
      for (const file of [FIRST, SECOND, SECOND]) expect(await release(team, file)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2"]);
      expect(await release(team, CHANGES.application(SECOND, 0))).toBe(0);
      expect(migrated(team)).toEqual(["1", "2", "3"]);
    }));

  test("nor are several, if the team repeats their releases one by one", () =>
    withTeam(async (team) => {
      const third = CHANGES.application(SECOND, 0);
      await release(team, FIRST);
      const restore = await saveState(team);
      for (const file of [SECOND, third]) await release(team, file);
      // The real command sets this tag. With it, the collector keeps the allocations of the older runs too.
      await team.site.request("PUT", "/v1/job/shop-migrate/versions/compose/tag", { Version: 2 });
      await team.site.request("PUT", "/v1/system/gc");
      await team.site.sleep(10_000);
      await restore();
      for (const file of [SECOND, SECOND, third, third]) expect(await release(team, file)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2", "3"]);
      expect(await release(team, SECOND)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2", "3", "2"]);
    }));

  test("nor is one that has finished before it, while its agent was away", () =>
    withTeam(async (team) => {
      const { site } = team;
      await release(team, FIRST);
      const restore = await saveState(team);
      const run = await startMigration(team, SECOND);
      const machine = site.nodes.machineOf(run.nodeID);
      site.nodes.killAgent(machine);
      await site.until(() => !run.isRunning, 400_000);
      await restore();
      site.nodes.startAgent(machine);
      await site.sleep(30_000);
      expect(await release(team, SECOND)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2"]);
    }));

  test("a release that it has interrupted says so, and the same command finishes that", () =>
    withTeam(async (team) => {
      await release(team, FIRST);
      const restore = await saveState(team);
      const running = release(team, SECOND);
      const isNew = ({ env }) => env.RELEASE === "2";
      while (!runsOf(team, "web").some(isNew)) await team.site.sleep(5);
      await restore();
      expect(await running).toBe(1);
      expect(team.site.story.linesFor(undefined).join("\n")).toContain("The state was restored during the release");
      expect(await release(team, SECOND)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2"]);
    }));

  test("it does run again if the database's volume is restored too", () =>
    withTeam(async (team) => {
      await releaseAndBackUp(team);
      const restore = await saveState(team);
      await release(team, SECOND);
      await restore();
      await operate(team, "restore");
      expect(await release(team, SECOND)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2", "2"]);
    }));

  test.each(["migrate", "report"])(
    "a %s that ran at the snapshot is not repeated by a node that has forgotten it",
    (name) =>
      withTeam(async (team) => {
        const { site } = team;
        await release(team, slow(FIRST, "report"));
        if (name === "migrate") await startMigration(team, SECOND);
        else await site.request("PUT", `/v1/job/${SCHEDULE}/periodic/force`).then(() => site.sleep(5000));
        const last = runsOf(team, name).at(-1);
        const restore = await saveState(team);
        await site.sleep(330_000);
        await site.nodes.agentOn(site.nodes.machineOf(last.nodeID)).allocations.collectAll();
        await restore();
        expect(site.view.get("jobs", `default\0${last.jobID}`).Status).toBe("dead");
        if (name === "migrate") expect(await release(team, SECOND)).toBe(0);
        expect(runsOf(team, name).at(-1) === last).toBe(true);
      }),
  );

  test("a run that nothing awaits is not repeated by a node that has forgotten it", () =>
    withTeam(async (team) => {
      const { site } = team;
      const services = FIRST_FILE.services.map((each) => ({ ...each, isUnawaited: each.role === "migrate" }));
      await release(team, slow({ services }, "migrate"));
      const [{ nodeID }] = runsOf(team, "migrate");
      const restore = await saveState(team);
      await site.sleep(330_000);
      await site.nodes.agentOn(site.nodes.machineOf(nodeID)).allocations.collectAll();
      await restore();
      await site.sleep(60_000);
      expect(runsOf(team, "migrate")).toHaveLength(1);
    }));

  test.each(["migrate", "report"])("no second %s starts while one since the snapshot may still run", (name) =>
    withTeam(async (team) => {
      const { site } = team;
      const force = () => site.request("PUT", `/v1/job/${SCHEDULE}/periodic/force`).catch(() => "refused");
      await release(team, slow(FIRST, "report"));
      // The run is to be on the node without the database.
      await site.request("PUT", `/v1/node/${site.storageMachine.settings.id}/eligibility`, {
        Eligibility: "ineligible",
      });
      const restoreState = await saveState(team);
      if (name === "migrate") await startMigration(team, SECOND);
      else await force().then(() => site.sleep(5000));
      const first = runsOf(team, name).at(-1);
      const machine = site.nodes.machineOf(first.nodeID);
      site.nodes.killAgent(machine);
      await restoreState();
      await site.request("PUT", `/v1/node/${site.storageMachine.settings.id}/eligibility`, { Eligibility: "eligible" });

      const tryAgain = () => (name === "migrate" ? release(team, SECOND) : force().then(() => site.sleep(10_000)));
      const outcome = await tryAgain();
      expect([first.isRunning, runsOf(team, name).at(-1) === first]).toEqual([true, true]);
      if (name === "migrate") expect(outcome).toBe(2);

      site.nodes.startAgent(machine);
      await site.sleep(30_000);
      await tryAgain();
      expect([first.isRunning, runsOf(team, name).at(-2) === first]).toEqual([false, true]);
    }),
  );
});

describe("after a restore of the database's volume", () => {
  test("only the next release runs the migration, and once", () =>
    withTeam(async (team) => {
      await releaseAndBackUp(team);
      await release(team, SECOND);
      await operate(team, "restore");
      expect(migrated(team)).toEqual(["1", "2"]);
      expect([await release(team, SECOND), await release(team, SECOND)]).toEqual([0, 0]);
      expect(migrated(team)).toEqual(["1", "2", "2"]);
    }));

  test("it waits for the end of a run that began before", () =>
    withTeam(async (team) => {
      await releaseAndBackUp(team);
      const first = await startMigration(team, SECOND);
      await operate(team, "restore");
      expect(first.isRunning).toBe(true);
      expect(await release(team, SECOND)).toBe(0);
      expect(migrated(team)).toEqual(["1", "2", "2"]);
      expect(runsOf(team, "migrate")[2].startedMs).toBeGreaterThanOrEqual(first.startedMs + 300_000);
    }));
});
