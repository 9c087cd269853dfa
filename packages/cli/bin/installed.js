#!/usr/bin/env node
// The `steppe` command of an installed package, which contains only the bundles. A checkout uses steppe.js.
// It is CommonJS, because starting Node's loader of ES modules would take most of a short command's time.
const bundles = `${__dirname}/program`;

async function startAgent() {
  const { restartWithNodeFlags, runAgentBundle } = await import("./program.mjs");
  await restartWithNodeFlags();
  runAgentBundle(bundles);
}

if (process.argv[2] === "agent") startAgent();
else require("./code-cache.js").runBundle(bundles, "steppe.cjs");
