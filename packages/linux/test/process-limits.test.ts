import { mkdir, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { expect, test } from "@jest/globals";
import fc from "fast-check";

import { containerParent, limitContainers } from "../src/process-limits.js";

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

test("a container's parent is always below the root", () => {
  const names = fc.array(fc.constantFrom("..", "", "a", "c0ffee", "docker-c0ffee.scope"));
  fc.assert(
    fc.property(names, (parts) => containerParent(`0::/${parts.join("/")}`, "c0ffee", "/r")?.startsWith("/r/") ?? true),
  );
});

test.each([
  ["max\n", "700"],
  ["950\n", "950\n"],
])("the containers' limit %j becomes %j", async (before, after) => {
  const root = await mkdtemp(path.join(os.tmpdir(), "steppe-pids-"));
  await mkdir(path.join(root, "docker"));
  await writeFile(path.join(root, "pids.max"), "1000\n");
  await writeFile(path.join(root, "docker/pids.max"), before);
  await limitContainers(path.join(root, "docker"), root);
  expect(await readFile(path.join(root, "docker/pids.max"), "utf8")).toBe(after);
  await rm(root, { recursive: true });
});
