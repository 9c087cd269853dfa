#!/usr/bin/env node
// `npm run bench`: the project's own benchmark. It starts real clusters, measures them from outside over HTTP, and prints what
// it found beside the targets, and beside what the bare machine and the real Nomad and Consul gave in the same run.
import { mkdirSync, rmSync } from "node:fs";
import { cpus, loadavg } from "node:os";
import { join } from "node:path";

import { readArguments } from "./bench/arguments.mjs";
import { agentScript } from "./bench/cluster.mjs";
import { Context, Skipped } from "./bench/context.mjs";
import * as backlog from "./bench/measures/backlog.mjs";
import * as capacity from "./bench/measures/capacity.mjs";
import * as comparison from "./bench/measures/comparison.mjs";
import * as consul from "./bench/measures/consul.mjs";
import * as deadMachine from "./bench/measures/dead-machine.mjs";
import * as endurance from "./bench/measures/endurance.mjs";
import * as failover from "./bench/measures/failover.mjs";
import * as fleet from "./bench/measures/fleet.mjs";
import * as idle from "./bench/measures/idle.mjs";
import * as ingress from "./bench/measures/ingress.mjs";
import * as kv from "./bench/measures/kv.mjs";
import * as lists from "./bench/measures/lists.mjs";
import * as mesh from "./bench/measures/mesh.mjs";
import * as nodeAgent from "./bench/measures/node-agent.mjs";
import * as nomad from "./bench/measures/nomad.mjs";
import * as placements from "./bench/measures/placements.mjs";
import * as raft from "./bench/measures/raft.mjs";
import * as reads from "./bench/measures/reads.mjs";
import * as recovery from "./bench/measures/recovery.mjs";
import * as regions from "./bench/measures/regions.mjs";
import * as registrations from "./bench/measures/registrations.mjs";
import * as restore from "./bench/measures/restore.mjs";
import * as secure from "./bench/measures/secure.mjs";
import * as start from "./bench/measures/start.mjs";
import * as waiting from "./bench/measures/waiting.mjs";
import * as watchers from "./bench/measures/watchers.mjs";
import { terminalRatios, terminalTable, writeReport } from "./bench/report.mjs";
import { prepare, root, steppe } from "./prepare.mjs";

const measures = [
  nodeAgent,
  nomad,
  secure,
  regions,
  consul,
  waiting,
  reads,
  lists,
  registrations,
  raft,
  watchers,
  kv,
  placements,
  failover,
  deadMachine,
  ingress,
  start,
  mesh,
  endurance,
  fleet,
  capacity,
  restore,
  recovery,
  idle,
  backlog,
  comparison,
];
const options = readArguments(process.argv.slice(2), measures);
// Agents from elsewhere need no build of this checkout.
if (options.addresses === undefined && (agentScript === steppe || options.only.includes(comparison.name)))
  await prepare();

const directory = join(root, `data/bench-${process.pid}`);
mkdirSync(directory, { recursive: true });
process.on("exit", () => rmSync(directory, { recursive: true, force: true }));
const context = new Context({ ...options, directory });
const busy = loadavg()[0];
if (busy > cpus().length / 2)
  context.warn(`load average ${busy.toFixed(1)}: the machine is busy, the figures say little`);
const failures = [];
for (const { name, run } of measures.filter((measure) => options.only.includes(measure.name))) {
  try {
    await run(context);
  } catch (error) {
    if (error instanceof Skipped) context.say(`${name}: left out, ${error.message}\n`);
    else {
      failures.push(name);
      context.say(`${name} failed: ${error.stack}\n`);
    }
  }
}

context.say("");
if (context.results.size > 0) console.log(terminalTable(context.results).join("\n"));
if (context.beside.rows.length > 0) console.log(`\n${terminalRatios(root, context.beside).join("\n")}`);
if (context.warnings.length > 0) console.log(`\nWarnings:\n${context.warnings.map((text) => `- ${text}`).join("\n")}`);
if (options.quick) console.log("\nThis was --quick: it shows that all works, not how fast it is.");
if (options.write) console.log(`\nWritten: ${writeReport(root, context).join(", ") || "nothing"}`);
if (failures.length > 0) console.error(`\nFailed: ${failures.join(", ")}`);
process.exit(failures.length > 0 ? 1 : 0);
