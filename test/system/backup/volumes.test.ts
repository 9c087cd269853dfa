import { afterAll, beforeAll, expect, test } from "@jest/globals";

import { roundTrip, startDatabase } from "../../support/backup/databases.js";
import { Ledger } from "../../support/backup/ledger.js";
import { BackupSite, S3_SECRET, shell } from "../../support/backup/site.js";
import { missingPrograms, missingRoot, unlessMissing } from "../../support/prerequisite.js";
import { until } from "../../support/until.js";

const ODD_FILES = String.raw`mkdir -p 'odd/a b/empty'; cd odd; echo text >$'new\nline'; echo text >$'\xff-not-utf8'; echo text >./-dash
  echo linked >first; ln first second; ln -s /etc/shadow outside; ln -s ../../../.. up; mkfifo pipe; truncate -s 64M sparse
  python3 -c 'import os; [os.setxattr(name, "user.note", b"kept") for name in ("first", "a b")]'
  chown -h 1234:5678 first 'a b' outside; chmod 4750 first; chmod 2500 'a b'; touch -d 2001-02-03 first 'a b'`;
const DESCRIBE = String.raw`stat -c '%a %u' .; cd odd; find . -printf '%p %y %m %U:%G %n %T@ %l\n' | sort; find . -type f -exec md5sum {} + | sort
  python3 -c 'import os; print([os.getxattr(name, "user.note") for name in ("first", "a b")])'; du -m sparse`;

unlessMissing(missingRoot ?? missingPrograms("restic", "rclone", "pgbench")).describe("backups to S3", () => {
  let site: BackupSite;
  let ledger: Ledger;

  beforeAll(async () => {
    site = await BackupSite.start();
    ledger = await Ledger.start(site);
  });
  afterAll(() => site?.stop());

  test("a restore brings back every kind of file, follows no link, and keeps the newer data", async () => {
    const old = await site.directoryOf("ledger_data");
    await shell(ODD_FILES, old);
    const [described, before] = [await shell(DESCRIBE, old), await ledger.lines()];
    expect(await site.ok("backup now ledger")).toMatch(/has ledger_data: .*, pause \d/);
    await shell("rm -r odd", old);

    expect(await site.ok("backup restore ledger")).toContain('Job "ledger": healthy');
    expect(await shell(DESCRIBE, await site.directoryOf("ledger_data"))).toBe(described);
    expect((await ledger.lines()).slice(0, before.length)).toEqual(before);
    expect(await ledger.lost({ retired: true })).toEqual([]);
    await ledger.waitForWrite();
  });

  test("plain restic reads the backup", async () => {
    const restic = `${await site.ok("backup env")}\nrestic -q --no-cache --no-lock`;
    expect(await shell(`${restic} dump --tag volume=ledger_data latest /volume/odd/first`)).toBe("linked");
  });

  test("a move under steady writes loses none", async () => {
    const undone = await ledger.lost();
    expect(await site.ok("volume move ledger -node b")).toContain("Moved to b: ledger_data");
    await ledger.waitForWrite();
    expect((await ledger.lost()).sort()).toEqual(undone.sort());
    expect(await site.leftovers()).toEqual([]);
  });

  test("a backup that needs a longer pause fails, and is a problem", async () => {
    await site.ok("backup set ledger_data -max-pause 1ms");
    expect(await site.steppe("backup now ledger")).toEqual({
      code: 1,
      text: expect.stringContaining("within the pause of 0.001 s"),
    });
    await ledger.waitForWrite();
    await until(async () => (await site.steppe("cluster health")).text.includes("The backup of ledger fails"));
    expect(await site.leftovers()).toEqual([]);
    await site.ok("backup set ledger_data -max-pause 10s");
  });

  test.each([
    ["postgres", "postgres"],
    ["mapped", "pause"],
  ] as const)("%s is copied at one instant, by the method %s", async (name, method) => {
    await startDatabase(site, name, 100_000);
    expect(await roundTrip(site, name)).toEqual(expect.any(Number));
    expect((await site.set(name)).Volumes[0].Last).toMatchObject({ Method: method, Note: "" });
    await site.ok(`job stop -detach ${name}`);
  });

  test("the credentials are neither in a log nor on an agent's disk", async () => {
    expect(await shell(`grep -rlF -D skip ${S3_SECRET} *.log s1 [ab]/client || true`, site.path())).toBe("");
  });
});
