import { execFileSync } from "node:child_process";
import { chmod, lstat, mkdir, readFile, rm, stat, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { AllocationDirectory } from "../src/directory/allocation-directory.js";
import { LogRotator } from "../src/directory/log-files.js";
import { resolveInside, openLog, writeTaskFile } from "../../linux/src/untrusted-files.js";
import { quietLogger, removeTemporaryDirectories, shellTask, temporaryDirectory } from "./fixtures.js";

/** Files of the machine beside what belongs to an allocation, whose tasks put links to them wherever they may write. */
let machine: string;
let allocations: string;
let logs: string;
beforeEach(async () => {
  machine = await temporaryDirectory();
  allocations = await temporaryDirectory();
  logs = path.join(allocations, "a/alloc/logs");
  await mkdir(logs, { recursive: true });
  await writeFile(path.join(machine, "file"), "of the machine");
});
afterEach(removeTemporaryDirectories);

const expectUntouched = async (): Promise<void> =>
  expect(await readFile(path.join(machine, "file"), "utf8")).toBe("of the machine");

test("a log is opened itself, and nothing that a task has put in its place or in its directory's", async () => {
  const log = path.join(logs, "t.stdout.0");
  for (const text of ["one ", "two"]) {
    const handle = await openLog(log);
    await handle.writeFile(text);
    await handle.close();
  }
  expect(await readFile(log, "utf8")).toBe("one two");
  const places = { "t.stdout.1": "file", "t.stdout.2": "new" };
  for (const [name, target] of Object.entries(places)) {
    await symlink(path.join(machine, target), path.join(logs, name));
    await expect(openLog(path.join(logs, name))).rejects.toMatchObject({ code: "replacedByTask" });
  }
  execFileSync("mkfifo", [path.join(logs, "t.stdout.3")]);
  await expect(openLog(path.join(logs, "t.stdout.3"))).rejects.toMatchObject({ code: "replacedByTask" });
  await rm(logs, { recursive: true });
  await symlink(machine, logs);
  await expect(openLog(path.join(logs, "t.stdout.0"))).rejects.toMatchObject({ code: "replacedByTask" });
  await expectUntouched();
  expect(await lstat(path.join(machine, "new")).catch(() => undefined)).toBeUndefined();
  expect(await lstat(path.join(machine, "t.stdout.0")).catch(() => undefined)).toBeUndefined();
});

test("rotation neither reads nor empties what a task's links lead to, and goes on for other tasks", async () => {
  const rotator = new LogRotator({ clock: systemClock, logger: quietLogger });
  for (const [task, maxFiles] of [
    ["linked", 3],
    ["single", 1],
    ["copied", 3],
    ["honest", 1],
  ] as const)
    rotator.add(task, { directory: logs, task, maxFiles, maxBytes: 5 });
  await symlink(path.join(machine, "file"), path.join(logs, "linked.stdout.0"));
  await symlink(path.join(machine, "file"), path.join(logs, "single.stdout.0"));
  await symlink(path.join(machine, "file"), path.join(logs, ".copied.stdout.0.copy"));
  await writeFile(path.join(logs, "copied.stdout.0"), "written by the task");
  await writeFile(path.join(logs, "honest.stdout.0"), "written by the task");
  await rotator.rotateAll();
  await expectUntouched();
  expect((await lstat(path.join(logs, "linked.stdout.0"))).isSymbolicLink()).toBe(true);
  expect(await readFile(path.join(logs, "copied.stdout.0"), "utf8")).toBe("written by the task");
  expect(await readFile(path.join(logs, "honest.stdout.0"), "utf8")).toBe("");
});

test("an allocation's directories are made anew, but not where links lead that its tasks have left", async () => {
  await chmod(machine, 0o700);
  const options = { allocationsDirectory: allocations, driversDirectory: path.join(allocations, "d") };
  const build = (allocationId: string): Promise<void> =>
    new AllocationDirectory({ ...options, allocationId }).build(
      shellTask("", { Name: "t", DispatchPayload: { File: "in/file" } }),
      Buffer.from("sent").toString("base64"),
      true,
    );
  await build("a");
  await build("a");
  expect(await readFile(path.join(allocations, "a/t/local/in/file"), "utf8")).toBe("sent");
  await rm(path.join(allocations, "a/t/local/in"), { recursive: true });
  await symlink(machine, path.join(allocations, "a/t/local/in"));
  await expect(build("a")).rejects.toMatchObject({ code: "escapesDirectory" });
  await rm(path.join(allocations, "a/alloc/data"), { recursive: true });
  await symlink(machine, path.join(allocations, "a/alloc/data"));
  await expect(build("a")).rejects.toMatchObject({ code: "replacedByTask" });
  await expectUntouched();
  expect((await stat(machine)).mode & 0o777).toBe(0o700);
});

test("files for a task are written where links lead inside of its allocation, and nowhere else", async () => {
  const root = path.join(allocations, "a");
  await symlink("logs", path.join(root, "alloc/inside"));
  await symlink(machine, path.join(root, "alloc/outside"));
  await symlink(path.join(machine, "none"), path.join(root, "alloc/nowhere"));
  const write = (place: string): Promise<void> =>
    writeTaskFile({ root, path: path.join(root, "alloc", place), content: "for the task", mode: 0o640 });
  await write("inside/below/file");
  expect(await readFile(path.join(logs, "below/file"), "utf8")).toBe("for the task");
  expect((await stat(path.join(logs, "below/file"))).mode & 0o777).toBe(0o640);
  for (const place of ["outside/file", "outside/below/file", "nowhere/file"])
    await expect(write(place)).rejects.toMatchObject({ code: "escapesDirectory" });
  // A link in the file's own place is replaced.
  await symlink(path.join(machine, "file"), path.join(root, "alloc/file"));
  await write("file");
  expect(await readFile(path.join(root, "alloc/file"), "utf8")).toBe("for the task");
  await expectUntouched();
  expect(() => resolveInside(root, "alloc/outside/file")).toThrow("escapes");
  expect(() => resolveInside(root, "alloc/nowhere")).toThrow("escapes");
  expect(resolveInside(root, "alloc/inside/none")).toBe(path.join(root, "alloc/inside/none"));
});
