// LevelDB on a small file system that another program fills between two writes.
import { randomBytes } from "node:crypto";
import { join } from "node:path";

import { expect } from "@jest/globals";
import { type Entry, EntryType } from "raft-ts";

import { mountSmallDisk, type SmallDisk } from "../../../test/support/nemesis/disk.js";
import { missingRoot, unlessMissing } from "../../../test/support/prerequisite.js";
import { openLogStore } from "../src/log-store.js";
import type { Retries } from "../src/resuming-database.js";
import { openRowStore } from "../src/row-store.js";
import { withDirectory } from "./temporary-directory.js";

const { test } = unlessMissing(missingRoot);
const DATA = randomBytes(300_000);
const entry = (index: number): Entry => ({ index, term: 1, type: EntryType.normal, data: DATA.subarray(index) });

/** The first retry of a write finds the disk still full, and the second has room. */
function withSmallDisk(use: (path: string, disk: SmallDisk, retries: Retries, waits: EventTarget) => Promise<void>) {
  return withDirectory(async (directory) => {
    const disk = mountSmallDisk(join(directory, "disk"), 96) as SmallDisk;
    const waits = new EventTarget();
    async function* retries(): AsyncGenerator<void> {
      yield await Promise.resolve(disk.fill());
      waits.dispatchEvent(new Event("closed"));
      yield disk.empty();
    }
    await use(join(directory, "disk/database"), disk, retries, waits).finally(() => disk.unmount());
  });
}

test("the log repeats the appends that find the disk full, is readable meanwhile, and loses none", () =>
  withSmallDisk(async (path, disk, retries, waits) => {
    const log = await openLogStore(path, { retries, memoryBytes: 1 });
    const read: boolean[] = [];
    waits.addEventListener("closed", () => {
      for (const index of [log.firstIndex(), log.firstIndex() + 1])
        read.push(DATA.subarray(index).equals(log.entries(index, index + 1, 1)[0].data));
    });
    // A new file and a table begin after 8 MB.
    for (let index = 1; index <= 70; index++) {
      if ([5, 6, 35, 66].includes(index)) disk.fill();
      await log.append({ entries: [entry(index)], hardState: { term: 1, vote: 1, commit: index } });
    }
    const stored = log.entries(1, 71, Infinity).filter(({ index, data }) => DATA.subarray(index).equals(data));
    expect(stored).toHaveLength(70);
    disk.fill();
    await log.compact(60);
    await log.close();
    disk.empty();

    expect(read.length).toBeGreaterThanOrEqual(8);
    expect(read).not.toContain(false);
    const again = await openLogStore(path);
    const entries = again.entries(61, 71, Infinity);
    expect(entries.filter(({ index, data }) => DATA.subarray(index).equals(data))).toHaveLength(10);
    await again.close();
  }));

test("the rows survive a full disk in a write, in a sync and in a restore", () =>
  withSmallDisk(async (path, disk, retries) => {
    const row = (key: number) => ({ table: "t", key: String(key), value: DATA.toString("base64", key) });
    const rows = await openRowStore(path, undefined, retries);
    disk.fill();
    await rows.replaceAll([row(1), row(2)], 2, {});
    for (let index = 3; index <= 30; index++) {
      if (index % 9 === 0) disk.fill();
      await rows.write([row(index)], index, {});
    }
    disk.fill();
    await rows.sync();
    await rows.write([row(31)], 31, {});
    await rows.close();

    const again = await openRowStore(path);
    const keys: string[] = [];
    for await (const batch of again.load().rows) keys.push(...batch.map(({ key }) => key));
    expect([again.appliedIndex, keys.length]).toEqual([31, 31]);
    await again.close();
  }));

test("a write fails when its retries end, and the log still has all that it has acknowledged", () =>
  withSmallDisk(async (path, disk) => {
    const log = await openLogStore(path, {
      async *retries() {
        yield await Promise.resolve(disk.fill());
      },
    });
    await log.append({ entries: [entry(1)] });
    disk.fill();
    await expect(log.append({ entries: [entry(2)] })).rejects.toThrow("No space left on device");
    await log.close();
    disk.empty();

    const again = await openLogStore(path);
    expect(again.lastIndex()).toBe(1);
    await again.close();
  }));
