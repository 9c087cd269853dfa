// Start the tests with `npm test` or `npm run test:TIER`. scripts/test.mjs builds, chooses the files, starts Jest for
// each group of them, and sums up.
export default {
  roots: ["<rootDir>/scripts/test"],
  testMatch: ["<rootDir>/scripts/test/entry.mjs"],
  testEnvironment: "<rootDir>/scripts/test/environment.mjs",
  extensionsToTreatAsEsm: [".ts"],
  transform: { "\\.ts$": "<rootDir>/scripts/test/transformer.mjs" },
  // Tests wait on conditions. The timeout is generous, for machines that do other things too.
  testTimeout: process.env.STEPPE_TEST_TIER === "quick" ? 180_000 : 1_200_000,
};
