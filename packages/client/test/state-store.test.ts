import { appendFile, readdir, readFile, readlink, rm, symlink } from "node:fs/promises";
import * as path from "node:path";

import { afterEach, expect, test } from "@jest/globals";

import { StateStore } from "../src/state/state-store.js";
import { NEW_TASK_STATE } from "../src/runners/allocation-tasks.js";
import { allocation, mockTask, quietLogger, removeTemporaryDirectories, temporaryDirectory } from "./fixtures.js";

afterEach(removeTemporaryDirectories);

test("what was put is read back; jobs are written once and shared", async () => {
  const directory = await temporaryDirectory();
  const store = await StateStore.open(directory, quietLogger);
  const first = allocation([mockTask({ run_for: "1h" })]);
  const second = { ...first, ID: "second" };
  const gone = { ...first, ID: "gone" };
  for (const row of [first, second, gone]) store.putAllocation(row);
  const progress = {
    tasks: { t: { state: NEW_TASK_STATE, handle: { pid: 7 }, ended: false } },
    deploymentStatus: { Healthy: true, Timestamp: "now", Canary: false, ModifyIndex: 0 },
  };
  store.putProgress(first.ID, progress);
  await Promise.all([store.flush(), store.flush()]);
  store.remove("gone");
  await store.flush();
  const file = path.join(directory, "allocations.jsonl");
  expect((await readFile(file, "utf8")).match(/"kind":"job"/g)).toHaveLength(1);
  // The agent dies within a write.
  await appendFile(file, '{"kind":"remove","id":"sec');
  const again = await StateStore.open(directory, quietLogger);
  const entries = again.entries();
  expect(entries).toEqual([
    { allocation: first, ...progress },
    { allocation: second, tasks: {}, deploymentStatus: null },
  ]);
  expect(entries[0]?.allocation.Job).toBe(entries[1]?.allocation.Job);
  again.putAllocation({ ...second, DesiredStatus: "stop" });
  await again.close();
  const third = await StateStore.open(directory, quietLogger);
  expect(third.entries()[1]?.allocation.DesiredStatus).toBe("stop");
  await third.close();
  await store.close();
});

test("what a full disk did not take is written once there is room, and no file stays open", async () => {
  const directory = await temporaryDirectory();
  const store = await StateStore.open(directory, quietLogger);
  const row = allocation([mockTask({ run_for: "1h" })]);
  // Large enough, and mostly out of date: the journal is to be written anew.
  for (let turn = 0; turn < 2; turn++) {
    store.putAllocation({ ...row, Name: "x".repeat(3 * 1024 * 1024) });
    await store.flush();
  }
  const next = path.join(directory, "allocations.jsonl.tmp");
  await symlink("/dev/full", next);
  store.putAllocation({ ...row, ID: "late" });
  await expect(store.flush()).rejects.toThrow("ENOSPC");
  const open = await Promise.all(
    (await readdir("/proc/self/fd")).map((file) => readlink(`/proc/self/fd/${file}`).catch(() => "")),
  );
  expect(open).not.toContain("/dev/full");
  await rm(next, { force: true });
  await store.close();
  const again = await StateStore.open(directory, quietLogger);
  expect(again.entries().map(({ allocation: { ID } }) => ID)).toEqual([row.ID, "late"]);
  await again.close();
});
