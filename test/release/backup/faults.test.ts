// Kills each part at each step of each operation. The simulator has the same table with more faults.
import { afterAll, beforeAll, expect, test } from "@jest/globals";
import { BACKUP_STEPS } from "@steppe/structs";

import { Ledger } from "../../support/backup/ledger.js";
import { BackupSite } from "../../support/backup/site.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

// A task under `exec` has no image to pull, and the switch is one log entry.
const CASES = (["backup", "move", "restore"] as const).flatMap((kind) =>
  BACKUP_STEPS[kind]
    .filter((step) => step !== "pull" && step !== "switch")
    .flatMap((step) => ["agents and command", "leader", "store"].map((part) => ({ kind, step, part }))),
);

unlessMissing(missingRoot ?? missingPrograms("restic", "rclone")).describe("an interrupted operation", () => {
  let site: BackupSite;
  let ledger: Ledger;

  beforeAll(async () => {
    site = await BackupSite.start({ servers: 3 });
    ledger = await Ledger.start(site);
    await site.ok("backup now ledger");
  });
  afterAll(() => site?.stop());

  async function restart(name: string): Promise<void> {
    await site.agents.kill(name, "SIGKILL");
    site.agents.start(name);
    await until(() => site.agents.json(name, "/v1/agent/health"));
  }

  test.each(CASES)("a $kind ends well if the $part is killed at $step", async ({ kind, step, part }) => {
    const steps: readonly string[] = BACKUP_STEPS[kind];
    const [node, leader] = [await ledger.otherNode(), await site.agents.waitForLeader("global")];
    const line =
      kind === "backup" ? "backup now ledger" : `${kind === "move" ? "volume" : "backup"} ${kind} ledger -node ${node}`;
    const command = site.steppe(line);
    const running = async () => (await site.set("ledger")).Operation;
    const { ID } = await until(async () => [await running()].find((operation) => operation?.Kind === kind));
    await until(async () =>
      [await running()].some((now) => now?.ID !== ID || steps.indexOf(now.Step) >= steps.indexOf(step)),
    );
    if (part === "store") await site.killStore().then(() => site.startStore());
    else if (part === "leader") await restart(leader);
    else await Promise.all([restart("a"), restart("b"), Promise.resolve(command.child.kill("SIGKILL"))]);

    const result = await until(async () => (await site.set("ledger")).Results.find((each) => each.ID === ID));
    expect(result.Error).toBe("");
    if (part !== "agents and command") expect(await command).toMatchObject({ code: 0 });
    if (kind !== "backup") expect(await ledger.otherNode()).not.toBe(node);
    await ledger.waitForWrite();
    expect(await ledger.lost({ retired: kind === "restore" })).toEqual([]);
    await until(async () => (await site.leftovers()).length === 0, "no leftovers");
  });

  test("the repository is intact afterwards", async () => {
    expect(await site.ok("backup check")).toContain("is intact");
  });
});
