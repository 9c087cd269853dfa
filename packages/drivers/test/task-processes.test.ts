import { execFile } from "node:child_process";
import { readFile, rm, writeFile } from "node:fs/promises";
import * as path from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";

import { afterEach, expect, test } from "@jest/globals";
import { findTrackingCgroup, readProcessStat } from "@steppe/linux";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import type { ExecProcess, TaskConfig, TaskHandle } from "../src/contract/driver.js";
import { closeDescriptors, prepareLaunch } from "../src/process/launch.js";
import { RawExecDriver } from "../src/process/raw-exec.js";
import { quietLogger, removeTemporaryDirectories, taskConfig, temporaryDirectory } from "./fixtures.js";

const driver = new RawExecDriver({ enabled: true, clock: systemClock, logger: quietLogger });
const handles: TaskHandle[] = [];

async function start(script: string, overrides: Partial<TaskConfig> = {}) {
  const directory = await temporaryDirectory();
  const config = { command: "sh", args: ["-c", script] };
  const task = taskConfig(directory, { config, taskDirectory: directory, ...overrides });
  const handle = await driver.start(task);
  handles.push(handle);
  return { task, handle, output: () => readFile(path.join(directory, "out"), "utf8") };
}

const hasExited = async (pid: number): Promise<boolean> => ((await readProcessStat(pid))?.state ?? "Z") === "Z";

afterEach(async () => {
  for (const handle of handles.splice(0)) {
    await handle.kill("SIGKILL", 1_000);
    await handle.dispose?.();
  }
  await removeTemporaryDirectories();
});

test("a signal goes to the program, and the last SIGKILL to its workers too", async () => {
  const script = "trap 'echo reload' HUP; trap 'echo stay' TERM; sleep 1000 & echo $!; while :; do wait; done";
  const { handle, output } = await start(script);
  const worker = Number(await until(output, "the worker"));
  await handle.signal("SIGHUP");
  await until(async () => (await output()).includes("reload"), "the reload");
  await handle.signal("SIGTERM");
  await until(async () => (await output()).includes("stay"), "the second signal");
  expect(await hasExited(worker)).toBe(false);
  await handle.kill("SIGTERM", 20);
  expect(await handle.wait()).toMatchObject({ exitCode: 137, oomKilled: false });
  await until(() => hasExited(worker), "the worker's exit");
});

test("a command of alloc exec ends with the task", async () => {
  const { handle } = await start("exec sleep 1000");
  const command = (await handle.exec?.({ command: ["sleep", "1000"], tty: false })) as ExecProcess;
  await handle.kill("SIGINT", 10_000);
  await handle.wait();
  expect(await command.exited).toBe(137);
});

test("the program and alloc exec get exactly the task's variables, whatever their names", async () => {
  const env = { "a.b": "1 '2'", UID: "7", OPTIND: "x", IFS: "a", steppe_count: "9", EMPTY: "", LD_BIND_NOW: "1" };
  const lines = Object.entries(env).map(([name, value]) => `${name}=${value}`);
  const printed = (all: string): string[] => all.split("\n").filter((line) => !/^(PWD=|SHLVL=|$)/.test(line));
  const { handle, output } = await start("", { env, config: { command: "/usr/bin/env" } });
  await handle.wait();
  expect(printed(await output()).sort()).toEqual(lines.sort());
  const command = (await handle.exec?.({ command: ["/usr/bin/env"], tty: false })) as ExecProcess;
  expect(printed(await text(command.stdout)).sort()).toEqual(lines);
  await command.exited;
});

test("a program inherits no descriptor, soft limit, umask or OOM score", async () => {
  const launch = prepareLaunch({ env: { PATH: "/usr/bin:/bin" }, oomScore: 600 });
  const agent =
    'exec 7</dev/null 42</dev/null; umask 077; ulimit -S -s 4000 -t 500 -f 900; echo 900 >/proc/self/oom_score_adj; exec "$@"';
  const program = "ls /proc/$$/fd; umask; ulimit -s; ulimit -t; ulimit -f; cat /proc/self/oom_score_adj";
  const steps = [...(await closeDescriptors(3)), "/bin/sh", "-c", launch.script, "sh", "sh", "-c", program];
  const { stdout } = await promisify(execFile)("/bin/bash", ["--norc", "-c", agent, "agent", ...steps], launch);
  expect(stdout.trim().split("\n")).toEqual(["0", "1", "2", "0022", "8192", "unlimited", "unlimited", "600"]);
});

test("the task of an earlier release, which has no pipes, is recovered and rotated by the agent", async () => {
  const { task, handle } = await start("exec sleep 1000");
  await rm(path.join(task.stateDirectory, "stdout"));
  const again = await driver.recover(undefined, task);
  await again?.detach();
  expect([handle.needsLogRotation, again?.needsLogRotation]).toEqual([false, true]);
});

test("a daemon that has left the process group does not hide the task's exit, and dies if there are cgroups", async () => {
  const script = "setsid sh -c 'echo $$; exec sleep 1000 >&- 2>&-' & until [ -e go ]; do sleep 0.02; done";
  const { task, handle, output } = await start(script);
  const daemon = Number(await until(output, "the daemon"));
  await writeFile(path.join(task.taskDirectory, "go"), "");
  expect(await handle.wait()).toMatchObject({ exitCode: 0 });
  const exited = await hasExited(daemon);
  if (!exited) process.kill(daemon, "SIGKILL");
  expect(exited).toBe((await findTrackingCgroup("any", task.resources)) !== undefined);
});
