import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { AllocationDirectory } from "../../src/directory/allocation-directory.js";
import { removeEvictedFiles } from "../../src/directory/evicted-files.js";
import { removeTemporaryDirectories, temporaryDirectory } from "../fixtures.js";

afterEach(removeTemporaryDirectories);

async function allocationWith(files: Record<string, string>): Promise<AllocationDirectory> {
  const base = await temporaryDirectory();
  const directory = new AllocationDirectory({
    allocationsDirectory: base,
    driversDirectory: join(base, "drivers"),
    allocationId: "a",
  });
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory.root, name)), { recursive: true });
    writeFileSync(join(directory.root, name), text);
  }
  return directory;
}

const namesIn = (root: string): string[] => readdirSync(root, { recursive: true, encoding: "utf8" }).sort();

test("only whole lines from the end of the logs, and the sticky disk, remain", async () => {
  const directory = await allocationWith({
    "alloc/data/kept": "1",
    "alloc/tmp/cache": "2",
    "t/tmp/cache": "3",
    "alloc/logs/own-file": "4",
    "alloc/logs/t.stdout.0": "oldest\n",
    "alloc/logs/t.stdout.1": `${"a line\n".repeat(200_000)}the cause\n`,
    "alloc/logs/t.stdout.2": "",
  });
  // The next agent repeats it.
  for (let run = 0; run < 2; run++) await removeEvictedFiles(directory, ["t"], ["alloc/data"]);

  const logs = ["alloc/logs", "alloc/logs/t.stdout.1", "alloc/logs/t.stdout.2"];
  expect(namesIn(directory.root)).toEqual(["alloc", "alloc/data", "alloc/data/kept", ...logs]);
  const end = readFileSync(join(directory.logs, "t.stdout.1"), "utf8");
  expect(end.length).toBeLessThanOrEqual(256 * 1024);
  expect(new Set(end.split("\n"))).toEqual(new Set(["a line", "the cause", ""]));
});

test("a volume to which the task has left links keeps its files", async () => {
  const volume = await temporaryDirectory();
  const rows = "row\n".repeat(200_000);
  writeFileSync(join(volume, "t.stdout.0"), rows);
  const directory = await allocationWith({ "alloc/logs/x": "" });
  rmSync(directory.logs, { recursive: true });
  for (const link of ["alloc/logs", "alloc/data", "t"]) symlinkSync(volume, join(directory.root, link));

  await removeEvictedFiles(directory, ["t"], ["t/local"]);
  expect(namesIn(directory.root)).toEqual([]);
  expect(readFileSync(join(volume, "t.stdout.0"), "utf8")).toBe(rows);
});
