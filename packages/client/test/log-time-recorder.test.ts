import { execFileSync } from "node:child_process";
import { appendFile, mkdir, readdir, rename, symlink, utimes, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";
import { readTimeMarks } from "@steppe/drivers";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import { LogDirectory } from "../src/directory/log-directory.js";
import { LogTimeRecorder } from "../src/directory/log-time-recorder.js";
import { quietLogger, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

async function prepare() {
  const base = await temporaryDirectory();
  const directories = { allocationsDirectory: path.join(base, "alloc"), driversDirectory: path.join(base, "drivers") };
  const directory = new AllocationDirectory({ ...directories, allocationId: "a" });
  await mkdir(directory.logs, { recursive: true });
  const times = path.join(directory.logTimesDirectory("t"), "stdout");
  return { base, directory, times, file: (index: number) => path.join(directory.logs, `t.stdout.${index}`) };
}

test("earlier output is estimated, later output is observed, and times are removed with their files", async () => {
  const { directory, times, file } = await prepare();
  const marks = (index: number) => readTimeMarks(times, index, () => true);
  await writeFile(file(0), "earlier\n");
  await utimes(file(0), 1000, 1000);
  const recorder = new LogTimeRecorder({ clock: systemClock, logger: quietLogger });
  await recorder.add("k", { directory, task: "t", rotation: { maxFiles: 2, maxBytes: 100 } });
  expect(await marks(0)).toEqual([{ offset: 8, timeMs: 1_000_000, isEstimated: true }]);
  await appendFile(file(0), "later\n");
  expect((await until(async () => (await marks(0))[1], "a second mark")).offset).toBe(14);
  for (const index of [1, 2]) await writeFile(file(index), "rotated\n");
  await recorder.remove("k");
  expect((await readdir(times)).sort()).toEqual(["1", "2"]);
  expect(await marks(2)).toMatchObject([{ offset: 8 }]);
  await directory.destroy();
  await expect(readdir(times)).rejects.toMatchObject({ code: "ENOENT" });
});

test("links and pipes in place of a log file or its directory are not read", async () => {
  const { base, directory, file } = await prepare();
  await mkdir(path.join(base, "other/logs"), { recursive: true });
  await writeFile(path.join(base, "other/logs/t.stdout.0"), "of another allocation\n");
  await symlink(path.join(base, "other/logs/t.stdout.0"), file(0));
  execFileSync("mkfifo", [file(1)]);
  const logs = await LogDirectory.open(directory);
  expect(await logs.files("t", "stdout", undefined, systemClock)).toEqual([]);
  for (const index of [0, 1]) expect(await logs.read("t", "stdout", index, 0, 100)).toHaveLength(0);
  await logs.close();
  await rename(directory.shared, path.join(base, "moved"));
  await symlink(path.join(base, "other"), directory.shared);
  expect(await LogDirectory.open(directory)).toBeUndefined();
});
