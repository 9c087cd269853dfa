#!/usr/bin/env node
// `npm run generate` writes everything in the repository that is derived from the code: the command line's routes, the
// reference pages, and the output of the commands (packages/cli/test/transcripts). Read the diff before you commit it.
// With --check it only reports whether routes and pages are current; the transcripts have a test of their own.
import { spawnSync } from "node:child_process";

import { prepare, root } from "./prepare.mjs";

const check = process.argv.includes("--check") ? ["--check"] : [];

function run(args, environment = {}) {
  const { status } = spawnSync(process.execPath, args, {
    cwd: root,
    stdio: "inherit",
    env: { ...process.env, ...environment },
  });
  return status === 0;
}

await prepare();
const routes = run(["scripts/cli-routes.mjs", ...check]);
const pages = run(["scripts/reference.mjs", ...check]);
const transcriptTest = ["scripts/test.mjs", "cluster", "packages/cli/test/transcripts.cluster.test.ts"];
const transcripts = check.length > 0 || run(transcriptTest, { STEPPE_UPDATE_TRANSCRIPTS: "1" });
process.exit(routes && pages && transcripts ? 0 : 1);
