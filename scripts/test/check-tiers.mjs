#!/usr/bin/env node
// A step of `npm run check`: every test file is in exactly one tier, and every path of a tier names a test file.
import { listTestFiles, matchesPath, tierOf, TIERS } from "./tiers.mjs";

const files = listTestFiles();
const paths = Object.values(TIERS).flatMap((tier) => tier.paths);
const problems = [
  ...files.filter((file) => tierOf(file) === undefined).map((file) => `${file} is in no tier: add it`),
  ...paths.filter((path, index) => paths.indexOf(path) !== index).map((path) => `${path} is listed twice: remove one`),
  ...paths
    .filter((path) => !files.some((file) => matchesPath(file, path)))
    .map((path) => `${path} matches no test file: remove it`),
];
for (const problem of problems) console.error(`scripts/test/tiers.mjs: ${problem}`);
process.exit(problems.length === 0 ? 0 : 1);
