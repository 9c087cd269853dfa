// The limits are the defaults for a disk of 40 GB. The test is the engine.
import { expect, test } from "@jest/globals";

import { ManualClock } from "../../../shared/test/manual-clock.js";
import { ImageSpace } from "../../src/container/image-space.js";

const MIB = 1024 * 1024;

function diskWith(freeMB: number) {
  const clock = new ManualClock();
  /** Each running transfer, with the function that finishes it. */
  const running = new Map<string, () => void>();
  const removals: string[][] = [];
  const space = new ImageSpace({
    directory: () => Promise.resolve("/var/lib/docker"),
    thresholds: () => ({ minFree: 2048 * MIB, critical: 32 * MIB }),
    measure: () => Promise.resolve({ total: 40_960 * MIB, available: freeMB * MIB }),
    removeUnused: () => Promise.resolve(false),
    removeAborted: () => Promise.resolve(void removals.push([...running.keys()])),
    clock,
  });
  const fetch = (image: string) => (signal: AbortSignal) =>
    new Promise((resolve, reject) => {
      running.set(image, () => resolve("done"));
      signal.addEventListener("abort", () => reject(new Error("aborted")));
    }).finally(() => running.delete(image));
  return {
    removals,
    pull: (image: string) => space.guard({ image, isPull: true }, fetch(image)).catch(String),
    load: (image: string, mb: number) => space.guard({ image, neededBytes: mb * MIB }, fetch(image)),
    finish: (image: string) => running.get(image)!(),
    async runningAt(mb: number, afterMs = 300): Promise<string[]> {
      freeMB = mb;
      await clock.pass(0);
      await clock.pass(afterMs);
      return [...running.keys()];
    },
  };
}

test("a pull is aborted while there is room for what the engine still unpacks", async () => {
  const disk = diskWith(600);
  const pull = disk.pull("a");
  expect(await disk.runningAt(600)).toEqual(["a"]);
  expect(await disk.runningAt(260)).toEqual(["a"]);
  expect(await disk.runningAt(250, 10)).toEqual([]);
  expect(await pull).toContain("stopped because it does not fit on the disk");
});

test("without that room no pull begins, but a small load does", async () => {
  const disk = diskWith(150);
  const pull = disk.pull("a");
  expect(await disk.runningAt(150)).toEqual([]);
  expect(await pull).toContain("has 150 MB free, and 288 MB must stay free");
  void disk.load("b", 10);
  expect(await disk.runningAt(150)).toEqual(["b"]);
});

test("simultaneous pulls take turns when the room is short, and none fails for that", async () => {
  const disk = diskWith(600);
  const pulls = ["a", "b", "c"].map(disk.pull);
  expect(await disk.runningAt(600)).toEqual(["a", "b"]);
  for (const image of ["a", "b", "c"]) {
    expect(await disk.runningAt(500, 6000)).toEqual([image]);
    disk.finish(image);
  }
  expect(await Promise.all(pulls)).toEqual(["done", "done", "done"]);
  // What the aborted pull has left was removed once, while nothing ran.
  expect(disk.removals).toEqual([[]]);
});

test("a pull leaves a load the room that it needs", async () => {
  const disk = diskWith(900);
  void disk.pull("a");
  expect(await disk.runningAt(900)).toEqual(["a"]);
  void disk.load("b", 700);
  expect(await disk.runningAt(900, 6000)).toEqual(["b"]);
  disk.finish("b");
  expect(await disk.runningAt(550)).toEqual(["a"]);
});

test("a load waits for an earlier one if the room does not cover both", async () => {
  const disk = diskWith(900);
  const loads = [disk.load("a", 500), disk.load("b", 100), disk.load("c", 500)];
  expect(await disk.runningAt(900)).toEqual(["a", "b"]);
  disk.finish("a");
  disk.finish("b");
  expect(await disk.runningAt(600)).toEqual(["c"]);
  disk.finish("c");
  expect(await Promise.all(loads)).toEqual(["done", "done", "done"]);
});
