import { readFileSync } from "node:fs";

import { expect, test } from "@jest/globals";

import { COMMAND_IDS } from "../../src/commands/ids.js";

/** Numbers that no command has ever had: areas began at a round number. */
const NEVER_USED = [
  [36, 59],
  [77, 79],
  [87, 99],
  [103, 109],
  [130, 139],
  [148, 149],
  [154, 179],
  [182, 189],
  [191, 199],
] as const;

test("the id of a command that is gone stays taken: its row says so", () => {
  const known = new Set(Object.keys(COMMAND_IDS).map(Number));
  const missing = Array.from({ length: Math.max(...known) }, (_, n) => n + 1).filter(
    (id) => !known.has(id) && !NEVER_USED.some(([first, last]) => id >= first && id <= last),
  );
  expect(missing).toEqual([]);
});

// Tests run without the compiler, which refuses this too. At run time the later row would silently win.
test("no two commands have one ID", () => {
  const source = readFileSync(new URL("../../src/commands/ids.ts", import.meta.url), "utf8");
  const ids = source.match(/(?<=^ +)\d+(?=:)/gm)?.map(Number) ?? [];
  const faults = ids
    .filter((id, position) => ids.indexOf(id) !== position)
    .map((id) => `The ID ${id} is taken. Give the new command ${Math.max(...ids) + 1} in commands/ids.ts.`);
  expect(ids).toContain(1);
  expect(faults).toEqual([]);
});
