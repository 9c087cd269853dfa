#!/usr/bin/env node
// `npm run generate`: writes everything in the repository that follows from the code: the reference pages, and what the
// commands print (packages/cli/test/transcripts). Read the difference before you commit it. With --check it only says whether the pages are current;
// the transcripts have a test of their own.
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
const pages = run(["scripts/reference.mjs", ...check]);
const transcriptTest = ["scripts/test.mjs", "cluster", "packages/cli/test/transcripts.test.ts"];
const transcripts = check.length > 0 || run(transcriptTest, { STEPPE_UPDATE_TRANSCRIPTS: "1" });
process.exit(pages && transcripts ? 0 : 1);
