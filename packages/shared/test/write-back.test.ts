import { expect, test } from "@jest/globals";

import { WriteBack } from "../src/write-back.js";

test("only a change is written, and once for all who wait for it", async () => {
  let writes = 0;
  const saving = new WriteBack(() => Promise.resolve(void writes++));
  await saving.flush();
  expect(writes).toBe(0);
  saving.markDirty();
  await Promise.all([saving.flush(), saving.flush()]);
  expect(writes).toBe(1);
});

test("a change during a write is written after it", async () => {
  const steps: string[] = [];
  let second: Promise<void> | undefined;
  const saving = new WriteBack(async () => {
    steps.push("begin");
    if (!second) {
      saving.markDirty();
      second = saving.flush();
    }
    await new Promise(setImmediate);
    steps.push("end");
  });
  saving.markDirty();
  await saving.flush();
  await second;
  expect(steps).toEqual(["begin", "end", "begin", "end"]);
});

test("a failed write is reported, and the next flush repeats it", async () => {
  let writes = 0;
  const saving = new WriteBack(() => (++writes === 1 ? Promise.reject(new Error("full")) : Promise.resolve()));
  saving.markDirty();
  await expect(saving.flush()).rejects.toThrow("full");
  await saving.flush();
  expect(writes).toBe(2);
});
