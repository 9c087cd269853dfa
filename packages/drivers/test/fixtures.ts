import { mkdir, mkdtemp, rm } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { type Logger, type Random, seededRandom } from "@steppe/shared";

import { unmountSecretsIn } from "../../../test/support/leaks.mjs";
import type { TaskConfig } from "../src/contract/driver.js";

export const quietLogger: Logger = {
  error: (message, fields) => console.error(message, fields),
  warn: () => undefined,
  info: () => undefined,
  debug: () => undefined,
  isLevelEnabled: () => false,
};

export const random: Random = seededRandom(7);

const directories: string[] = [];

export async function temporaryDirectory(): Promise<string> {
  const directory = await mkdtemp(path.join(os.tmpdir(), "steppe-client-"));
  directories.push(directory);
  return directory;
}

export async function removeTemporaryDirectories(): Promise<void> {
  for (const directory of directories.splice(0)) {
    unmountSecretsIn(directory);
    await rm(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** What a driver is told of a task in this directory. */
export function taskConfig(directory: string, overrides: Partial<TaskConfig> = {}): TaskConfig {
  const taskDirectory = path.join(directory, "t");
  return {
    allocationId: "a",
    taskName: "t",
    config: {},
    env: { PATH: "/usr/bin:/bin" },
    user: "",
    taskDirectory,
    stateDirectory: path.join(directory, "state"),
    logs: { stdoutPath: path.join(directory, "out"), stderrPath: path.join(directory, "err") },
    directories: {
      shared: path.join(directory, "alloc"),
      task: taskDirectory,
      local: path.join(taskDirectory, "local"),
      secrets: path.join(taskDirectory, "secrets"),
      tmp: path.join(taskDirectory, "tmp"),
    },
    resources: { cpuShares: 100, cpuFraction: 0.1, cores: [], memoryMB: 64, memoryMaxMB: 0 },
    ports: [],
    mounts: [],
    namespace: "default",
    jobID: "web",
    jobName: "web",
    groupName: "g",
    nodeID: "n",
    nodeName: "n1",
    killSignal: "",
    notify: () => undefined,
    abort: new AbortController().signal,
    ...overrides,
  };
}

/** The same with its directories made. */
export async function preparedTask(overrides: Partial<TaskConfig> = {}): Promise<TaskConfig> {
  const task = taskConfig(await temporaryDirectory(), overrides);
  for (const directory of Object.values(task.directories)) await mkdir(directory, { recursive: true });
  return task;
}
