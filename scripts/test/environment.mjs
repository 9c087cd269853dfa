// The environment of every test file: it has a temporary directory of its own, and fails if it leaves anything running.
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { runInContext } from "node:vm";

import { transform } from "esbuild";
import { TestEnvironment } from "jest-environment-node";

import { provideSources } from "./bundles.mjs";
import { countResources, findLeaks, killProcessesOf, listMountsIn } from "../../test/support/leaks.mjs";
import { shareRsaKeys } from "./rsa-keys.mjs";

/** Globals that hot code reads, and that no test replaces. */
const BUILT_INS = `Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math,
  Number, Object, Promise, Reflect, RegExp, Set, String, Symbol, Uint8Array, Uint32Array, WeakMap, WeakSet`;

const SYSTEM_TMPDIR = tmpdir();

export default class Environment extends TestEnvironment {
  #directory = mkdtempSync(join(SYSTEM_TMPDIR, "st-"));
  #cacheDirectory;
  #resourcesBefore;

  constructor(config, context) {
    super(config, context);
    this.#cacheDirectory = config.projectConfig.cacheDirectory;
  }

  async setup() {
    await super.setup();
    // In Jest's sandbox each read of a global calls into Node, which V8 cannot optimize. It can optimize constants.
    runInContext(`const { ${BUILT_INS} } = globalThis;`, this.getVmContext());
    provideSources(this.#cacheDirectory, this.getVmContext());
    shareRsaKeys(this.#cacheDirectory);
    // Tasks run as other users, who must be able to use the directory as they use /tmp.
    chmodSync(this.#directory, 0o1777);
    // Starts the bundler's process now. It serves all files of this worker, and must not count as this file's.
    await transform("");
    process.env.TMPDIR = this.global.process.env.TMPDIR = this.#directory;
    this.#resourcesBefore = countResources();
  }

  async handleTestEvent(event, state) {
    if (event.name !== "run_finish") return;
    const leaks = await findLeaks(this.#resourcesBefore, this.#directory);
    if (leaks.length === 0) return;
    const message = `This test file left something behind. Stop it in afterEach or afterAll:\n${leaks.join("\n")}`;
    state.unhandledErrors.push(Object.assign(new Error(message), { stack: message }));
  }

  async teardown() {
    process.env.TMPDIR = SYSTEM_TMPDIR;
    killProcessesOf(this.#directory);
    // A mount may show files of the machine, which must not be deleted with the directory.
    if (listMountsIn(this.#directory).length === 0)
      rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
    await super.teardown();
  }
}
