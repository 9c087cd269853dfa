import { mkdir, readdir, readFile, symlink, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, describe, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { until } from "../../../test/support/until.js";
import type { TaskConfig } from "../src/contract/driver.js";
import { LogWriter } from "../src/contract/log-writer.js";
import { RawExecDriver } from "../src/process/raw-exec.js";
import { quietLogger, removeTemporaryDirectories, taskConfig, temporaryDirectory } from "./fixtures.js";

const driver = new RawExecDriver({ enabled: true, clock: systemClock, logger: quietLogger });
const MAX_BYTES = 100_000;

afterEach(removeTemporaryDirectories);

async function prepare(script: string, maxFiles = 1_000): Promise<TaskConfig> {
  const directory = await temporaryDirectory();
  await mkdir(path.join(directory, "logs"));
  const logs = {
    stdoutPath: path.join(directory, "logs/t.stdout.0"),
    stderrPath: path.join(directory, "logs/t.stderr.0"),
    rotation: { maxFiles, maxBytes: MAX_BYTES },
  };
  return taskConfig(directory, { config: { command: "sh", args: ["-c", script] }, taskDirectory: directory, logs });
}

async function run(task: TaskConfig): Promise<void> {
  const handle = await driver.start(task);
  expect(await handle.wait()).toMatchObject({ exitCode: 0 });
  await handle.dispose?.();
}

/** The contents of one stream's files, oldest first. */
async function files(task: TaskConfig, stream = "stdout"): Promise<string[]> {
  const directory = path.join(task.taskDirectory, "logs");
  const names = (await readdir(directory)).filter((name) => name.startsWith(`t.${stream}.`));
  names.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  return await Promise.all(names.map((name) => readFile(path.join(directory, name), "latin1")));
}

const numbers = (count: number): string => Array.from({ length: count }, (_, i) => `${i + 1}\n`).join("");

function expectWholeLines(contents: string[], expected: string): void {
  // A failed comparison of the texts would print all of them.
  expect(contents.join("") === expected).toBe(true);
  expect(contents.length).toBeGreaterThan(expected.length / MAX_BYTES);
  expect(contents.filter((text) => text.length > MAX_BYTES || !/(^|\n)$/.test(text.slice(-1)))).toEqual([]);
}

describe("a supervised task's output", () => {
  test("can be opened again as /dev/stdout and /dev/stderr", async () => {
    const task = await prepare("echo 1 >&2; echo 2 >/dev/stderr; echo 3 >&2; echo a; echo b >/dev/stdout; printf c");
    await run(task);
    expect([await files(task), await files(task, "stderr")]).toEqual([["a\nb\nc"], ["1\n2\n3\n"]]);
  });

  test("is in the file at once, also without a newline", async () => {
    const task = await prepare("printf ready; exec sleep 1000");
    const handle = await driver.start(task);
    await until(async () => (await files(task))[0] === "ready", "the output");
    await handle.kill("SIGKILL", 1_000);
    await handle.dispose?.();
    expect(await files(task, "stderr")).toEqual([""]);
  });

  test.each([
    ["in large blocks", "seq 60000", 60_000],
    ["line by line", "i=0; while [ $i -lt 25000 ]; do i=$((i + 1)); echo $i; done", 25_000],
  ])("is rotated between lines, and none is lost: written %s", async (_name, script, count) => {
    const task = await prepare(script);
    await run(task);
    expectWholeLines(await files(task), numbers(count));
  });

  test("is rotated while no agent watches the task", async () => {
    const task = await prepare("until [ -e go ]; do sleep 0.02; done; seq 60000 >&2; : >done");
    await (await driver.start(task)).detach();
    await writeFile(path.join(task.taskDirectory, "go"), "");
    await until(async () => (await readdir(task.taskDirectory)).includes("done"), "the last line");
    const handle = await driver.recover(undefined, task);
    expect(await handle?.wait()).toMatchObject({ exitCode: 0 });
    await handle?.dispose?.();
    expect(handle?.needsLogRotation).toBe(false);
    expectWholeLines(await files(task, "stderr"), numbers(60_000));
  });

  test("keeps every byte, in lines of any length", async () => {
    const task = await prepare("cat data");
    const bytes = Buffer.from(Array.from({ length: 150_000 }, (_, i) => (i * 7) % 256));
    const data = Buffer.concat([bytes, Buffer.alloc(250_000), bytes]);
    await writeFile(path.join(task.taskDirectory, "data"), data);
    await run(task);
    const contents = await files(task);
    expect(contents.join("") === data.toString("latin1")).toBe(true);
    expect(Math.max(...contents.map((text) => text.length))).toBe(MAX_BYTES);
  });

  test("keeps only the newest files, and continues a file that an earlier run has filled", async () => {
    const task = await prepare("seq 60000", 2);
    await writeFile(task.logs?.stdoutPath ?? "", "x".repeat(MAX_BYTES + 1));
    await run(task);
    const contents = await files(task);
    expect(contents).toHaveLength(2);
    expect(numbers(60_000).endsWith(contents.join(""))).toBe(true);
    expect(contents.join("").length).toBeGreaterThan(MAX_BYTES / 2);
  });

  test("replaces a symlink that has the next file's name", async () => {
    const task = await prepare("seq 30000");
    const other = path.join(task.taskDirectory, "other");
    await writeFile(other, "untouched");
    await symlink(other, path.join(task.taskDirectory, "logs/t.stdout.1"));
    await run(task);
    expectWholeLines(await files(task), numbers(30_000));
    expect(await readFile(other, "utf8")).toBe("untouched");
  });

  test("stays in one file if the next cannot be created", async () => {
    const task = await prepare("seq 60000");
    await mkdir(path.join(task.taskDirectory, "logs/t.stdout.1"));
    await run(task);
    expect((await readFile(task.logs?.stdoutPath ?? "", "utf8")) === numbers(60_000)).toBe(true);
    expect(await readdir(path.join(task.taskDirectory, "logs"))).toHaveLength(3);
  });
});

describe("output that passes through the agent", () => {
  async function write(task: TaskConfig, chunks: string[]): Promise<void> {
    const writer = await LogWriter.open(task.logs?.stdoutPath ?? "", task.logs?.rotation);
    for (const chunk of chunks) await writer.append([{ data: Buffer.from(chunk), timeMs: 1 }]);
    await writer.close();
  }

  test("is rotated between lines", async () => {
    const task = await prepare("");
    await write(task, numbers(60_000).match(/(.*\n){1,7000}/g) ?? []);
    expectWholeLines(await files(task), numbers(60_000));
  });

  test("keeps only the newest files, and divides a line that is longer than a file", async () => {
    const task = await prepare("", 2);
    await write(task, ["first\n", "x".repeat(MAX_BYTES * 2 + 5)]);
    expect((await files(task)).map((text) => text.length)).toEqual([MAX_BYTES, 5]);
  });
});
