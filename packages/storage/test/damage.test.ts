import { cp, mkdir, readdir, readFile, rm, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, test } from "@jest/globals";
import * as fc from "fast-check";
import { Level } from "level";

import { isDamage } from "../src/errors.js";
import { openLogStore } from "../src/log-store.js";
import { RowChecksums } from "../src/row-checksums.js";
import { openRowStore } from "../src/row-store.js";
import { withDirectory } from "./temporary-directory.js";

/** The rows after the write with that index: each write adds one, and replaces `last`. */
const rowsAt = (index: number): string[] =>
  index === 0 ? [] : [...Array.from({ length: index }, (_, i) => `k${i + 1}=value ${i + 1}`), `last=${index}`];

/** Writes 1 to 6, of which 5 and 6 are only in the write-ahead file. */
async function fill(path: string): Promise<void> {
  const store = await openRowStore(path);
  for (let index = 1; index <= 6; index++) {
    const rows = [`k${index}=value ${index}`, `last=${index}`].map((text) => text.split("=") as [string, string]);
    await store.write(
      rows.map(([key, value]) => ({ table: "t", key, value })),
      index,
      { t: index },
    );
    if (index === 2 || index === 4) await store.sync();
  }
  await store.close();
}

async function read(path: string): Promise<{ index: number; rows: string[] }> {
  const store = await openRowStore(path);
  try {
    const rows: string[] = [];
    for await (const batch of store.load().rows) rows.push(...batch.map(({ key, value }) => `${key}=${value}`));
    return { index: store.appliedIndex, rows };
  } finally {
    await store.close();
  }
}

/** Changes the store as a compaction does that copies a wrong byte: LevelDB's own checksums are right. */
async function tamper(path: string, change: (database: Level) => Promise<unknown>): Promise<void> {
  const database = new Level(path);
  await change(database);
  await database.close();
}

const named = async (path: string, pattern: RegExp) => (await readdir(path)).filter((name) => pattern.test(name));

const cut = (bytes: number) => async (file: string) => truncate(file, Math.max(0, (await stat(file)).size - bytes));

const flip = (share: number) => async (file: string) => {
  const bytes = await readFile(file);
  bytes[Math.floor(bytes.length * share)]! ^= 0x04;
  await writeFile(file, bytes);
};

const DAMAGES = {
  missing: rm,
  cut3: cut(3),
  cut90: cut(90),
  empty: cut(Infinity),
  flip0: flip(0),
  flip5: flip(0.5),
  flip9: flip(0.9),
};

test.each(Object.entries(DAMAGES))(
  "each file in turn, %s: the rows are those of an index, or the store refuses",
  (_, damage) =>
    withDirectory(async (path) => {
      await fill(join(path, "whole"));
      const files = await named(join(path, "whole"), /^(CURRENT|MANIFEST|\d)/);
      expect(files).toHaveLength(5);
      for (const file of files) {
        const copy = join(path, file);
        await cp(join(path, "whole"), copy, { recursive: true });
        await damage(join(copy, file));
        const outcome = await read(copy).catch((error: unknown) =>
          isDamage(error) ? undefined : Promise.reject(error),
        );
        // Write 4 was synced, and the Raft log may have been cut there.
        if (outcome) expect([file, outcome.index >= 4, outcome.rows]).toEqual([file, true, rowsAt(outcome.index)]);
        else expect(await named(copy, /ldb$/)).toHaveLength(damage === rm && file.endsWith("ldb") ? 1 : 2);
      }
    }),
);

describe("the totals of the rows", () => {
  const key = (name: string): string => `00000001/t\0${name}`;

  test.each<[string, (database: Level) => Promise<unknown>]>([
    ["a changed value", (database) => database.put(key("k2"), "value 3")],
    ["a lost row", (database) => database.del(key("k2"))],
    ["a row that returns", (database) => database.put(key("k0"), "value 0")],
    ["a lost meta record", (database) => database.del("!meta")],
    ["a changed index", async (database) => database.put("!meta", (await database.get("!meta")).replace(":6", ":7"))],
  ])("reveal %s", (_, change) =>
    withDirectory(async (path) => {
      await fill(path);
      await tamper(path, change);
      await expect(read(path)).rejects.toMatchObject({ code: "rowsCorrupt" });
    }),
  );

  test("are added to a store of an older version with its next write", () =>
    withDirectory(async (path) => {
      await fill(path);
      await tamper(path, (database) => database.put("!meta", '{"generation":1,"appliedIndex":6,"tableIndexes":{}}'));
      const store = await openRowStore(path);
      await store.write([], 6, {});
      await store.close();
      expect((await read(path)).rows).toEqual(rowsAt(6));
      await tamper(path, (database) => database.del(key("k2")));
      await expect(read(path)).rejects.toThrow("it has 6 rows, and 7 were written");
    }));

  test("hold for keys and values that are not valid Unicode", () =>
    withDirectory(async (path) => {
      const store = await openRowStore(path);
      await store.write(
        ["\ud800", "\udc01", "😀"].map((text) => ({ table: "t", key: text, value: text })),
        1,
        {},
      );
      await store.close();
      expect((await read(path)).rows).toHaveLength(2);
    }));

  test("depend only on the rows that remain", async () => {
    const write = fc.tuple(fc.constantFrom("a", "b", "c", "d"), fc.option(fc.string()));
    await fc.assert(
      fc.property(fc.array(write), (writes) => {
        const [running, fresh] = [new RowChecksums(), new RowChecksums()];
        for (const [name, value] of writes) running.set("t", name, value);
        for (const [name, value] of [...new Map(writes)].reverse()) fresh.set("t", name, value);
        expect(running.totals).toEqual(fresh.totals);
      }),
    );
  });
});

test("a sync whose table cannot be written fails", () =>
  withDirectory(async (path) => {
    const store = await openRowStore(path);
    await store.write([{ table: "t", key: "k", value: "v" }], 1, {});
    for (let number = 1; number < 10; number++) await mkdir(join(path, `00000${number}.ldb`));
    await expect(store.sync()).rejects.toMatchObject({ code: "rowsWriteFailed" });
    await store.close();
  }));

test.each([/^CURRENT$/, /^MANIFEST/, /\.log$/])(
  "a Raft log without its file %p is refused: it would forget its vote",
  (file) =>
    withDirectory(async (path) => {
      const log = await openLogStore(path);
      await log.append({ hardState: { term: 5, vote: 2, commit: 0 } });
      await log.close();
      for (const name of await named(path, file)) await rm(join(path, name));
      await expect(openLogStore(path)).rejects.toMatchObject({ code: "databaseDamaged" });
    }),
);
