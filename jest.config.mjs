import { availableParallelism } from "node:os";

// Tests run from the TypeScript sources as ES modules: no build is needed for the packages' own tests.
// The `dist` builds matter only to tests that start real processes (test/), which the test script builds first.
const packages = [
  ...[
    "shared",
    "probes",
    "template",
    "storage",
    "structs",
    "hcl",
    "job",
    "state",
    "scheduler",
    "api",
    "peers",
    "pipeline",
    "access",
    "leader",
    "nomad",
    "client",
  ],
  ...["consul", "controller", "ui", "agent", "testing", "cli", "sim"],
];
export default {
  testEnvironment: "<rootDir>/scripts/test-environment.mjs",
  setupFiles: ["<rootDir>/scripts/test-seed.mjs"],
  extensionsToTreatAsEsm: [".ts"],
  transform: {
    "^.+\\.ts$": [
      "@swc/jest",
      { jsc: { target: "es2023", parser: { syntax: "typescript" } }, module: { type: "es6" }, sourceMaps: "inline" },
    ],
  },
  moduleNameMapper: {
    "^(\\.{1,2}/.*)\\.js$": ["$1.ts", "$1.js"],
    "^raft-ts$": "<rootDir>/packages/raft-ts/src/index.ts",
    "^@steppe/shared/(package-file|small-file|text|pem)$": "<rootDir>/packages/shared/src/$1.ts",
    "^@steppe/hcl/json$": "<rootDir>/packages/hcl/src/json.ts",
    "^@steppe/agent/version$": "<rootDir>/packages/agent/src/version.ts",
    "^@steppe/api/client$": "<rootDir>/packages/api/src/client/index.ts",
    "^@steppe/structs/(defaults|fields|setting)$": "<rootDir>/packages/structs/src/$1.ts",
    ...Object.fromEntries(packages.map((p) => [`^@steppe/${p}$`, `<rootDir>/packages/${p}/src/index.ts`])),
  },
  testMatch: ["<rootDir>/packages/*/test/**/*.test.ts", "<rootDir>/test/**/*.test.ts"],
  // Tests with real processes wait for most of their time: a second worker pays on two processors too.
  maxWorkers: Math.max(2, availableParallelism() - 1),
  // Node never frees the modules of a test file. A worker would grow to gigabytes, and spend its time collecting garbage.
  workerIdleMemoryLimit: "500MB",
  testSequencer: "<rootDir>/scripts/longest-first.mjs",
  reporters: ["default", "<rootDir>/scripts/summary-reporter.mjs"],
  // Tests with real processes wait on conditions; the bound is generous, for machines that do other things too.
  testTimeout: 1_200_000,
  modulePathIgnorePatterns: ["<rootDir>/packages/.*/dist/", "<rootDir>/dist/", "<rootDir>/dist-packages/"],
};
