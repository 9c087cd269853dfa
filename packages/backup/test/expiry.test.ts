import { expect, test } from "@jest/globals";
import { decode, SavedVolumeSchema } from "@steppe/structs";
import * as fc from "fast-check";

import { expiredSnapshots } from "../src/expiry.js";
import { listSnapshots, savedVolumesIn, saveManifest, type StoredSnapshot } from "../src/repositories.js";

const DAY_MS = 86_400_000;
const RULE = { IntervalMs: DAY_MS, KeepDaily: 3, KeepWeekly: 2, KeepMonthly: 3 };
const SIGNER = { Seed: "of the servers" };
const NOW_MS = Date.parse("2027-03-31T03:00Z");

function backup(daysAgo: number, fields: object = {}, FirstID = "v"): StoredSnapshot[] {
  const timeMs = NOW_MS - daysAgo * DAY_MS;
  const id = `${FirstID} ${new Date(timeMs).toISOString().slice(5, 10)}`;
  const saved = decode(SavedVolumeSchema, { BackupID: id, Snapshot: id, FirstID, TimeMs: timeMs, ...fields });
  return [
    { id, timeMs, saved: undefined },
    { id: `manifest of ${id}`, timeMs, saved: [saved] },
  ];
}

const daily = (days: number): StoredSnapshot[] => Array.from({ length: days }, (_, at) => backup(at)).flat();

function kept(snapshots: StoredSnapshot[], rule = RULE, nowMs = NOW_MS): string[] {
  const expired = expiredSnapshots(snapshots, rule, nowMs);
  return savedVolumesIn(snapshots.filter(({ id }) => !expired.includes(id))).map(({ BackupID }) => BackupID);
}

test("the last backup of each day, week and month stays, however long ago backups have stopped", () => {
  const expected = ["v 03-31", "v 03-30", "v 03-29", "v 03-28", "v 02-28", "v 01-31"];
  expect(kept(daily(120))).toEqual(expected);
  expect(kept(daily(120), RULE, NOW_MS + 1000 * DAY_MS)).toEqual(expected);
});

test("nothing expires of a volume that has lost its data, or beside a manifest that cannot be read", () => {
  expect(kept([...daily(50), ...backup(-1, { ShrunkFromBytes: 5 })])).toHaveLength(51);
  expect(kept([...daily(50), { id: "unknown", timeMs: 0, saved: [] }])).toHaveLength(50);
});

test("a snapshot without a manifest expires after a day", () => {
  expect(expiredSnapshots([backup(0)[0], backup(2)[0]], RULE, NOW_MS)).toEqual(["v 03-29"]);
});

test("under any rule each volume keeps its newest backup", async () => {
  const days = fc.uniqueArray(fc.nat(300), { minLength: 1 });
  await fc.assert(
    fc.property(days, days, fc.nat(2), (first, second, count) => {
      const rule = { ...RULE, KeepDaily: count, KeepWeekly: count, KeepMonthly: 0 };
      const all = [first, second].flatMap((ages, volume) => ages.flatMap((age) => backup(age, {}, `${volume}`)));
      for (const [volume, ages] of [first, second].entries())
        expect(kept(all, rule)).toContain(backup(Math.min(...ages), {}, `${volume}`)[0].id);
    }),
  );
});

test("a manifest's tags carry any name, and other people's snapshots are not listed", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), fc.string(), async (Name, junk) => {
      const saved = decode(SavedVolumeSchema, { Name });
      const stored = [{ id: "foreign", time: "", tags: ["manifest"] }];
      // restic splits a tag at commas.
      const saveStream = (_name, _input, tags) =>
        Promise.resolve(
          String(stored.push({ id: "own", time: "", tags: [...tags.join().split(","), `saved=AA${junk}`] })),
        );
      await saveManifest({ saveStream }, SIGNER, [saved]);
      expect(await listSnapshots({ snapshots: () => Promise.resolve(stored) }, SIGNER)).toMatchObject([
        { id: "own", saved: [saved] },
      ]);
    }),
  );
});

test("a manifest that a node has written is no backup, and makes none expire", async () => {
  const stored: { id: string; time: string; tags: string[] }[] = [];
  const add = (id: string, tags: readonly string[]) =>
    Promise.resolve(String(stored.push({ id, time: "2001-02-03", tags: [...tags] })));
  for (const [daysAgo, signer] of [
    [9, SIGNER],
    [2, { Seed: "of a node" }],
  ] as const) {
    const [data, manifest] = backup(daysAgo);
    await add(data.id, ["steppe"]);
    await saveManifest({ saveStream: (_name, _input, tags) => add(manifest.id, tags) }, signer, manifest.saved!);
  }
  const snapshots = await listSnapshots({ snapshots: () => Promise.resolve(stored) }, SIGNER);
  expect(expiredSnapshots(snapshots, { ...RULE, KeepDaily: 1, KeepWeekly: 0 }, NOW_MS)).toEqual([
    "v 03-29",
    "manifest of v 03-29",
  ]);
});

test("a node that reports another volume's snapshot as its own does not displace that backup", () => {
  expect(kept([...backup(9), ...backup(2, { Snapshot: "v 03-22" }, "w")])).toEqual(["w 03-29", "v 03-22"]);
});

test("a manifest without a signature is not offered, and neither it nor its data expires", async () => {
  const [data, manifest] = backup(9);
  const tag = `saved=${Buffer.from(JSON.stringify(manifest.saved![0])).toString("base64url")}`;
  const stored = [[data.id], [manifest.id, tag], ["interrupted"]].map(([id, ...tags]) => ({
    id,
    time: "2001-02-03",
    tags: ["steppe", ...tags],
  }));
  const snapshots = await listSnapshots({ snapshots: () => Promise.resolve(stored) }, SIGNER);
  expect(snapshots.filter(({ saved }) => saved)).toEqual([]);
  expect(expiredSnapshots(snapshots, RULE, NOW_MS)).toEqual(["interrupted"]);
});
