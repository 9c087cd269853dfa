// Runs test files of one tier in one process of Jest, and returns the result of each.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, closeSync, existsSync, mkdtempSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { stripVTControlCharacters } from "node:util";

import { killProcessesOf, listMountsIn, unmountSecretsIn } from "../../test/support/leaks.mjs";
import { root } from "../prepare.mjs";

const NODE_FLAGS = [
  "--experimental-vm-modules",
  "--no-warnings",
  // With a larger young generation, less of what a test file allocates is copied to the old one.
  "--min-semi-space-size=64",
  "--max-semi-space-size=64",
];
/** The quick tier keeps every processor busy, and most of its files end within a second or two. */
const QUICK_FLAGS = [
  // Helper threads would find no idle processor.
  "--single-threaded-gc",
  // Most processes then end before their first full collection.
  "--initial-old-space-size=512",
  // A later file needs the same functions of the bundle.
  "--no-flush-bytecode",
];

/** How test/support/prerequisite.ts gives the reason of a skip in the name of a test or a group of tests. */
const REASON = / \[skipped: (.*)\]/s;
/** A test in any file may assert that a request is denied, or that it is not. */
const ABOUT_PERMISSION = /(?<![\d.:])403(?![\d.])|denied|forbidden|permission/i;
const WHOLE_FILE = "the file as a whole";

/**
 * @typedef {object} Options
 * @property {string} tier
 * @property {string} node the program of Node
 * @property {string} repository the directory that the paths of the files are relative to
 * @property {string} runDirectory has the bundle of the sources, and gets the temporary files
 * @property {boolean} isIsolated whether the process gets namespaces of its own
 * @property {boolean} showsOutput whether Jest prints to the terminal
 * @property {string} [testName] a pattern that selects tests
 * @property {boolean} verbose whether Jest names every test
 * @property {AbortSignal} [signal] stops the process
 */

/** Runs the process, and removes what it has left, however it ends. Resolves with what it has reported. */
async function runProcess(files, options) {
  const { repository, runDirectory } = options;
  const outputDirectory = mkdtempSync(join(runDirectory, "jest-"));
  const directories = Object.fromEntries(files.map((file) => [file, createTemporaryDirectory()]));
  writeFileSync(join(outputDirectory, "work.json"), JSON.stringify({ directories, repository, runDirectory }));
  const startedMs = performance.now();
  const status = await start(outputDirectory, options);
  const seconds = (performance.now() - startedMs) / 1000;
  const [output = "", report, jest, microseconds] = ["output.txt", "files.json", "jest.json", "cpu-microseconds"]
    .map((name) => join(outputDirectory, name))
    .map((path) => (existsSync(path) ? readFileSync(path, "utf8") : ""));
  killProcessesOf(...Object.values(directories));
  for (const directory of Object.values(directories)) await removeTemporaryDirectory(directory);
  await rm(outputDirectory, { recursive: true, force: true, maxRetries: 5 });
  const { cpuSeconds = 0, files: reports = {} } = JSON.parse(report || "{}");
  const jestResult = JSON.parse(jest || "{}");
  return { status, output, seconds, cpuSeconds: Number(microseconds) / 1e6 || cpuSeconds, reports, jestResult };
}

function createTemporaryDirectory() {
  // The name is short, because the path of a Unix socket below it is limited.
  const directory = mkdtempSync(join(tmpdir(), "st-"));
  // Tasks run as other users, who must be able to use the directory as they use /tmp.
  chmodSync(directory, 0o1777);
  return directory;
}

async function removeTemporaryDirectory(directory) {
  unmountSecretsIn(directory);
  // A mount may show files of the machine, which must not be deleted with the directory.
  if (listMountsIn(directory).length > 0) return console.error(`${directory} stays, because it has a mount.`);
  await rm(directory, { recursive: true, force: true, maxRetries: 5 }).catch((error) =>
    console.error(`${directory} stays: ${error.message}`),
  );
}

