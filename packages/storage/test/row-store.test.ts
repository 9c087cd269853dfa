import { createHash } from "node:crypto";
import { cp, readdir, readFile, stat, truncate, writeFile } from "node:fs/promises";
import { join } from "node:path";

import { describe, expect, test } from "@jest/globals";
import { Level } from "level";

import { openRowStore, type RowStore, type RowWrite } from "../src/row-store.js";
import { withDirectory } from "./temporary-directory.js";

const row = (table: string, key: string, value: string | null): RowWrite => ({
  table,
  key,
  value,
});

async function contents(store: RowStore): Promise<string[]> {
  const found: string[] = [];
  for await (const batch of store.load().rows) {
    for (const { table, key, value } of batch) found.push(`${table}/${key}=${value}`);
  }
  return found;
}

async function reopened(store: RowStore): Promise<RowStore> {
  await store.close();
  return openRowStore(store.path);
}

describe("RowStore", () => {
  test("starts empty, keeps rows, and deletes them", () =>
    withDirectory(async (path) => {
      let store = await openRowStore(path);
      expect(store.load()).toMatchObject({ appliedIndex: 0, tableIndexes: {} });
      await store.write([row("jobs", "default\0web", "1"), row("nodes", "n1", "2"), row("jobs", "ä", "3")], 7, {
        jobs: 7,
      });
      await store.write([row("nodes", "n1", null)], 8, { jobs: 7, nodes: 8 });
      store = await reopened(store);
      expect(store.load()).toMatchObject({ appliedIndex: 8, tableIndexes: { jobs: 7, nodes: 8 } });
      expect(await contents(store)).toEqual(["jobs/default\0web=1", "jobs/ä=3"]);
      await store.close();
    }));

  test.each(["replaced", "deleted and reclaimed"])("frees the disk space of rows that are %s", (how) =>
    withDirectory(async (path) => {
      const store = await openRowStore(path);
      const incompressible = (seed: number) => createHash("shake256", { outputLength: 30_000 }).update(`${seed}`);
      const rows = Array.from({ length: 100 }, (_, i) => row("parts", `${i}`, incompressible(i).digest("base64")));
      const kept = row("parts2", "k", "v");
      await store.write([...rows, kept], 1, {});
      await store.sync();
      if (how === "replaced") await store.replaceAll([kept], 2, {});
      else {
        const deletions = rows.map((one) => ({ ...one, value: null }));
        await store.write(deletions, 2, {});
        store.reclaim("parts");
      }
      await store.close();
      const files = await Promise.all((await readdir(path)).map((name) => stat(join(path, name))));
      expect(files.reduce((sum, { size }) => sum + size, 0)).toBeLessThan(100_000);
      const again = await openRowStore(path);
      expect(await contents(again)).toEqual(["parts2/k=v"]);
      await again.close();
    }),
  );

  test("loads more rows than one batch", () =>
    withDirectory(async (path) => {
      const store = await openRowStore(path);
      const rows = Array.from({ length: 3500 }, (_, i) => row("allocations", String(i).padStart(6, "0"), `v${i}`));
      await store.write(rows, 1, {});
      await store.sync();
      expect(await contents(store)).toEqual(rows.map((r) => `allocations/${r.key}=${r.value}`));
      await store.close();
    }));

  test("a restore replaces everything", () =>
    withDirectory(async (path) => {
      let store = await openRowStore(path);
      await store.write([row("jobs", "old", "1")], 5, { jobs: 5 });
      const fresh = Array.from({ length: 1200 }, (_, i) => row("jobs", String(i).padStart(4, "0"), "x"));
      await store.replaceAll(fresh, 90, { jobs: 88 });
      expect(store.appliedIndex).toBe(90);
      await store.write([row("jobs", "0000", null)], 91, { jobs: 91 });
      store = await reopened(store);
      expect(store.appliedIndex).toBe(91);
      expect(await contents(store)).toHaveLength(1199);
      await store.close();
    }));

  test("a restore that fails half-way leaves the old rows, and nothing of its own", () =>
    withDirectory(async (path) => {
      let store = await openRowStore(path);
      await store.write([row("jobs", "old", "1")], 5, { jobs: 5 });
      const broken = async function* () {
        for (let i = 0; i < 700; i++) yield row("jobs", `new ${i}`, "x");
        throw new Error("the stream ended early");
      };
      await expect(store.replaceAll(broken(), 90, {})).rejects.toThrow("the stream ended early");
      expect(await contents(store)).toEqual(["jobs/old=1"]);
      store = await reopened(store);
      expect(store.appliedIndex).toBe(5);
      expect(await contents(store)).toEqual(["jobs/old=1"]);
      await store.close();
      const database = new Level(path);
      expect(await database.keys().all()).toHaveLength(2);
      await database.close();
    }));

  test("the applied index and the rows it stands for come to the disk together, wherever a crash cuts", () =>
    withDirectory(async (path) => {
      const source = join(path, "source");
      const store = await openRowStore(source);
      for (let i = 1; i <= 8; i++) await store.write([row("jobs", "a", `${i}`), row("nodes", "b", `${i}`)], i, {});
      const log = (await readdir(source)).find((name) => name.endsWith(".log"))!;
      const { size } = await stat(join(source, log));
      const seen = new Set<number>();
      for (let bytes = size; bytes > 0; bytes -= 29) {
        const copy = join(path, String(bytes));
        await cp(source, copy, { recursive: true, filter: (name) => !name.endsWith("LOCK") });
        await truncate(join(copy, log), bytes);
        const cut = await openRowStore(copy);
        const { appliedIndex } = cut;
        expect(await contents(cut)).toEqual(
          appliedIndex === 0 ? [] : [`jobs/a=${appliedIndex}`, `nodes/b=${appliedIndex}`],
        );
        seen.add(appliedIndex);
        await cut.close();
      }
      await store.close();
      expect([...seen].sort()).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8]);
    }));

  test("what is behind a gap in the write-ahead file does not count: the rows stand where they stood before it", () =>
    withDirectory(async (path) => {
      const source = join(path, "source");
      const store = await openRowStore(source);
      const log = (await readdir(source)).find((name) => name.endsWith(".log"))!;
      const sizes: number[] = [];
      for (let i = 1; i <= 40; i++) {
        await store.write([row("jobs", "a", `${i}`.repeat(2000)), row("nodes", `n${i}`, "x")], i, {});
        sizes.push((await stat(join(source, log))).size);
      }
      await store.close();
      const whole = await readFile(join(source, log));
      // In the first, a middle and the last batch: a page that never came to the disk.
      for (const batch of [1, 20, 39]) {
        const copy = join(path, String(batch));
        await cp(source, copy, { recursive: true, filter: (name) => !name.endsWith("LOCK") });
        const bytes = Buffer.from(whole);
        bytes.fill(0, sizes[batch - 1]! + 300, sizes[batch - 1]! + 900);
        await writeFile(join(copy, log), bytes);
        const cut = await openRowStore(copy);
        expect(cut.appliedIndex).toBe(batch);
        const rows = Array.from({ length: batch }, (_, i) => `nodes/n${i + 1}=x`).sort();
        expect((await contents(cut)).sort()).toEqual([`jobs/a=${`${batch}`.repeat(2000)}`, ...rows]);
        await cut.close();
      }
    }));

  test.each([
    ["ends between two batches", 2, 2],
    ["is empty", 0, 0],
    ["is complete", 3, 5],
  ])("if the older of two write-ahead files %s, the rows stand at the last batch without a gap", (_, kept, expected) =>
    withDirectory(async (path) => {
      const store = await openRowStore(path);
      const log = (await readdir(path)).find((name) => name.endsWith(".log"))!;
      const sizes = [0];
      for (let i = 1; i <= 5; i++) {
        await store.write([row("nodes", `n${i}`, "x")], i, {});
        sizes.push((await stat(join(path, log))).size);
      }
      await store.close();
      // As if LevelDB had begun a new file after the third batch.
      const whole = await readFile(join(path, log));
      await writeFile(join(path, log), whole.subarray(0, sizes[kept]));
      await writeFile(join(path, "000099.log"), whole.subarray(sizes[3]));
      const opened = await openRowStore(path);
      expect([opened.appliedIndex, (await contents(opened)).length]).toEqual([expected, expected]);
      await opened.close();
    }),
  );

  test("a damaged meta record is refused", () =>
    withDirectory(async (path) => {
      const store = await openRowStore(path);
      await store.write([], 5, {});
      await store.close();
      const database = new Level(path);
      await database.put("!meta", "{");
      await database.close();
      await expect(openRowStore(path)).rejects.toMatchObject({ code: "rowsCorrupt" });
    }));
});
