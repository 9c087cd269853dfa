// The environment of the test files of one process. Each file has a temporary directory and environment variables of
// its own, and fails if it leaves anything running. What Jest does not report about a file goes into `files.json`.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { runInContext } from "node:vm";

import { TestEnvironment } from "jest-environment-node";

import { countResources, findLeaks } from "../../test/support/leaks.mjs";
import { bundleTestsTogether, provideSources } from "./bundles.mjs";
import { shareRsaKeys } from "./rsa-keys.mjs";

/**
 * @typedef {object} TestFiles
 * @property {string[]} paths
 * @property {(file: string, importFile: (path: string) => Promise<unknown>) => Promise<void>} load
 */

/** Globals that hot code reads, and that no test replaces. */
const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math,
  Number, Object, Promise, Reflect, RegExp, Set, String, Symbol, Uint8Array, Uint32Array, WeakMap, WeakSet`;

const REPORTER_TIMER_MS = 110;

const outputDirectory = process.env.STEPPE_TEST_OUTPUT ?? "";
/** jest-process.mjs describes the work of this process, and removes the directories afterwards. */
const { directories, repository, runDirectory } = JSON.parse(readFileSync(join(outputDirectory, "work.json"), "utf8"));
const files = Object.keys(directories);

/** The age of this process, and the processor time of it and of the children that it has waited for. */
function readTimes() {
  const fields = readFileSync("/proc/self/stat", "utf8").split(") ").at(-1)?.split(" ") ?? [];
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
  return { seconds: process.uptime(), cpuSeconds: ticks / 100 };
}

export default class Environment extends TestEnvironment {
  /** For each file its directory, its environment variables, its cost so far and its errors outside of tests. */
  #files = new Map();
  #circus;
  #initialVariables;
  #initialResources;
  #current;
  #lastingTimers = 0;

  async setup() {
    await super.setup();
    const context = /** @type {import("node:vm").Context} */ (this.getVmContext());
    // In Jest's sandbox each read of a global calls into Node, which V8 cannot optimize. It can optimize constants.
    runInContext(`const { ${BUILT_INS} } = globalThis;`, context);
    provideSources(runDirectory, context);
    // This also starts the bundler's process, which must not count as a leak of the first file.
    await bundleTestsTogether(files.map((file) => join(repository, file)));
    this.#initialVariables = { ...this.global.process.env };
    this.#initialResources = countResources();
    this.global.testFiles = { paths: files, load: (file, importFile) => this.#load(file, importFile) };
  }

  async handleTestEvent(event, state) {
    this.#circus = state;
    const isFile = event.describeBlock?.parent === state.rootDescribeBlock;
    // Jest reports this for the process as a whole.
    if (event.name === "hook_failure" && event.hook.type === "afterAll") this.#recordError(event.error);
    if (event.name === "run_describe_start" && isFile) {
      const timers = await this.#countLastingTimers();
      this.#enter(event.describeBlock.name);
      this.#current.resources.set("Timeout", timers);
    }
    if (event.name === "run_describe_finish" && isFile) await this.#finish(event.describeBlock.name);
  }

  async teardown() {
    const report = [...this.#files].map(([file, { seconds, cpuSeconds, errors }]) => [
      file,
      { seconds, cpuSeconds, errors },
    ]);
    const text = JSON.stringify({ cpuSeconds: readTimes().cpuSeconds, files: Object.fromEntries(report) });
    writeFileSync(join(outputDirectory, "files.json"), text);
    await super.teardown();
  }

  /** Imports a file into the group that entry.mjs has just declared. `describe` itself cannot wait for an import. */
  async #load(file, importFile) {
    const directory = directories[file];
    const variables = { ...this.#initialVariables, TMPDIR: directory };
    this.#files.set(file, { directory, variables, seconds: 0, cpuSeconds: 0, errors: [] });
    const { rootDescribeBlock } = this.#circus;
    this.#circus.currentDescribeBlock = rootDescribeBlock.children.at(-1);
    this.#enter(file);
    try {
      await importFile(join(repository, file));
    } catch (error) {
      this.#recordError(error);
    }
    if (this.#circus.hasFocusedTests && files.length > 1) {
      this.#circus.hasFocusedTests = false;
      this.#recordError("`.only` would skip the tests of other files: remove it, or run this file alone.");
    }
    this.#leave();
    this.#circus.currentDescribeBlock = rootDescribeBlock;
  }

  #recordError(error) {
    this.#current?.record.errors.push(String(Object(error).stack ?? error));
  }

  /** Jest's reporter sets a short timer every second. In a file's first count, it would hide a leaked one. */
  async #countLastingTimers() {
    const countTimers = () => countResources().get("Timeout") ?? 0;
    const first = countTimers();
    if (first > this.#lastingTimers) await sleep(REPORTER_TIMER_MS);
    return (this.#lastingTimers = Math.min(first, countTimers()));
  }

  #enter(file) {
    const record = this.#files.get(file);
    const { env } = this.global.process;
    for (const name of Object.keys(env)) delete env[name];
    Object.assign(env, record.variables);
    process.env.TMPDIR = record.directory;
    shareRsaKeys();
    this.#current = { record, start: readTimes(), resources: countResources() };
  }

  #leave() {
    const { record, start } = this.#current;
    const end = readTimes();
    record.seconds += end.seconds - start.seconds;
    record.cpuSeconds += end.cpuSeconds - start.cpuSeconds;
    record.variables = { ...this.global.process.env };
  }

  async #finish(file) {
    const { record, resources } = this.#current;
    // Synchronous tests never return to the event loop. What they have not awaited must fail now, while Jest listens.
    await sleep(5);
    // The last file also answers for what any file has started while it was loaded, unless a leak is known already.
    const isLast = file === files.at(-1) && [...this.#files.values()].every(({ errors }) => errors.length === 0);
    const leaks = await findLeaks(isLast ? this.#initialResources : resources, record.directory);
    const culprit =
      isLast && files.length > 1 ? "This test file, or the top level of one before it," : "This test file";
    if (leaks.length > 0)
      record.errors.push(`${culprit} left something behind. Stop it in afterEach or afterAll:\n${leaks.join("\n")}`);
    this.#leave();
  }
}
