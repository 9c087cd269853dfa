#!/usr/bin/env node
// The `steppe` command of a checkout. It runs the bundles of `npm run build`, which load five times faster. If a
// package was compiled after them, as by `tsc -b` alone, it runs the compiled packages, so the code is never stale.
// It is CommonJS, because starting Node's loader of ES modules would take most of a short command's time.
const { readdirSync, statSync } = require("node:fs");
const { join } = require("node:path");

const [major, minor] = process.versions.node.split(".").map(Number);
if (major < 26 || (major === 26 && minor < 15)) {
  process.stderr.write(`steppe: it needs Node.js 26.15 or newer, and this is ${process.version}: upgrade Node.js\n`);
  process.exit(1);
}

const packages = join(__dirname, "../..");
const writtenMs = (path) => statSync(`${packages}/${path}`, { throwIfNoEntry: false })?.mtimeMs ?? 0;

const bundledMs = writtenMs("cli/dist/program/steppe.cjs");
const compiledMs = Math.max(...readdirSync(packages).map((name) => writtenMs(`${name}/dist/.tsbuildinfo`)));
if (bundledMs === 0 && compiledMs === 0) {
  process.stderr.write(`steppe: it is not built yet; run \`npm run build\` in ${join(packages, "../")}\n`);
  process.exit(1);
}

/** An agent needs most of the program at once. Any other command loads only a few chunks. */
async function startAgent() {
  const { restartWithNodeFlags, runProgram } = await import("./program.mjs");
  await restartWithNodeFlags();
  if (bundledMs > compiledMs) runProgram(join(packages, "cli/dist/program/agent.cjs"));
  else await import("../dist/process.js");
}

if (process.argv[2] === "agent") startAgent();
else if (bundledMs > compiledMs) require("../dist/program/steppe.cjs");
else import("../dist/process.js");
