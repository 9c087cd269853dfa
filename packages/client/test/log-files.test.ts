import { appendFile, open, readdir, readFile, rename, stat } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { type Clock, systemClock } from "@steppe/shared";

import { currentLogFile, logFileIndexes, LogRotator } from "../src/directory/log-files.js";
import { until } from "../../../test/support/until.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

test("a writer that keeps its file open writes on into the newest file; old files go", async () => {
  const directory = await temporaryDirectory();
  const writer = await open(await currentLogFile(directory, "t", "stdout"), "a");
  const rotator = new LogRotator({ clock: systemClock, logger: quietLogger });
  rotator.add("k", { directory, task: "t", maxFiles: 3, maxBytes: 10 });
  await writer.write("short");
  await rotator.rotateAll();
  expect(await readdir(directory)).toEqual(["t.stdout.0"]);
  for (let i = 1; i <= 4; i++) {
    await writer.write(`line number ${i}\n`);
    await rotator.rotateAll();
  }
  await writer.write("last");
  await writer.close();
  expect(await logFileIndexes(directory, "t", "stdout")).toEqual([2, 3, 4]);
  const read = (index: number): Promise<string> => readFile(path.join(directory, `t.stdout.${index}`), "utf8");
  expect(await Promise.all([2, 3, 4].map(read))).toEqual(["line number 3\n", "line number 4\n", "last"]);
  expect(await readdir(directory)).toHaveLength(3);
  expect(await currentLogFile(directory, "t", "stdout")).toBe(path.join(directory, "t.stdout.4"));
});

test("a single file is truncated, and other tasks' files are not touched", async () => {
  const directory = await temporaryDirectory();
  const files = ["t.stderr.0", "t.stderr.0.bak", "tt.stderr.0", "t.stdout.x"].map((name) => path.join(directory, name));
  for (const file of files) await appendFile(file, "x".repeat(100));
  const rotator = new LogRotator({ clock: systemClock, logger: quietLogger });
  rotator.add("k", { directory, task: "t", maxFiles: 1, maxBytes: 10 });
  await rotator.rotateAll();
  expect(await Promise.all(files.map(async (file) => (await stat(file)).size))).toEqual([0, 100, 100, 100]);
});

test("where a task has taken its file away, its next one is kept within its limits", async () => {
  const directory = await temporaryDirectory();
  const file = (index: number): string => path.join(directory, `t.stdout.${index}`);
  const rotator = new LogRotator({ clock: systemClock, logger: quietLogger });
  rotator.add("k", { directory, task: "t", maxFiles: 1, maxBytes: 10 });
  await appendFile(file(0), "short");
  await rotator.rotateAll();
  await rename(file(0), file(1));
  await appendFile(file(1), "and now too long");
  await rotator.rotateAll();
  expect((await stat(file(1))).size).toBe(0);
});

test("a task that fills its files is looked at again soon", async () => {
  const directory = await temporaryDirectory();
  const file = path.join(directory, "t.stdout.0");
  let round = (): void => undefined;
  const soon: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    every: (_intervalMs, fn) => {
      round = fn;
      return { clear: () => undefined };
    },
    after: (_delayMs, fn) => {
      soon.push(fn);
      return { clear: () => undefined };
    },
  };
  const rotator = new LogRotator({ clock, logger: quietLogger });
  rotator.add("k", { directory, task: "t", maxFiles: 1, maxBytes: 10 });
  rotator.start();
  const fill = () => appendFile(file, "x".repeat(20));
  const emptied = () => until(async () => (await stat(file)).size === 0, "a truncated file");
  await fill();
  round();
  await emptied();
  for (let looks = 1; looks <= 3; looks++) {
    const look = await until(() => soon.shift(), "the next look");
    if (looks !== 2) await fill();
    look();
    await emptied();
  }
  rotator.stop();
});
