// The file has a mount namespace of its own, so its mounts below /usr end with it.
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import * as path from "node:path";

import { afterEach, expect } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { unlessMissing } from "../../../test/support/prerequisite.js";
import type { TaskConfig } from "../src/contract/driver.js";
import { ExecDriver } from "../src/process/exec-driver.js";
import { preparedTask, quietLogger, random, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

/** Debian has this directory, and nothing needs it. */
const POINT = "/usr/local/src";
const driverWith = (chrootEnv?: Record<string, string>) =>
  new ExecDriver({
    enabled: true,
    rules: { chrootEnv, deniedUsers: ["root"], capabilities: undefined },
    clock: systemClock,
    logger: quietLogger,
  });
const offered = await driverWith().fingerprint();
const { test } = unlessMissing(offered.detected ? undefined : offered.description);
const mounted: string[] = [];

afterEach(async () => {
  for (const point of mounted.splice(0).reverse()) execFileSync("umount", [point]);
  await removeTemporaryDirectories();
});

/** Mounts a file system that everybody may write to, with this text in its file `name`. */
function mount(point: string, text: string): void {
  mkdirSync(point, { recursive: true });
  execFileSync("mount", ["-t", "tmpfs", "-o", "mode=1777", "tmpfs", point]);
  mounted.push(point);
  writeFileSync(`${point}/name`, `${text}\n`);
}

const prepare = (script: string, overrides: Partial<TaskConfig> = {}): Promise<TaskConfig> =>
  preparedTask({ allocationId: random.uuid(), config: { command: "sh", args: ["-c", script] }, ...overrides });

async function outputOf(task: TaskConfig, driver = driverWith()): Promise<string> {
  const handle = await driver.start(task);
  await handle.wait();
  await handle.dispose?.();
  return ["out", "err"].map((name) => readFileSync(path.join(path.dirname(task.taskDirectory), name), "utf8")).join("");
}

test("a task sees the mounts below /usr, read-only, and not those that another one covers", async () => {
  mount(POINT, "covered");
  mount(`${POINT}/gone`, "covered");
  mount(POINT, "outer");
  mount(`${POINT}/a b`, "inner");
  writeFileSync(`${POINT}/file`, "");
  execFileSync("mount", ["--bind", `${POINT}/name`, `${POINT}/file`]);
  mounted.push(`${POINT}/file`);
  const task = await prepare(`cd ${POINT}; cat name 'a b/name' file; touch new 'a b/new' 2>&1 | grep -c Read-only`);
  expect(await outputOf(task)).toBe("outer\ninner\nouter\n2\n");
});

test("a volume can be mounted at a path that such a mount lacks", async () => {
  const hostPath = path.join(await temporaryDirectory(), "volume");
  mount(POINT, "host");
  mount(hostPath, "volume");
  const mounts = [{ hostPath, taskPath: `${POINT}/new`, readOnly: true }];
  expect(await outputOf(await prepare(`cat ${POINT}/name ${POINT}/new/name`, { mounts }))).toBe("host\nvolume\n");
});

test("a directory that holds the tasks' own shows no mounts, which would be the secrets of others", async () => {
  const task = await prepare("ls /node/secrets");
  const parent = path.dirname(task.taskDirectory);
  mount(`${parent}/secrets`, "secret");
  execFileSync("chmod", ["755", parent]);
  const system = Object.fromEntries(["/bin", "/lib", "/lib64", "/usr"].map((name) => [name, name]));
  expect(await outputOf(task, driverWith({ ...system, [parent]: "/node" }))).toBe("");
});
