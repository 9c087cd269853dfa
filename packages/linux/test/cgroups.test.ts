import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import * as os from "node:os";
import * as path from "node:path";

import { afterEach, beforeEach, expect, test } from "@jest/globals";
import { systemClock } from "@steppe/shared";

import { cgroupName, type CgroupTree, findCgroupTree, findTrackingCgroup } from "../src/cgroups.js";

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

const LIMITS = { cpuShares: 1_024, cpuFraction: 1, cores: [], memoryMB: 64, memoryMaxMB: 0 };
const read = (...names: string[]): Promise<string> => readFile(at(...names), "utf8");

test("a tracking cgroup has the task's weight, and no limit on memory", async () => {
  const group = await findTrackingCgroup("a.t", LIMITS, root);
  await group?.create();
  expect(group?.joinFiles).toEqual([at("steppe", "a.t", "cgroup.procs")]);
  expect(await readdir(at("steppe", "a.t"))).toEqual(["cpu.weight", "pids.max"]);
  expect(await findTrackingCgroup("a.t", LIMITS, at("absent"))).toBeUndefined();
});

test("one task, and all tasks together, get a part of the processes that the machine can have", async () => {
  await writeFile(at("pids.max"), "1000\n");
  await ((await findCgroupTree(systemClock, root)) as CgroupTree).create("isolated", LIMITS);
  await (await findTrackingCgroup("plain", LIMITS, root))?.create();
  const limits = ["", "isolated", "plain"].map((name) => read("steppe", name, "pids.max"));
  expect(await Promise.all(limits)).toEqual(["350", "200", "200"]);
});

test("in version 1, a running task of an earlier release leaves the agent's cgroups", async () => {
  await rm(at("cgroup.controllers"));
  for (const hierarchy of ["freezer", "cpu", "pids"]) {
    await mkdir(at(hierarchy));
    await writeFile(at(hierarchy, "cgroup.procs"), "");
  }
  await writeFile(at("pids", "pids.max"), "1000\n");
  await mkdir(at("freezer", "steppe", "a.t"), { recursive: true });
  await writeFile(at("freezer", "steppe", "a.t", "cgroup.procs"), "41\n");
  await (await findTrackingCgroup("a.t", LIMITS, root))?.adopt();
  const files = ["cpu/cgroup.procs", "cpu/cpu.shares", "pids/cgroup.procs", "pids/pids.max"];
  const texts = files.map((file) => read(file.replace("/", "/steppe/a.t/")));
  expect(await Promise.all(texts)).toEqual(["41", "1024", "41", "200"]);
});

test("different tasks get different cgroups", () => {
  const names = ["a b", "a_b", "前端", "后端", "x".repeat(300), "x".repeat(301)].map((task) => cgroupName("id", task));
  expect(new Set(names).size).toBe(names.length);
  expect(names.filter((name) => !/^[\w.-]{1,200}$/.test(name))).toEqual([]);
  expect(names[1]).toBe("id.a_b");
});

test("the parent of the tasks protects as much memory as they do together", async () => {
  const tree = (await findCgroupTree(systemClock, root)) as CgroupTree;
  const [first] = await Promise.all(["a", "b"].map((name) => tree.create(name, { ...LIMITS, memoryMaxMB: 256 })));
  expect(await read("steppe", "memory.low")).toBe(String(128 * 2 ** 20));
  await rm(first.directory, { recursive: true });
  await first.remove();
  expect(await read("steppe", "memory.low")).toBe(String(64 * 2 ** 20));
});

test("a tracking cgroup reports kills for memory, and counts shared memory as resident", async () => {
  const group = await findTrackingCgroup("a.t", LIMITS, root);
  await group.create();
  const files = { "cgroup.procs": "41", "memory.events": "oom_kill 1", "memory.stat": "anon 10\nfile 50\nshmem 20" };
  for (const [name, text] of Object.entries(files)) await writeFile(at("steppe", "a.t", name), `${text}\n`);
  expect(await group.oomKilled()).toBe(true);
  expect((await group.usage()).memory).toMatchObject({ rssBytes: 30, cacheBytes: 30 });
});
