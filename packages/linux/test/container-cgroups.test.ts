import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { beforeEach, expect, test } from "@jest/globals";

import { ContainerCgroups } from "../src/container-cgroups.js";

const SCOPE = "system.slice/docker-c0ffee.scope";
let root: string;
let cgroups: ContainerCgroups;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "steppe-cgroups-"));
  cgroups = new ContainerCgroups(root);
});

const read = (group: string, file = "cpu.weight"): string => readFileSync(join(root, group, file), "utf8");
function write(group: string, file: string, text: string | number): void {
  mkdirSync(join(root, group), { recursive: true });
  writeFileSync(join(root, group, file), String(text));
}

/** Each task is WEIGHT:USED. Only the first of the engine's cgroups is a known container. */
test.each([
  ["busy tasks", "20:500", "4:500", 500],
  ["the same, once they have their shares", "20:833", "4:167", 500],
  ["several busy tasks", "4:100 4:100", "8:200 24:600", 25],
  ["a large container that is idle", "20:500", "4:500 400:1", 499],
  ["a task that uses half of its share", "10:200 10:100", "10:700", 150],
  ["a service of the machine beside the container", "20:500", "4:100 100:400", 100],
  ["no container that works", "20:1000", "4:0", 100],
  ["a task that would outweigh the agent", "400:500", "1:500", 900],
  ["a container that would leave nothing", "1:500", "400:500", 11],
])("the parent of the other tasks gets its weight beside the containers: %s", async (_, tasks, containers, weight) => {
  const parse = (list: string, prefix: string) => list.split(" ").map((one, at) => [prefix + at, ...one.split(":")]);
  const groups = [...parse(tasks, "steppe/t"), ...parse(containers, "docker/c0ffee")];
  for (const [group, own] of groups) {
    write(group, "cpu.stat", "usage_usec 7000\n");
    await cgroups.add(`0::/${group}\n`, "c0ffee0", { cpuShares: 2, hasSwap: true });
    write(group, "cpu.weight", own);
  }
  await cgroups.balance();
  for (const [group, , used] of groups) write(group, "cpu.stat", `usage_usec ${7000 + Number(used)}\n`);
  await cgroups.balance();
  expect(Number(read("steppe"))).toBe(weight);
  rmSync(join(root, "docker"), { recursive: true });
  await cgroups.balance();
  expect(read("steppe")).toBe("100");
});

test("a container has a proportional weight and no swap, also after a reload of systemd", async () => {
  write(SCOPE, "cpu.stat", "usage_usec 0\n");
  await cgroups.add(`0::/${SCOPE}/container\n`, "c0ffee", { cpuShares: 1024, hasSwap: false });
  expect(read(SCOPE)).toBe("39");
  write(SCOPE, "cpu.weight", 100);
  write(SCOPE, "memory.swap.max", "max");
  await cgroups.restore();
  expect([read(SCOPE), read(SCOPE, "memory.swap.max")]).toEqual(["39", "0"]);
});

test.each([
  [`4:cpu:/${SCOPE}\n0::/${SCOPE}\n`, "c0ffee"],
  [`0::/${SCOPE}\n`, "another"],
])("a cgroup of version 1 or of another container stays as it is: %j", async (memberships, id) => {
  write(SCOPE, "cpu.stat", "usage_usec 0\n");
  await cgroups.add(memberships, id, { cpuShares: 1024, hasSwap: false });
  expect(readdirSync(join(root, SCOPE))).toEqual(["cpu.stat"]);
});
