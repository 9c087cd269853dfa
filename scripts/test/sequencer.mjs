import { relative } from "node:path";

import TestSequencer from "@jest/test-sequencer";

/** The files that take longest in their tiers. One of them would run alone for minutes if it started last. */
const LONGEST = [
  "test/quick/cluster/replicated-cluster.test.ts",
  "test/release/api/extremes.test.ts",
  "test/cluster/cluster/upgrade.test.ts",
  "test/release/cluster/going-back.test.ts",
  "test/cluster/cluster/nemesis.test.ts",
  "test/release/machines/life.test.ts",
  "test/release/controller/fleet.test.ts",
  "test/release/manual/manual.test.ts",
  "test/release/machines/operations.test.ts",
  "test/system/packaging/docker-compose.test.ts",
  "test/release/api/schemathesis.test.ts",
  "test/system/nodes/restarts.test.ts",
  "test/release/ui/cluster.test.ts",
  "test/release/ui/tasks.test.ts",
];

/** Starts the longest files first, then the others in Jest's order, which is by size. */
export default class LongestFirst extends TestSequencer {
  sort(tests) {
    const isLong = ({ path, context }) => LONGEST.includes(relative(context.config.rootDir, path));
    const sorted = super.sort(tests);
    return [...sorted.filter(isLong), ...sorted.filter((test) => !isLong(test))];
  }
}
