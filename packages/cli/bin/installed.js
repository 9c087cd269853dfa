#!/usr/bin/env node
// The `steppe` command of an installed package, which contains only the bundles. A checkout uses steppe.js.
// It is CommonJS, because starting Node's loader of ES modules would take most of a short command's time.
const [major, minor] = process.versions.node.split(".").map(Number);
if (major < 26 || (major === 26 && minor < 15)) {
  process.stderr.write(`steppe: it needs Node.js 26.15 or newer, and this is ${process.version}: upgrade Node.js\n`);
  process.exit(1);
}

async function startAgent() {
  const { restartWithNodeFlags, runProgram } = await import("./program.mjs");
  await restartWithNodeFlags();
  runProgram(`${__dirname}/program/agent.cjs`);
}

if (process.argv[2] === "agent") startAgent();
else require("./program/steppe.cjs");
