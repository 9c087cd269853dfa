#!/usr/bin/env node
// The `steppe` command of a checkout. It runs the bundles of `npm run build`, which load five times faster. If a
// package was compiled after them, as by `tsc -b` alone, it runs the compiled packages, so the code is never stale.
import { readdirSync, statSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { resizeHeap, runProgram } from "./program.js";

if (process.argv[2] === "agent") await resizeHeap();

const packages = new URL("../../", import.meta.url);
const writtenMs = (path) => statSync(new URL(path, packages), { throwIfNoEntry: false })?.mtimeMs ?? 0;

const bundledMs = writtenMs("cli/dist/program/steppe.js");
const compiledMs = Math.max(...readdirSync(packages).map((name) => writtenMs(`${name}/dist/.tsbuildinfo`)));
if (bundledMs === 0 && compiledMs === 0) {
  process.stderr.write(
    `steppe: it is not built yet; run \`npm run build\` in ${fileURLToPath(new URL("..", packages))}\n`,
  );
  process.exit(1);
}
// An agent needs most of the program at once. Any other command loads only a few chunks.
if (bundledMs > compiledMs && process.argv[2] === "agent")
  runProgram(fileURLToPath(new URL("cli/dist/program/agent.cjs", packages)));
else if (bundledMs > compiledMs) await import("../dist/program/steppe.js");
else await import("../dist/process.js");
