#!/usr/bin/env node
// A step of `npm run check`: every test file has a tier and an area, and the recorded costs fit the time of CI.
import { BUDGET_MINUTES, COSTS_FILE, estimateMinutes, PART_MINUTES, readCosts } from "./costs.mjs";
import { areaOf, commandOf, inTiers, listAreas, listTestFiles, TAGS, tagsOf, tierOf, TIERS } from "./tiers.mjs";

const files = listTestFiles();
const areas = listAreas();
const costs = readCosts();

function findProblem(file) {
  const tier = tierOf(file);
  if (tier === undefined)
    return `is in no tier: name it test/TIER/AREA/NAME.test.ts, or NAME.TIER.test.ts below the test folder of a package. The tiers are ${TIERS.join(", ")}`;
  if (file.startsWith("test/") && !areas.includes(areaOf(file) ?? ""))
    return `is in no area: move it to one of ${areas.join(", ")}`;
  const unknownTag = tagsOf(file).find((tag) => !TAGS.includes(tag));
  if (unknownTag !== undefined) return `has the tag "${unknownTag}": the tags are ${TAGS.join(", ")}`;
  if (tier === "quick" || tier === "soak") return undefined;
  if (!costs.has(file)) return `has no row in ${COSTS_FILE}: run ${commandOf(tier)} -- ${file} --record`;
  if (estimateMinutes([file], costs) > PART_MINUTES) return `takes more than ${PART_MINUTES} minutes: split it`;
  return undefined;
}

const problems = files.flatMap((file) => {
  const problem = findProblem(file);
  return problem === undefined ? [] : [`${file} ${problem}`];
});
const inEveryRun = inTiers(files, "cluster", "system");
const minutes = estimateMinutes(inEveryRun, costs);
if (minutes > BUDGET_MINUTES)
  problems.push(
    `By ${COSTS_FILE}, the cluster and system tiers take ${minutes.toFixed(1)} minutes, and CI has ${BUDGET_MINUTES} for them: make a file cheaper, or move it to the release tier`,
  );
for (const problem of problems) console.error(problem);
process.exit(problems.length === 0 ? 0 : 1);
