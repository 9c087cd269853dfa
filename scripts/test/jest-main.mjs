// The process that jest-process.mjs starts. It runs Jest, and writes the result into `jest.json`.
import { writeFileSync } from "node:fs";
import module from "node:module";
import { join } from "node:path";

import { GRACE_MS } from "../../test/support/leaks.mjs";
import { root } from "../prepare.mjs";

const outputDirectory = process.env.STEPPE_TEST_OUTPUT ?? "";
const options = JSON.parse(process.argv[2] ?? "{}");
process.env.NODE_ENV ??= "test";

// Later processes of the run need not compile Jest again.
module.enableCompileCache(join(outputDirectory, "../compiled"));
const { runCLI } = await import("jest");

const { results } = await runCLI(
  { $0: "jest", _: [], runInBand: true, cacheDirectory: join(outputDirectory, "cache"), ...options },
  [root],
);
const [entry] = results.testResults;
const assertions = entry?.testResults.map(({ ancestorTitles, title, status, failureMessages }) => ({
  ancestorTitles,
  title,
  status,
  failureMessages,
}));
writeFileSync(join(outputDirectory, "jest.json"), JSON.stringify({ assertions, message: entry?.failureMessage }));
// A leak is a failure, and must not also keep this process alive.
if (!results.success) process.exit(1);
// Work that no test has awaited may still be running. If an assertion in it fails, Node exits with 1.
setTimeout(() => process.exit(), GRACE_MS).unref();
