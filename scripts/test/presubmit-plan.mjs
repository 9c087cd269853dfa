// Chooses the slower tests of `npm run presubmit`.
import { listAffectedTests } from "./changes.mjs";
import { estimateMinutes } from "./costs.mjs";
import { inTiers, tagsOf } from "./tiers.mjs";

/** The time for the slower tests. With the check and `npm test`, that makes about 15 minutes. */
const MINUTES = 6;

/**
 * The guards and the changed tests always run. Other tests that concern the change are added while there is time,
 * those of CI's tiers before those of the release tier.
 */
export function planPresubmit(changedFiles, testFiles, costs) {
  const selected = inTiers(testFiles, "cluster", "system", "release").filter(
    (file) => changedFiles.includes(file) || tagsOf(file).includes("guard"),
  );
  const affected = [inTiers(testFiles, "cluster", "system"), inTiers(testFiles, "release")].flatMap((files) =>
    listAffectedTests(changedFiles, files),
  );
  const leftOut = [];
  for (const file of affected.filter((file) => !selected.includes(file)))
    (estimateMinutes([...selected, file], costs) <= MINUTES ? selected : leftOut).push(file);
  return { selected, leftOut };
}
