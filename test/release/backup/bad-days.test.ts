import { readFileSync, writeFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { Ledger } from "../../support/backup/ledger.js";
import { BackupSite, frozenCgroups, shell } from "../../support/backup/site.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { bundleAgent } from "../../support/restarts/restarted-node.js";
import { SEED } from "../../support/search.js";
import { notYet, until } from "../../support/until.js";

const CHECK = { Name: "c", Type: "script", Command: "/bin/true", Interval: 1e9, Timeout: 1e9 };

unlessMissing(missingRoot ?? missingPrograms("restic", "rclone")).describe("backups on a bad day", () => {
  let site: BackupSite;
  let ledger: Ledger;

  beforeAll(async () => {
    site = await BackupSite.start({ diskMB: 1200 });
    ledger = await Ledger.start(site, 150, { Services: [{ Name: "ledger", Checks: [CHECK] }] });
  });
  afterAll(() => site?.stop());

  async function expectNoHarm(): Promise<void> {
    await ledger.waitForWrite();
    expect(await ledger.lost()).toEqual([]);
    await until(async () => (await site.leftovers()).length === 0, "no leftovers");
  }

  const failure = (text: string | RegExp) => ({ code: 1, text: expect.stringMatching(text) });

  /** Starts a backup, and stops the node's agent while the task is frozen. */
  async function stopInPause() {
    const command = site.steppe("backup now ledger");
    await until(() => frozenCgroups().length > 0, "the pause");
    site.agents.signal("a", "SIGSTOP");
    return { command };
  }

  test("the pause ends when the agent dies, and the next agent makes the backup", async () => {
    const { command } = await stopInPause();
    await site.agents.kill("a", "SIGKILL");
    await ledger.waitForWrite();
    site.agents.start("a");
    expect(await command).toMatchObject({ code: 0 });
    await expectNoHarm();
  });

  test("the next agent ends the pause if the process that holds it was killed too", async () => {
    const { command } = await stopInPause();
    await shell(`kill -9 $(pgrep -s $(pgrep -P ${site.agents.pid("a")} -f steppe-pause))`);
    await site.agents.kill("a", "SIGKILL");
    expect(frozenCgroups()).toHaveLength(1);
    site.agents.start("a");
    expect(await command).toMatchObject({ code: 0 });
    await expectNoHarm();
  });

  test("the pause ends at its limit while the agent hangs, and the backup fails", async () => {
    const { command } = await stopInPause();
    await ledger.waitForWrite();
    site.agents.signal("a", "SIGCONT");
    expect(await command).toEqual(failure("pause"));
    await expectNoHarm();
  });

  test("a move whose store dies while the task is stopped starts it again where it was", async () => {
    const command = site.steppe("volume move ledger -node b");
    await until(async () => ["stop", "resave"].includes((await site.set("ledger")).Operation?.Step ?? ""));
    await site.killStore();
    expect(await command).toEqual(failure(/no progress for 60 s.*refused/));
    await expectNoHarm();
    await site.startStore();
  });

  test("a target that fills during a move leaves the task where it was", async () => {
    const command = site.steppe("volume move ledger -node b");
    await until(async () => ["stop", "resave"].includes((await site.set("ledger")).Operation?.Step ?? ""));
    // Filling takes seconds, in which the move could finish.
    site.store.kill("SIGSTOP");
    site.disks["b"].fill();
    site.store.kill("SIGCONT");
    expect(await command).toEqual(failure(/node b: .*disk/));
    await expectNoHarm();
    site.disks["b"].empty();
  });

  test("a full disk fails a backup that needs a copy, and a move gets the data off it", async () => {
    site.disks["a"].fill();
    expect(await site.steppe("backup now ledger")).toEqual(failure(/a consistent copy needs 15\d MiB/));
    // The free space that ext4 reports includes blocks that it cannot use before its next commit.
    const fill = "rm -f filler; sync -f .; fallocate -l $(($(df --output=avail . | tail -1) - 1000))k filler";
    await until(() => shell(fill, site.path("a/host_volumes")).then(() => true, notYet), "the disk to fill");
    expect(await site.steppe("backup now ledger")).toEqual(failure(/a consistent copy needs 15\d MiB/));
    await until(async () => !(await site.steppe("cluster health")).text.includes(" b "), "b to have room");
    await site.ok("volume move ledger -node b");
    site.disks["a"].empty();
    await expectNoHarm();
    await site.ok("backup now ledger");
  });

  test("operations succeed although the agent ends before and after each program and each write", async () => {
    const { agents } = site;
    const other = await ledger.otherNode();
    const home = other === "a" ? "b" : "a";
    await shell("truncate -s 1k ballast", await site.directoryOf("ledger_data"));
    const program = await bundleAgent(site.path("program"));
    const settings = {
      directory: site.path(),
      seed: SEED,
      share: 1,
      only: "backup|paused|host-volumes",
      unreachablePorts: [],
    };
    for (const name of ["tried", "phase"]) writeFileSync(site.path(name), "");
    await agents.kill(home, "SIGTERM");
    const supervise = (): void => {
      if (!agents.isRunning(home)) agents.start(home, { program, env: { CRASH_POINTS: JSON.stringify(settings) } });
    };
    for (const [phase, line] of [
      ["save", "backup now -accept-smaller ledger"],
      ["save", `volume move ledger -node ${other}`],
      ["fill", `volume move ledger -node ${home}`],
    ]) {
      writeFileSync(site.path("phase"), phase);
      const outcome = await until(
        async () => {
          const command = site.steppe(line);
          await until(() => (supervise(), command.child.exitCode !== null), line);
          const { code, text } = await command;
          // On a slow machine the agent ends so often in a row that the leader gives up. The next run must work.
          return (
            !/does not (answer|respond)|connection .* lost|agent is (stopping|starting)/.test(text) &&
            (code === 0 || text)
          );
        },
        line,
        900_000,
      );
      expect(outcome).toBe(true);
    }
    await expectNoHarm();
    const tried = readFileSync(site.path("tried"), "utf8");
    for (const step of ["steppe-pause", "bash", "--delete", "host-volumes.json"]) expect(tried).toContain(step);
    process.stderr.write(`the agent was ended at ${tried.split("\n").length - 1} steps\n`);
  });
});
