// Runs small test files in a real process of Jest, as `npm test` runs those of a package.
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";

import { expect, test } from "@jest/globals";

import { runJest } from "../../../scripts/test/jest-process.mjs";

/** Resolves with the results of files that have these bodies. */
async function run(bodies, testName?: string) {
  const repository = mkdtempSync(join(tmpdir(), "files-"));
  for (const [file, body] of Object.entries(bodies))
    writeFileSync(
      join(repository, file),
      `import { afterAll, afterEach, expect, test } from "@jest/globals";\n${body}`,
    );
  // This run has bundled the sources already.
  const runDirectory = dirname(process.env["STEPPE_TEST_OUTPUT"]);
  const options = { tier: "quick", node: process.execPath, repository, runDirectory, testName, verbose: false };
  return (await runJest(Object.keys(bodies), options)).results;
}

const PASSED = { status: "passed" };
const failedWith = (text) => ({ status: "failed", ending: expect.arrayContaining([expect.stringContaining(text)]) });
const WHOLE_FILE = "the file as a whole";

test("files of one process keep their hooks, variables, directories, failures and costs apart", async () => {
  const results = await run({
    "first.ts": `
      const directory = await Promise.resolve((globalThis.firstDirectory = process.env.TMPDIR));
      process.env.FROM_FIRST = "yes";
      afterEach(() => void (globalThis.hookCalls = (globalThis.hookCalls ?? 0) + 1));
      test("has its own", () => expect([process.env.FROM_FIRST, process.env.TMPDIR]).toEqual(["yes", directory]));`,
    "broken.ts": 'throw new Error("cannot load");',
    "leaking.ts": 'test("leaks", () => void setInterval(() => undefined, 1000));',
    "denied.ts": 'test("is refused", () => expect(200).toBe(403));\ntest("adds", () => expect(1).toBe(2));',
    "allowed.ts": 'test("is refused", async () => {\nawait expect(Promise.resolve()).rejects.toThrow(/403/);\n});',
    "focused.ts": 'test.only("is focused", () => undefined);',
    "hook.ts": 'test("passes", () => undefined); afterAll(() => { throw new Error("cannot stop"); });',
    "late.ts": 'test("ends early", () => void setImmediate(() => Promise.reject(new Error("too late"))));',
    "busy.ts":
      'test("works", () => { for (const start = process.cpuUsage(); process.cpuUsage(start).user < 1e6; ); });',
    "last.ts": `test("sees nothing of the first", () => {
      expect([process.env.FROM_FIRST, globalThis.hookCalls]).toEqual([undefined, 1]);
      expect(process.env.TMPDIR).not.toBe(globalThis.firstDirectory);
    });`,
  });
  expect(results["first.ts"].tests).toEqual({ "has its own": PASSED });
  expect(results["last.ts"].tests).toEqual({ "sees nothing of the first": PASSED });
  expect(results["broken.ts"].tests).toMatchObject({ [WHOLE_FILE]: failedWith("cannot load") });
  expect(results["leaking.ts"].tests).toMatchObject({ leaks: PASSED, [WHOLE_FILE]: failedWith("1 x timer") });
  expect(results["denied.ts"].tests).toMatchObject({
    "is refused": { status: "failed", isFinal: true },
    adds: { status: "failed", isFinal: false },
  });
  expect(results["allowed.ts"].tests).toMatchObject({ "is refused": { status: "failed", isFinal: true } });
  expect(results["focused.ts"].tests).toMatchObject({ [WHOLE_FILE]: failedWith(".only") });
  expect(results["hook.ts"].tests).toMatchObject({ [WHOLE_FILE]: failedWith("cannot stop") });
  expect(results["late.ts"].tests).toMatchObject({ "ends early": failedWith("too late") });
  expect(results["busy.ts"].cpuSeconds - results["last.ts"].cpuSeconds).toBeGreaterThan(0.7);
});

test("a pattern selects by the names of tests, not by their files, and a file without tests fails", async () => {
  const body = 'test("one lock", () => undefined); test("a key", () => undefined);';
  const results = await run({ "lock.ts": body, "empty.ts": "" }, "lock");
  expect(results["lock.ts"].tests).toEqual({ "one lock": PASSED });
  expect(results["empty.ts"].tests).toMatchObject({ [WHOLE_FILE]: failedWith("no test") });
});

test.each([
  ["a timer", "setTimeout(resolve, 200)"],
  ["work in another thread", 'pbkdf2("a", "b", 1e6, 64, "sha512", resolve)'],
])("an assertion that the last test does not await fails after %s", async (_, work) => {
  const results = await run({
    "late.ts": `import { pbkdf2 } from "node:crypto";
      test("ends early", () => void expect(new Promise((resolve) => ${work})).resolves.toBe("too late"));`,
  });
  expect(Object.values(results["late.ts"].tests)).toContainEqual(expect.objectContaining(failedWith("too late")));
});

test("a process that crashes fails its files, without a second attempt", async () => {
  const results = await run({ "crash.ts": 'test("crashes", () => void process.kill(process.pid, "SIGKILL"));' });
  expect(results["crash.ts"].tests).toMatchObject({ [WHOLE_FILE]: { ...failedWith("SIGKILL"), isFinal: true } });
});
