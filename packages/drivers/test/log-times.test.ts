import { appendFile, readdir, stat } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { LogTimes, readTimeMarks } from "../src/contract/log-times.js";
import { LogWriter } from "../src/contract/log-writer.js";
import { removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

const START_MS = 1_700_000_000_000;
const marksEvery = (intervalMs: number, count: number) =>
  Array.from({ length: count }, (_, at) => ({
    offset: at + 1,
    timeMs: START_MS + at * intervalMs,
    isEstimated: false,
  }));

async function markOf(directory: string, offset: number) {
  const isReached = (mark): boolean => mark.offset >= offset;
  return (await readTimeMarks(directory, 0, isReached)).find(isReached);
}

test("a search finds the mark of any offset, and the one before it", async () => {
  const directory = await temporaryDirectory();
  const marks = marksEvery(7, 3000).map((mark, at) => ({ ...mark, offset: at * 3e8, isEstimated: at % 3 === 0 }));
  const times = new LogTimes(directory, undefined);
  await times.append(0, marks);
  await times.close();
  const property = fc.property(fc.integer({ min: 1, max: 3000 }), async (at) => {
    const page = await readTimeMarks(directory, 0, ({ offset }) => offset >= at * 3e8);
    const found = page.findIndex(({ offset }) => offset === marks[at - 1].offset);
    expect(page.slice(found, found + 2)).toEqual(marks.slice(at - 1, at + 1));
  });
  await fc.assert(property, { numRuns: 30, examples: [[1], [2872], [2873], [3000]] });
});

test.each([
  [10, false],
  [5000, true],
])("marks every %i ms are thinned at their limit; estimated: %s", async (intervalMs, isEstimated) => {
  const directory = await temporaryDirectory();
  const times = new LogTimes(directory, { maxFiles: 2, maxBytes: 200_000 });
  await times.append(0, marksEvery(intervalMs, 5000));
  expect(await times.markedBytes(0)).toBe(5000);
  await times.close();
  expect((await stat(path.join(directory, "0"))).size).toBeLessThan(50_000);
  const mark = await markOf(directory, 1001);
  expect(mark.isEstimated).toBe(isEstimated);
  const lateMs = mark.timeMs - (START_MS + 1000 * intervalMs);
  expect(lateMs).toBeGreaterThanOrEqual(0);
  expect(lateMs).toBeLessThan(isEstimated ? 16_000 : 125);
});

test("the times are rotated with their files, and output of another writer is estimated", async () => {
  const directory = await temporaryDirectory();
  const timesDirectory = path.join(directory, "times");
  const writer = await LogWriter.open(path.join(directory, "t.0"), { maxFiles: 2, maxBytes: 10 }, timesDirectory);
  const entry = (number: number) => ({ data: Buffer.from(`no${number}\n`), timeMs: START_MS + number });
  await writer.append([1, 2, 3, 4, 5].map(entry));
  await appendFile(path.join(directory, "t.2"), "x\n");
  await writer.append([entry(6)]);
  await writer.close();
  expect((await readdir(timesDirectory)).sort()).toEqual(["1", "2"]);
  const marks = async (index: number) =>
    (await readTimeMarks(timesDirectory, index, () => true)).map((mark) => [
      mark.offset,
      mark.isEstimated ? "estimated" : mark.timeMs - START_MS,
    ]);
  expect((await marks(1)).join(" ")).toBe("4,3 8,4");
  expect((await marks(2)).join(" ")).toBe("4,5 6,estimated 10,6");
});
