#!/usr/bin/env node
// `npm run sim`: runs many simulated clusters, each from its own seed. The first that breaks a promise is made simpler,
// and can be run again exactly, with the command that is printed. See packages/sim/README.md.
import { parseArgs } from "node:util";

import { prepare } from "./prepare.mjs";
import { runMutants } from "./sim/mutants.mjs";

const HELP = `Usage: npm run sim -- [--seeds N] [--seed FIRST] [--seconds S] [--keep-going]
       npm run sim -- --seed X --replay [--steps 1,2] [--jobs web,db] [--servers N] [--log-version N] [--trace]
       npm run sim -- --raft [--seeds N] [--seed FIRST] [--seconds S] [--options NAME=VALUE,...]
       npm run sim -- --raft --seed X --replay [--options NAME=VALUE,...] [--quiet]
       npm run sim -- --releases | --regions | --alerts [--seeds N] [--seed FIRST] [--keep-going] [--replay] [--trace]
       npm run sim -- --mutants [--raft | --releases | --regions | --alerts] [--only REGULAR-EXPRESSION] [--budget SECONDS]
       npm run sim -- [--raft | --releases | --regions | --alerts] --list`;

const texts = ["seeds", "seconds", "seed", "options", "steps", "jobs", "servers", "log-version", "only", "budget"];
const suites = ["releases", "regions", "alerts"];
const switches = ["raft", ...suites, "replay", "quiet", "trace", "keep-going", "mutants", "list", "help"];
const values = readArguments();
if (values.help) {
  console.log(HELP);
  process.exit(0);
}

await prepare();
const { alertMutations, JOB_KINDS, mutations, productMutations, regionMutations, releaseMutations } =
  await import("../packages/sim/dist/index.js");
const { LOG_VERSION } = await import("../packages/state/dist/index.js");
// Only the simulation of Raft has `--options`.
const isRaft = values.raft || values.options !== undefined;
const suite = suites.find((name) => values[name]);
const simulation = await import(`./sim/${isRaft ? "raft" : (suite ?? "product")}.mjs`);
const changes = withoutUndefined(isRaft ? raftChanges() : productChanges());
const firstSeed = numberOf("seed", 0) ?? Math.floor(Math.random() * 1e9);

let good = true;
if (values.list) simulation.list();
else if (values.mutants) {
  const only = values.only === undefined ? undefined : new RegExp(values.only);
  const all = [...mutations, ...productMutations, ...releaseMutations, ...regionMutations, ...alertMutations].filter(
    (bug) => suite === undefined || bug.suite === suite,
  );
  good = await runMutants(values.raft ? mutations : all, {
    only,
    budgetMs: (numberOf("budget", 1) ?? 300) * 1000,
  });
} else if (values.replay) good = await simulation.replay(firstSeed, changes, values);
else good = await simulation.runMany(firstSeed, numberOf("seeds", 1) ?? 20, changes, values);
// Not `process.exit`, which can cut off the output to a pipe.
process.exitCode = good ? 0 : 1;

function readArguments() {
  const options = [
    ...texts.map((name) => [name, { type: "string" }]),
    ...switches.map((name) => [name, { type: "boolean" }]),
  ];
  try {
    return parseArgs({ options: Object.fromEntries(options) }).values;
  } catch (error) {
    return refuse(error.message);
  }
}

function refuse(reason) {
  console.error(`${reason}\n\n${HELP}`);
  process.exit(2);
}

function numberOf(name, least, text = values[name]) {
  if (text === undefined) return undefined;
  return /^\d+$/.test(text) && Number(text) >= least
    ? Number(text)
    : refuse(`--${name} needs a whole number from ${least} on.`);
}

function raftChanges() {
  return { ...simulation.readOptions(values.options ?? ""), ...withoutUndefined({ seconds: numberOf("seconds", 1) }) };
}

function productChanges() {
  const listOf = (text) => (text === "none" ? [] : text?.split(","));
  const jobs = listOf(values.jobs);
  for (const name of jobs ?? [])
    if (!Object.hasOwn(JOB_KINDS, name)) refuse(`There is no job ${name}: --list shows them.`);
  if (numberOf("log-version", 1) > LOG_VERSION) refuse(`The newest log version is ${LOG_VERSION}.`);
  if (!/^(none|[\d,]+)$/.test(values.steps ?? "none"))
    refuse("--steps takes the numbers of a seed's steps, as a failure prints them, or `none`.");
  return {
    seconds: numberOf("seconds", 1),
    servers: numberOf("servers", 1),
    logVersion: numberOf("log-version", 1),
    jobs,
    steps: listOf(values.steps)?.map((text) => numberOf("steps", 1, text)),
  };
}

function withoutUndefined(object) {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined));
}
