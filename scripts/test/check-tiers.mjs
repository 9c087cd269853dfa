#!/usr/bin/env node
// A step of `npm run check`: every test file is in a tier.
import { listTestFiles, tierOf } from "./tiers.mjs";

const misplaced = listTestFiles().filter((file) => tierOf(file) === undefined);
for (const file of misplaced) console.error(`${file} is in no tier: move it to test/TIER/AREA`);
process.exit(misplaced.length === 0 ? 0 : 1);
