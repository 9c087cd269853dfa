import { expect, test } from "@jest/globals";

import { KeyedMutex, Mutex } from "../src/mutex.js";

const nextIteration = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

test("operations run one at a time in order, also after one has failed", async () => {
  const mutex = new Mutex();
  const steps: string[] = [];
  const failed = mutex.run(async () => {
    await nextIteration();
    steps.push("first");
    throw new Error("broken");
  });
  const second = mutex.run(() => steps.push("second"));
  await expect(failed).rejects.toThrow("broken");
  await mutex.idle();
  expect([steps, await second]).toEqual([["first", "second"], 2]);
});

test("an operation waits only for those with the same key", async () => {
  const mutex = new KeyedMutex();
  const steps: string[] = [];
  const slow = (name: string) => () => nextIteration().then(() => steps.push(name));
  const first = mutex.run("a", slow("a1"));
  const others = [mutex.run("a", slow("a2")), mutex.run("b", () => steps.push("b"))];
  await first;
  others.push(mutex.run("a", () => steps.push("a3")));
  await mutex.idle();
  expect(steps).toEqual(["b", "a1", "a2", "a3"]);
  await Promise.all(others);
});
