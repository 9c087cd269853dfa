import { expect, test } from "@jest/globals";

import type { Database } from "../src/database.js";
import { openDatabase } from "../src/level-database.js";
import { withDirectory } from "./temporary-directory.js";

const MIB = 2 ** 20;
const bytes = (text: string) => Buffer.from(text);

function withDatabase(use: (database: Database) => Promise<void>) {
  return withDirectory(async (path) => {
    const database = await openDatabase(path, { writeBufferBytes: MIB });
    await use(database).finally(() => database.close());
  });
}

test("the memory of written batches does not wait for a garbage collection", () =>
  withDatabase(async (database) => {
    const value = Buffer.alloc(MIB);
    const before = process.memoryUsage.rss();
    // References stand in for a collection that does not come.
    const batches = [];
    while (batches.length < 300) {
      const batch = database.batch();
      batch.put(bytes("key"), value);
      await batch.write();
      batches.push(batch);
    }
    expect(process.memoryUsage.rss() - before).toBeLessThan(150 * MIB);
  }));

test("a batch writes nothing of an earlier batch, of a concurrent one, or of one that was abandoned", () =>
  withDatabase(async (database) => {
    const earlier = database.batch();
    earlier.put(bytes("a"), bytes("old"));
    await earlier.write();
    await database.put(bytes("a"), bytes("new"));
    const [written, abandoned] = [database.batch(), database.batch()];
    abandoned.put(bytes("b"), bytes("abandoned"));
    written.put("ç", "wrïtten", { keyEncoding: "utf8", valueEncoding: "utf8" });
    await written.write({ sync: true });
    await database.batch().write();
    const values = ["a", "b", "ç"].map((key) => database.getSync(bytes(key))?.toString());
    expect(values).toEqual(["new", undefined, "wrïtten"]);
  }));

test("a batch of a database that has been closed is refused", () =>
  withDatabase(async (database) => {
    const batch = database.batch();
    batch.put(bytes("a"), bytes("1"));
    await database.close();
    await expect(batch.write()).rejects.toThrow("not open");
  }));
