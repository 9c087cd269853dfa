import { expect, test } from "@jest/globals";

import { checkRoomForLog } from "../src/backup/postgres.js";

const MIB = 1024 * 1024;

test.each([
  [undefined, 208],
  [100, 148],
  [0, 48],
])("with disk_min_free_mb = %s, a base backup needs %d MiB", (minFreeMB, neededMiB) => {
  const check = (freeMiB: number) => () =>
    checkRoomForLog({ total: 20_000 * MIB, available: freeMiB * MIB }, minFreeMB);
  expect(check(neededMiB)).not.toThrow();
  expect(check(16)).toThrow(`needs ${neededMiB} MiB for its log, and the node's disk has 16 MiB free`);
});