/** @param {Options} options */
export async function runJest(files, options) {
  const { status, output, seconds, cpuSeconds, reports, jestResult } = await runProcess(files, options);
  const hasCrashed = jestResult.assertions === undefined;
  // The start of Jest is divided among the files.
  const overhead = (key, total) =>
    (total - files.reduce((sum, file) => sum + (reports[file]?.[key] ?? 0), 0)) / files.length;
  const results = files.map((file) => {
    const own = reports[file] ?? { seconds: 0, cpuSeconds: 0, errors: [] };
    const assertions = jestResult.assertions?.filter(({ ancestorTitles }) => ancestorTitles[0] === file) ?? [];
    const tests = Object.fromEntries(listOutcomes(assertions, options.testName !== undefined));
    const hasNoTest = !hasCrashed && assertions.length + own.errors.length === 0;
    const errors = hasNoTest ? ["The file has no test."] : own.errors;
    if (errors.length > 0) tests[WHOLE_FILE] = failure(errors.join("\n"));
    // The results are lost, and may have had a failure that must not be repeated.
    if (hasCrashed)
      tests[WHOLE_FILE] = {
        ...failure(`Jest has ended with ${status}, without a result for any of its files.`),
        isFinal: true,
      };
    const cost = {
      seconds: own.seconds + overhead("seconds", seconds),
      cpuSeconds: own.cpuSeconds + overhead("cpuSeconds", cpuSeconds),
    };
    return { file, errors, result: { ...cost, tests } };
  });
  // Jest has failed for a reason that no file has recorded. Any of them may be the cause.
  if (status !== 0 && !results.some(({ result }) => hasFailed(result)))
    for (const { result } of results)
      result.tests[WHOLE_FILE] = failure(jestResult.message || output || `Jest has ended with ${status}.`);
  return {
    results: Object.fromEntries(results.map(({ file, result }) => [file, result])),
    output: output + results.flatMap(({ file, errors }) => errors.map((error) => `${file}: ${error}\n`)).join(""),
  };
}

export const hasFailed = ({ tests }) => Object.values(tests).some(({ status }) => status === "failed");

/**
 * Resolves with the exit code, or the name of the signal.
 * @param {Options} options
 */
async function start(outputDirectory, options) {
  const { tier, node, isIsolated, showsOutput, testName, verbose } = options;
  // The full name of a test begins with the path of its file, which the pattern must not match.
  const testNamePattern = testName && `(?<=^\\S+ .*)(?:${testName.replace(/^\^/, "(?<=^\\S+ )")})`;
  const [command = "", ...words] = [
    ...(isIsolated ? [join(root, "scripts/test/isolate.sh"), outputDirectory] : []),
    node,
    ...NODE_FLAGS,
    ...(tier === "quick" ? QUICK_FLAGS : []),
    join(root, "scripts/test/jest-main.mjs"),
    JSON.stringify({ verbose, testNamePattern }),
  ];
  const env = {
    ...process.env,
    PATH: dirname(node) + delimiter + process.env.PATH,
    STEPPE_TEST_TIER: tier,
    STEPPE_TEST_OUTPUT: outputDirectory,
  };
  // A pipe would stay open for as long as a leaked process holds it.
  const log = openSync(join(outputDirectory, "output.txt"), "a");
  const output = showsOutput ? "inherit" : log;
  const child = spawn(command, words, { cwd: root, env, stdio: ["ignore", output, output] });
  closeSync(log);
  const stop = () => (isIsolated ? killChildrenOf(child.pid) : child.kill("SIGKILL"));
  options.signal?.addEventListener("abort", stop);
  const [code, signal] = await once(child, "exit");
  options.signal?.removeEventListener("abort", stop);
  return code ?? signal;
}

/** The namespaces end with the child of isolate.sh, which then removes their cgroups. */
function killChildrenOf(pid) {
  spawnSync("sh", ["-c", `kill -KILL $(cat /proc/${pid}/task/${pid}/children)`]);
}

/** The lines of the statement that has failed, by the first frame of the stack that is in a test or a rig. */
function failedStatement(message) {
  const [, path = "", line = "1"] = /\n\s+at [^\n]*?(\/[^\s():]+\.ts):(\d+)/.exec(message) ?? [];
  if (!existsSync(path)) return "";
  return readFileSync(path, "utf8")
    .split("\n")
    .slice(Number(line) - 1)
    .join("\n")
    .split(/;$/m)[0];
}

/** A failure with the last lines of its message, without the stack. Quoted output usually ends with the cause. */
function failure(message = "", testName = "") {
  const [text = ""] = stripVTControlCharacters(message).split(/\n\s+at /);
  const lines = text.trimEnd().split("\n").slice(-4);
  const ending = lines.map((line) => line.slice(0, 300));
  const isAboutPermission = [text, testName, failedStatement(message)].some((part) =>
    ABOUT_PERMISSION.test(part ?? ""),
  );
  return { status: "failed", ending, isFinal: isAboutPermission };
}

function* listOutcomes(assertions, isFiltered) {
  const counts = new Map();
  for (const { ancestorTitles, title: ownTitle, failureMessages, status } of assertions) {
    const fullName = [...ancestorTitles.slice(1), ownTitle].join(" ");
    const [suffix = "", reason] = REASON.exec(fullName) ?? [];
    const title = fullName.replace(suffix, "");
    // Tests of one name are told apart by their order.
    counts.set(title, (counts.get(title) ?? 0) + 1);
    const name = counts.get(title) === 1 ? title : `${title} (${counts.get(title)})`;
    if (status === "passed") yield [name, { status }];
    else if (status === "failed") yield [name, failure(failureMessages[0], title)];
    // Jest also reports as skipped the tests that `-t` did not select.
    else if (reason !== undefined || !isFiltered)
      yield [name, { status: "skipped", reason: reason ?? "no reason given: use test/support/prerequisite.ts" }];
  }
}
