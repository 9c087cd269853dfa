// The process that jest-process.mjs starts. It runs Jest, and writes the result into `jest.json`.
import { writeFileSync } from "node:fs";
import module from "node:module";
import { join } from "node:path";

import { root } from "../prepare.mjs";

const outputDirectory = process.env.STEPPE_TEST_OUTPUT ?? "";
const options = JSON.parse(process.argv[2] ?? "{}");
process.env.NODE_ENV ??= "test";

// Later processes of the run need not compile Jest again. Node 20 lacks this function.
Reflect.get(module, "enableCompileCache")?.(join(outputDirectory, "../compiled"));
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
// The environment has reported any leak, which must not also keep this process alive.
process.exit(results.success ? 0 : 1);
