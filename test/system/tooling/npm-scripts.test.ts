// Starts every script of package.json, with the smallest work that it takes. They run in a copy of the checkout,
// because some of them write into it.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { beforeAll, expect, test } from "@jest/globals";

import { missingForMachines } from "../../support/machines/prerequisite.js";
import { ROOT } from "../../support/manual/blocks.js";
import { unlessMissing } from "../../support/prerequisite.js";

const checkout = join(mkdtempSync(join(tmpdir(), "scripts-")), "steppe");

beforeAll(() => {
  mkdirSync(checkout);
  const names = readdirSync(ROOT).filter((name) => !["node_modules", ".git", "data", "dist-packages"].includes(name));
  execFileSync("cp", ["-a", ...names, checkout], { cwd: ROOT });
  symlinkSync(join(ROOT, "node_modules"), join(checkout, "node_modules"));
  writeFileSync(join(checkout, "sample.json"), '{"a":1}');
  writeFileSync(join(checkout, "only-sample"), "/*\n!/sample.json\n");
});

/** Runs a script. One that runs until Ctrl-C gets that when it has said so. */
async function npmRun(script: string, words: readonly string[], cwd = checkout) {
  // The tests of the copy are no part of this run.
  const env = { ...process.env, STEPPE_TEST_RESULTS: undefined };
  const child = spawn("npm", ["run", "--silent", script, "--", ...words], { cwd, env, detached: true });
  let output = "";
  let isInterrupted = false;
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk) => {
      output += chunk;
      // The reminder during a slow start ends in "Ctrl-C stops."
      if (isInterrupted || !/Ctrl-C stops \w/.test(output)) return;
      isInterrupted = true;
      process.kill(-child.pid, "SIGINT");
    });
  const [code] = await once(child, "close");
  return { output, code: isInterrupted ? "interrupted" : code };
}

/** For each script its arguments, what it prints, and how it ends. `machines` has a test of its own. */
const SCRIPTS = {
  prepare: [[], /^$/],
  start: [[], /Allocation .*: running[^]*Stopping the agent/, "interrupted"],
  cluster: [[], /eu +server .* leader[^]*Stopping all agents/, "interrupted"],
  test: [["test/quick/tooling/areas"], /\n2 passed, 0 failed, 0 skipped\n$/],
  "test:cluster": [["--list"], /^test\/cluster\//m],
  "test:system": [["--list"], /^test\/system\//m],
  "test:release": [["--parts"], /^Part 1 of/],
  "test:soak": [["--list"], /^test\/soak\//m],
  "test:all": [["--list"], /^test\/quick\/[^]*^test\/release\//m],
  presubmit: [["--list"], /fields-are-read/],
  // test/release/manual/manual.test.ts builds and installs the packages.
  package: [["--arch=none"], /x64/, 1],
  release: [[], /^Usage: npm run release/, 1],
  bench: [["--quick", "--only", "placements"], /This was --quick/],
  sim: [["--seed", "1", "--seeds", "1"], /1/],
  // test/release/tooling/mutations.test.ts searches for some of them.
  mutants: [["--only", "no such mutation"], /mutations/],
  check: [["tiers"], /^ok +tiers/],
  generate: [["--check"], /^$/],
  lint: [["--ignore-pattern", "**", "--no-error-on-unmatched-pattern"], /^$/],
  "format:check": [["--ignore-path", "only-sample"], /sample\.json/, 1],
  format: [["--ignore-path", "only-sample"], /^sample\.json \d+ms\n$/],
  arrows: [["--help"], /Usage: dep/],
  build: [[], /^$/],
};

test("every script of package.json is started here", () => {
  const { scripts } = JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8"));
  expect([...Object.keys(SCRIPTS), "machines"].sort()).toEqual(Object.keys(scripts).sort());
});

test.each(Object.keys(SCRIPTS))("npm run %s", async (script) => {
  const [words, printed, code = 0] = SCRIPTS[script];
  expect(await npmRun(script, words)).toEqual({ output: expect.stringMatching(printed), code });
});

const TRIAL = `export default async ({ desk }) => {
  await desk.type("steppe job run -", ${JSON.stringify(`job "hello" {
    type = "batch"
    group "g" {
      task "t" {
        driver = "docker"
        config {
          image = "busybox:1"
          args  = ["echo", "hello from a container"]
        }
      }
    }
  }`)});
  const logs = "until steppe job logs hello | grep container; do sleep 0.5; done";
  console.log(await desk.type(\`timeout 120 sh -c '\${logs}'\`));
};`;

unlessMissing(missingForMachines).test("npm run machines gives a cluster that runs a job", async () => {
  const trial = join(checkout, "trial.mjs");
  writeFileSync(trial, TRIAL);
  // The machines see only their own checkout, so they could not follow the copy's link to node_modules.
  const result = await npmRun("machines", ["--setup=commands", trial], ROOT);
  expect(result).toEqual({ output: expect.stringMatching(/server-3[^]*\| hello from a container/), code: 0 });
});

test("--passed leaves out the files that an earlier run has passed", async () => {
  const words = ["test/quick/tooling/areas", "--passed=passed.log"];
  expect((await npmRun("test", words)).output).toContain("2 passed");
  expect(await npmRun("test", words)).toEqual({ output: expect.stringContaining("have passed"), code: 0 });
});
