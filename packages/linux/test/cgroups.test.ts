import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { cgroupName, findCgroupTree, findTrackingCgroup } from "../src/cgroups.js";

/** A directory of plain files stands in for a version 2 hierarchy. */
let root: string;
const at = (...names: string[]): string => path.join(root, ...names);

beforeEach(async () => {
  root = await mkdtemp(path.join(os.tmpdir(), "steppe-cgroups-"));
  await writeFile(at("cgroup.controllers"), "cpu memory pids\n");
  await writeFile(at("cgroup.procs"), "0\n41\n");
});
afterEach(() => rm(root, { recursive: true }));

test("the processes of a container's root cgroup move to a child, and those of a machine's stay", async () => {
  expect(typeof (await findCgroupTree(systemClock, root))).toBe("object");
  expect(await readdir(root)).not.toContain("init");
  await writeFile(at("cgroup.type"), "domain\n");
  expect(typeof (await findCgroupTree(systemClock, root))).toBe("object");
  expect(await readFile(at("init", "cgroup.procs"), "utf8")).toBe("41");
  expect(await readFile(at("cgroup.subtree_control"), "utf8")).toBe("+cpu +memory");
});

test("a hierarchy whose controllers cannot be enabled is not offered", async () => {
  await mkdir(at("cgroup.subtree_control"));
  expect(await findCgroupTree(systemClock, root)).toMatch(/^the cgroup controllers cpu and memory cannot be enabled/);
});

test("a tracking cgroup has the task's weight, and no limit", async () => {
  const group = await findTrackingCgroup("a.t", root);
  await group?.create({ cpuShares: 1_024, cpuFraction: 1, cores: [], memoryMB: 64, memoryMaxMB: 0 });
  expect(group?.joinFiles).toEqual([at("steppe", "a.t", "cgroup.procs")]);
  expect(await readdir(at("steppe", "a.t"))).toEqual(["cpu.weight"]);
  expect(await findTrackingCgroup("a.t", at("absent"))).toBeUndefined();
});

test("different tasks get different cgroups", () => {
  const names = ["a b", "a_b", "前端", "后端", "x".repeat(300), "x".repeat(301)].map((task) => cgroupName("id", task));
  expect(new Set(names).size).toBe(names.length);
  expect(names.filter((name) => !/^[\w.-]{1,200}$/.test(name))).toEqual([]);
  expect(names[1]).toBe("id.a_b");
});
