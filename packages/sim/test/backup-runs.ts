import { expect, test } from "@jest/globals";

import { SEED } from "../../../test/support/search.js";
import { BACKUP_SCRIPTS, simulateBackup } from "../src/index.js";

/** Declares a test for every `stride`th row of the table. */
export function testBackups(stride: number): void {
  const rows = BACKUP_SCRIPTS.map((script, at) => ({ ...script, seed: SEED + at })).filter(
    (_, at) => at % stride === 0,
  );
  test.each(rows)("$operation, with the fault $fault at $step", async ({ seed, ...script }) => {
    const { violation, story } = await simulateBackup(script, seed);
    expect(violation && [...story, violation.message].join("\n")).toBeUndefined();
  });
}
