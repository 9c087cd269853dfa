import { type Random, seededRandom } from "@steppe/shared";
import { LOG_VERSION } from "@steppe/state";

import { exponential } from "../../faults.js";
import { chance, oneOf, pick } from "./choices.js";
import { FAULT_STEPS } from "./fault-steps.js";
import { JOB_STEPS } from "./job-steps.js";
import { JOB_KINDS } from "./jobs.js";
import { OPERATOR_STEPS } from "./operator-steps.js";
import type { Step } from "./scenario.js";

export const STEPS: Readonly<Record<string, Step>> = { ...JOB_STEPS, ...OPERATOR_STEPS, ...FAULT_STEPS };

/** How much more often a step comes than one that is not listed. */
const WEIGHTS: Readonly<Record<string, number>> = {
  deploy: 5,
  scale: 3,
  updateInPlace: 2,
  promote: 2,
  rebalance: 3,
  dispatch: 3,
  changeVariable: 4,
  putBadValue: 2,
  drain: 3,
  drainAndCancel: 3,
  cancelDrain: 2,
  cordon: 3,
  saveSnapshot: 2,
  restoreSnapshot: 2,
  failCheck: 2,
  upgradeServer: 2,
  pauseServer: 2,
  interruptWrite: 5,
  loseSite: 0.5,
  replaceDisk: 0.5,
  blackout: 0.5,
};

/** The steps that a run always has beside a job, because little happens to that job without them. */
const STEPS_OF_JOBS: Readonly<Record<string, readonly string[]>> = {
  worker: ["dispatch", "purge", "collectGarbage"],
  licensed: ["applyLicence", "drainAndCancel"],
  db: ["deploy", "interruptWrite"],
};

/** Everything that a seed decides before the run begins. */
export interface Script {
  readonly seed: number;
  readonly servers: number;
  readonly nodes: number;
  /** The log version that the servers begin with. */
  readonly logVersion: number;
  readonly jobs: readonly string[];
  /** False if the CSI plugin runs only as a node plugin, as drivers for file shares can. */
  readonly hasController: boolean;
  /** Whether the jobs are in the cluster network. Never with older servers, which would refuse them all. */
  readonly hasClusterNetwork: boolean;
  /** Whether an ingress runs, and the services have domains. Never with older servers either. */
  readonly hasIngress: boolean;
  /** Whether the job with a migration comes from a Compose file. Never with older servers. */
  readonly hasProject: boolean;
  /** How long the steps last. */
  readonly seconds: number;
  /** `number` names a step in a shrunk run, and seeds its choices. */
  readonly steps: readonly { readonly number: number; readonly atMs: number; readonly name: string }[];
}

/** Each seed uses a random part of the steps, because one kind of step can hide the faults of another. */
export function drawScript(seed: number, seconds = 30): Script {
  const random = seededRandom(seed);
  const shape = { servers: oneOf(random, 1, 3, 3), nodes: oneOf(random, 3, 3, 4) };
  const logVersion = chance(random, 0.12) ? oneOf(random, 3, 4, 5) : LOG_VERSION;
  const kinds = ["web", "web", "web", "db", ...Object.keys(JOB_KINDS)];
  const jobs = [...new Set(Array.from({ length: oneOf(random, 1, 2, 3) }, () => pick(random, kinds) ?? "web"))];
  const faultShare = oneOf(random, 0, 0.2, 0.5);
  const isFault = (name: string): boolean => Object.hasOwn(FAULT_STEPS, name);
  const enabled = Object.keys(STEPS).filter(
    (name) =>
      chance(random, isFault(name) ? faultShare : 0.45) || jobs.some((job) => STEPS_OF_JOBS[job]?.includes(name)),
  );
  const meanMs = oneOf(random, 500, 1000, 2000);
  const steps: Script["steps"][number][] = [];
  for (let atMs = exponential(random, meanMs); atMs < seconds * 1000; atMs += exponential(random, meanMs))
    steps.push({ number: steps.length + 1, atMs, name: pickWeighted(random, enabled) });
  const hasController = chance(random, 0.75);
  const hasClusterNetwork = chance(random, 0.4) && logVersion === LOG_VERSION;
  const hasIngress = chance(random, 0.3) && logVersion === LOG_VERSION;
  const hasProject = seededRandom(seed + 1).next() < 0.5 && logVersion === LOG_VERSION;
  return { seed, ...shape, logVersion, jobs, seconds, steps, hasController, hasProject, hasClusterNetwork, hasIngress };
}

function pickWeighted(random: Random, names: readonly string[]): string {
  let left = random.next() * names.reduce((sum, name) => sum + (WEIGHTS[name] ?? 1), 0);
  return names.find((name) => (left -= WEIGHTS[name] ?? 1) < 0) ?? "deploy";
}
