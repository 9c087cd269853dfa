// Prints the times and pauses of backups, beside those of plain restic.
import { readFileSync } from "node:fs";

import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { BackupSite, shell } from "../../support/backup/site.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { notYet, until } from "../../support/until.js";

/** Keeps the files busy that /data/busy lists, and notes the time while it does. */
const WRITER = "cd /data; while sleep 0.1; do if [ -s busy ]; then touch $(cat busy); date +%s.%N >>times; fi; done";

unlessMissing(missingRoot ?? missingPrograms("restic", "rclone")).describe("a volume of random files", () => {
  let site: BackupSite;

  beforeAll(async () => void (site = await BackupSite.start()));
  afterAll(() => site?.stop());

  const peakMiB = (): number =>
    Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${site.agents.pid("a")}/status`, "utf8"))![1]) >> 10;

  test.each([200, 2000])("of %d MB leaves the agent's memory as it is", async (sizeMB) => {
    const name = `files${sizeMB}`;
    const figures: Record<string, number> = { "agent before": peakMiB() };
    const timed = async (what: string, work: () => Promise<unknown>): Promise<void> => {
      const startMs = performance.now();
      await work();
      figures[what] = Math.round((performance.now() - startMs) / 100) / 10;
    };
    const directory = await site.runJob(name, WRITER);
    await until(() => shell("stat -c %U . | grep nobody", directory).catch(notYet));
    await site.ok(`backup now ${name}`);
    await shell(
      `head -c ${sizeMB}MB /dev/urandom | split -d -b ${sizeMB / 100}MB -a 2 - f; chown nobody f*; sync`,
      directory,
    );
    const restic = `${await site.ok(`backup env -namespace ${name}`)}\nrestic -q --no-cache`;
    await shell(`${restic} init`);
    for (const what of ["first backup", "unchanged"]) {
      await timed(what, () => site.ok(`backup now ${name}`));
      await timed(`${what}, restic`, () => shell(`${restic} backup .`, directory));
    }
    await timed("restore", () => site.ok(`backup restore ${name} -as copy${sizeMB} -node b`));
    await timed("restore, restic", () => shell(`${restic} restore latest -t plain${sizeMB}; sync`, site.path()));
    for (const [what, pattern] of [
      ["a tenth busy", "f0?"],
      ["all busy", "f??"],
    ]) {
      await shell(`ls ${pattern} >busy`, directory);
      await timed(what, () => site.ok(`backup now ${name}`));
      figures[`${what}, pause`] = (await site.set(name)).Volumes[0].Last!.PauseMs / 1000;
    }
    await timed("all busy, restic", () => shell(`${restic} backup .; rm times`, directory));
    await timed("move", () => site.ok(`volume move ${name} -node b`));
    const gap = "awk 'last && $1 - last > gap { gap = $1 - last } { last = $1 } END { if (gap > 2) print gap }' times";
    figures["move, downtime"] = Number(await until(async () => shell(gap, await site.directoryOf(`${name}_data`))));
    await site.ok(`job stop -detach ${name}`);
    await site.ok(`volume delete -type host copy${sizeMB}_data`);
    await site.ok(`backup set ${name}_data -method off`);
    process.stderr.write(`${sizeMB} MB: ${JSON.stringify({ ...figures, "agent after": peakMiB() })}\n`);
    expect(peakMiB()).toBeLessThan(figures["agent before"] + 64);
  });
});
