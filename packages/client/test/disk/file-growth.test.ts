import { expect, test } from "@jest/globals";

import { FileGrowth } from "../../src/disk/file-growth.js";

const file = (bytes: number, createdMs = 0) => new Map([[1, { bytes, createdMs }]]);
const NONE = new Map();

test.each([
  ["a file that grows", [file(100), file(130), file(150)], 50],
  ["a file that is overwritten", [file(100), file(100)], 0],
  ["an old file that is opened", [NONE, file(100)], 0],
  ["a new file", [NONE, file(100, 1500)], 100],
  ["a file that is opened for each write", [file(100), NONE, file(150)], 50],
  ["a file that is truncated", [file(100), file(0), file(20)], 20],
])("the growth of %s", (_, samples, expected) => {
  const growth = new FileGrowth();
  expect(samples.map((files, at) => growth.add(files, 1000 * (at + 1))).at(-1)).toBe(expected);
});
