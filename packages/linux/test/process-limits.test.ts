import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { expect, test } from "@jest/globals";
import * as fc from "fast-check";

import { containerParent, ContainerProcessLimits, limitProcesses } from "../src/process-limits.js";

test.each([
  ["0::/system.slice/docker-c0ffee.scope\n", "/r/system.slice"],
  ["0::/machine.slice/libpod-c0ffee.scope/container\n", "/r/machine.slice"],
  ["9:cpu:/other/c0ffee\n8:pids:/docker/c0ffee\n0::/system.slice/containerd.service\n", "/r/pids/docker"],
  ["0::/system.slice/ssh.service\n", undefined],
  ["0::/../docker-c0ffee.scope\n", undefined],
  ["0::/c0ffee\n", undefined],
  ["", undefined],
])("the parent of a container in %j is %s", (memberships, expected) => {
  expect(containerParent(memberships, "c0ffee", "/r")).toBe(expected);
});

test("a container's parent is always below the root", async () => {
  const names = fc.array(fc.constantFrom("..", "", "a", "c0ffee", "docker-c0ffee.scope"));
  await fc.assert(
    fc.property(names, (parts) => containerParent(`0::/${parts.join("/")}`, "c0ffee", "/r")?.startsWith("/r/") ?? true),
  );
});

/** The limits of the process tasks and of these engines, on a machine with 1,000 processes. */
async function limitsAfter(engines: readonly string[]): Promise<number[]> {
  const root = await mkdtemp(path.join(os.tmpdir(), "steppe-pids-"));
  await writeFile(path.join(root, "pids.max"), "1000\n");
  await mkdir(path.join(root, "steppe/task"), { recursive: true });
  await limitProcesses(path.join(root, "steppe/task"), root);
  const limits = new ContainerProcessLimits(root);
  const parents = engines.map((_, at) => path.join(root, `engine-${at}`));
  for (const [at, parent] of parents.entries()) {
    await mkdir(parent);
    await writeFile(path.join(parent, "pids.max"), `${engines[at]}\n`);
    await limits.add(parent);
  }
  const files = [path.join(root, "steppe"), ...parents].map((group) => path.join(group, "pids.max"));
  const texts = await Promise.all(files.map((file) => readFile(file, "utf8")));
  await rm(root, { recursive: true });
  return texts.map(Number);
}

test.each([
  [["max"], [350]],
  [["950"], [950]],
  [
    ["max", "max"],
    [350, 105],
  ],
  [
    ["950", "max"],
    [950, 105],
  ],
  [
    ["100", "max"],
    [100, 280],
  ],
])("the engines' limits %j become %j", async (before, after) => {
  expect((await limitsAfter(before)).slice(1)).toEqual(after);
});

test.each([1, 2, 3, 4])("the process tasks and the containers of %d engines leave 15 percent", async (count) => {
  const limits = await limitsAfter(Array<string>(count).fill("max"));
  expect(limits.reduce((sum, limit) => sum + limit)).toBeLessThanOrEqual(850);
});
