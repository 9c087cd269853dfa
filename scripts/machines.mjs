#!/usr/bin/env node
// `npm run machines -- [--setup=by-hand|commands|none] [--release=COMMIT|FILE.deb] [--configuration=HCL] [TRIAL.mjs]`,
// as root: starts the production-like cluster of the tests, for trials by hand. It runs until Ctrl-C. With a file, it
// calls that module's default export with the cluster instead, and stops afterwards.
import { resolve } from "node:path";
import { parseArgs } from "node:util";

import { prepare } from "./prepare.mjs";
import { addInstalledProgramsToPath } from "./test/machine.mjs";
import { importRig } from "./test/rig.mjs";

const { values, positionals } = parseArgs({
  options: { setup: { type: "string" }, release: { type: "string" }, configuration: { type: "string" } },
  allowPositionals: true,
});
if (values.setup !== undefined && !["by-hand", "commands", "none"].includes(values.setup)) {
  console.error("--setup takes by-hand, commands or none.");
  process.exit(1);
}
if (process.getuid?.() !== 0) {
  console.error("The machines need root.");
  process.exit(1);
}
addInstalledProgramsToPath();
const trial = positionals.length > 0 ? (await import(resolve(positionals[0]))).default : waitForever;

await prepare();
const { ProductionCluster } = await importRig("machines/production-cluster.ts");

console.log("Starting the machines. The first time on a host, this downloads Debian.");
const interrupted = new Promise((resolve) => process.on("SIGINT", resolve).on("SIGTERM", resolve));
const cluster = await ProductionCluster.start(values);
try {
  console.log("Each of these opens a shell on a machine, or runs its arguments there:");
  for (const { enter } of [cluster.desk, ...cluster.nodes]) console.log(`  ${enter}`);
  await Promise.race([trial(cluster), interrupted]);
} finally {
  await cluster.destroy();
}
// A trial that was interrupted may still be waiting for something.
process.exit();

function waitForever() {
  console.log("Ctrl-C stops and deletes them.");
  return new Promise(() => undefined);
}
