import { relative } from "node:path";

import TestSequencer from "@jest/test-sequencer";

/** The files that take longest in their tiers. One of them would run alone for minutes if it started last. */
const LONGEST = [
  "test/quick/replicated-cluster.test.ts",
  "test/cluster/extremes.test.ts",
  "test/cluster/upgrade.test.ts",
  "test/cluster/going-back.test.ts",
  "test/cluster/nemesis.test.ts",
  "test/cluster/machines/life.test.ts",
  "test/controller/fleet.test.ts",
  "test/manual/manual.test.ts",
  "test/machines/operations.test.ts",
  "test/compose/compose.test.ts",
  "test/clients/schemathesis.test.ts",
  "test/restarts/restarts.test.ts",
  "test/ui/cluster.test.ts",
  "test/ui/tasks.test.ts",
];

/** Starts the longest files first, then the others in Jest's order, which is by size. */
export default class LongestFirst extends TestSequencer {
  sort(tests) {
    const isLong = ({ path, context }) => LONGEST.includes(relative(context.config.rootDir, path));
    const sorted = super.sort(tests);
    return [...sorted.filter(isLong), ...sorted.filter((test) => !isLong(test))];
  }
}
