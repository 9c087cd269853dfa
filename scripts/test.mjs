#!/usr/bin/env node
// `npm test`: installs and builds if that is still to be done, then runs every test. `npm test -- PATTERN` runs some, and builds only if one of
// them starts processes of what is built: the others run from the sources.
import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { install, prepare, root } from "./prepare.mjs";

const directory = mkdtempSync(join(tmpdir(), "steppe-test-"));
const results = process.env.STEPPE_TEST_RESULTS ?? join(directory, "results.json");
const jest = join(root, "node_modules/jest/bin/jest.js");
const jestArguments = ["--experimental-vm-modules", "--no-warnings", jest];
await install();
if (needsBuild(process.argv.slice(2))) await prepare();

/** Whether a test that is asked for, or a file that it imports from beside it, names what only a build makes. */
function needsBuild(asked) {
  if (asked.length === 0) return true;
  const { stdout, status } = spawnSync(process.execPath, [...jestArguments, "--listTests", ...asked], { cwd: root });
  if (status !== 0) return true;
  const seen = new Set();
  const uses = (file) => {
    if (seen.has(file) || !existsSync(file)) return false;
    seen.add(file);
    const text = readFileSync(file, "utf8");
    if (/bin\/steppe\.js|["'`/]dist\/(?!2020)|execPath/.test(text)) return true;
    const imports = [...text.matchAll(/(?:from|import\()\s*"(\.[^"]+)\.js"/g)].map(([, path]) =>
      join(dirname(file), `${path}.ts`),
    );
    return imports.filter((path) => !path.includes("/src/")).some(uses);
  };
  return stdout.toString().split("\n").filter(Boolean).some(uses);
}

// Where a test fails it may leave something open: CI is to say so, and not to wait for it.
const ending = process.env.CI === undefined ? [] : ["--forceExit"];
const asked = process.argv.slice(2);
// Chromium cancels its requests when an address of the machine changes, and tests of containers and bridges change them.
const runs = asked.length > 0 ? [asked] : [["--testPathIgnorePatterns=<rootDir>/test/ui/"], ["./test/ui/"]];
const statuses = runs.map(
  (words) =>
    spawnSync(process.execPath, [...jestArguments, ...ending, ...words], {
      cwd: root,
      stdio: "inherit",
      env: { ...process.env, STEPPE_TEST_RESULTS: results },
    }).status,
);
try {
  const all = Object.values(JSON.parse(readFileSync(results, "utf8")));
  console.log(
    `\n${["passed", "failed", "skipped"].map((s) => `${all.filter((one) => one === s).length} ${s}`).join(", ")}`,
  );
} catch {
  console.error("\nJest ended before it had run the tests.");
}
rmSync(directory, { recursive: true, force: true });
process.exit(statuses.every((status) => status === 0) ? 0 : 1);
