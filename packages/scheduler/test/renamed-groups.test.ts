// A release that renames a group does what the same release does without the rename.
import { describe, expect, test } from "@jest/globals";
import { seededRandom } from "@steppe/shared";
import { renamedGroups } from "@steppe/state";
import { deploymentActive, nameIndex } from "@steppe/structs";

import { SEED } from "../../../test/support/search.js";
import { makeJob } from "./fixtures.js";
import { Cluster } from "./released-job.js";

const EphemeralDisk = { Sticky: true, SizeMB: 10 };

describe.each(["service", "system"])("a renamed group of a %s job", (type) => {
  const named = (Name: string) => ({
    type,
    count: type === "system" ? 1 : 3,
    group: { Name, EphemeralDisk, Update: { MaxParallel: 1 } },
  });

  function failedRename() {
    const cluster = new Cluster(named("g"), 3);
    cluster.release("b", named("h"));
    const broken = cluster.live().at(-1);
    cluster.report(broken, "running", false);
    cluster.setDeployment("failed");
    return { cluster, broken };
  }

  test("is replaced max_parallel at a time, each copy with its disk", () => {
    const cluster = new Cluster(named("g"), 3);
    const successors = cluster
      .live()
      .map(({ ID, NodeID }) => expect.objectContaining({ PreviousAllocation: ID, NodeID }));
    cluster.release("b", named("h"));
    for (const releases of ["aab", "abb", "bbb"]) {
      cluster.evaluateJob();
      expect(cluster.releases()).toBe(releases);
      cluster.becomeHealthy();
    }
    expect(cluster.live()).toEqual(expect.arrayContaining(successors));
    expect(cluster.deployment().Status).toBe("successful");
  });

  test("loses one copy to a broken release, whose disk a revert takes back", () => {
    const { cluster, broken } = failedRename();
    expect(cluster.releases()).toBe("aab");
    cluster.release("a");
    expect(cluster.releases()).toBe("aaa");
    expect(cluster.live().map((one) => one.PreviousAllocation)).toContain(broken.ID);
  });

  test("starts under its old name after a failure and a stop", () => {
    const { cluster } = failedRename();
    expect(cluster.stopAndStart().TaskGroups).toMatchObject([{ Name: "g" }]);
    expect(cluster.releases()).toBe("aaa");
  });

  test("is not a group that an earlier release has removed", () => {
    const cluster = new Cluster(named("g"), 3);
    cluster.release("a", { ...named("g"), idleGroup: "i" });
    cluster.release("a", { ...named("i"), count: 0 });
    cluster.release("b", named("h"));
    expect(cluster.live().map((one) => one.PreviousAllocation)).toEqual([undefined, undefined, undefined]);
  });
});

test.each([
  ["a:x", "b:y", { a: "b" }],
  ["a:x b:y", "d:y c:x", { a: "c", b: "d" }],
  ["a:x:1 b:x:2", "d:x:2 c:x:1", { a: "c", b: "d" }],
  ["a:x b:x", "c:x d:x", { a: "c", b: "d" }],
  ["a:x b:y:1", "c:y:2", { b: "c" }],
  ["a:x b:y", "c:z", {}],
  ["a:x", "b:x c:x", {}],
  ["a:x b:x", "b:x", {}],
])("of the groups %s and then %s, as group:task:command, the renamed ones are %j", (before, after, renamed) => {
  const groupOf = ([Name, task, command]: string[]) => ({ Name, Tasks: [{ Name: task, Config: { command } }] });
  const jobOf = (text: string) =>
    makeJob({ job: { TaskGroups: text.split(" ").map((one) => groupOf(one.split(":"))) } });
  expect(Object.fromEntries(renamedGroups(jobOf(before), jobOf(after)))).toEqual(renamed);
});

/** Makes random moves on a job whose releases take their group's name from `names`. Returns what ran after each. */
function history(seed: number, names: string): string[] {
  const random = seededRandom(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random.next() * items.length)];
  const type = pick(["service", "service", "system"]);
  const features = {
    ...pick([{}, { EphemeralDisk }]),
    ...pick([{}, { Constraints: [{ Operand: "distinct_hosts" }] }]),
  };
  const optionsOf = (release: number) => ({
    type,
    count: type === "system" ? 1 : pick([1, 2, 3, 3]),
    group: {
      ...features,
      Name: names[release % names.length],
      Update: { MaxParallel: pick([1, 2]), Canary: pick([0, 1]) },
    },
  });
  const cluster = new Cluster(optionsOf(0), 4);
  const live = () => cluster.live().sort((a, b) => a.ID.localeCompare(b.ID));
  const setDeployment = (status: string) => deploymentActive(cluster.deployment()) && cluster.setDeployment(status);
  const moves = {
    release: (release = pick([0, 1, 2, 3])) => cluster.release("abcd"[release], optionsOf(release)),
    health: () => cluster.becomeHealthy(),
    crash: (alloc = pick(live())) => alloc && cluster.report(alloc, "failed", false),
    fail: () => setDeployment("failed"),
    pause: () => setDeployment(pick(["paused", "running"])),
    promote: () => cluster.promote(),
    down: () => cluster.setNodes("down", [pick(cluster.nodeIDs)]),
    up: () => cluster.setNodes("ready"),
    restart: () => cluster.stopAndStart(),
  };
  return Array.from({ length: 14 }, () => {
    const move = pick(["release", "release", "health", ...Object.keys(moves)]);
    try {
      moves[move]();
    } catch (error) {
      if (move !== "promote") throw error;
    }
    cluster.nowMs += 60_000;
    cluster.evaluateJob();
    for (const alloc of live()) expect(alloc.Name).toBe(`web.${alloc.TaskGroup}[${nameIndex(alloc)}]`);
    const copies = live().map(
      (one) =>
        `[${nameIndex(one)}] v${one.Job.Version} n${cluster.nodeIDs.indexOf(one.NodeID)} ${one.PreviousAllocation?.slice(0, 4)}`,
    );
    return `${seed} ${type} ${move}: ${cluster.releases()} ${cluster.deployment().Status} ${copies.join()}`;
  });
}

test("random releases and faults have the same outcome with and without renames", () => {
  for (let seed = SEED; seed < SEED + 20; seed++) expect(history(seed, "ghi")).toEqual(history(seed, "g"));
});
