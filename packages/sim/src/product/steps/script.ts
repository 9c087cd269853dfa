import { type Random, seededRandom } from "@steppe/shared";
import { LOG_VERSION } from "@steppe/state";

import { exponential } from "../../faults.js";
import type { Outsider } from "../nodes/node-row.js";
import { chance, oneOf, pick } from "./choices.js";
import { loseRegistry } from "./containers.js";
import { stopEngine } from "./engine-faults.js";
import { FAULT_STEPS, SERVER_FAULTS } from "./fault-steps.js";
import { deployLate, JOB_STEPS } from "./job-steps.js";
import { JOB_KINDS } from "./jobs.js";
import { OPERATOR_STEPS } from "./operator-steps.js";
import type { Step } from "./scenario.js";

const COMMON_STEPS = { ...JOB_STEPS, ...OPERATOR_STEPS, ...FAULT_STEPS };
export const STEPS: Readonly<Record<string, Step>> = { ...COMMON_STEPS, stopEngine, deployLate, loseRegistry };

/** How much more often a step comes than one that is not listed. */
const WEIGHTS: Readonly<Record<string, number>> = {
  deploy: 5,
  deployTwice: 2,
  deployAndHalt: 2,
  stopAndStart: 2,
  maintain: 2,
  failAllocation: 2,
  scale: 3,
  actWhileDown: 3,
  updateInPlace: 2,
  reconfigure: 2,
  cordonAll: 0.5,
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
  purgeNodeAtPlan: 3,
  loseSite: 0.5,
  loseLeaderInRestore: 0.5,
  blackout: 0.5,
};

/** The steps that a run always has beside a job, because little happens to that job without them. */
const STEPS_OF_JOBS: Readonly<Record<string, readonly string[]>> = {
  worker: ["dispatch", "purge", "collectGarbage", "purgeNodeAtPlan"],
  report: ["purgeNodeAtPlan", "cordonAll"],
  import: ["deploy", "drain"],
  licensed: ["applyLicence", "drainAndCancel"],
  db: ["deploy", "interruptWrite"],
  cache: ["maintain"],
  store: ["deployTwice", "maintain"],
  shipper: ["deploy", "maintain"],
  api: ["purgeNodeAtPlan"],
  rush: ["deploy", "purgeNodeAtPlan"],
};

/** The steps that act on any service or system job. */
const NARROW_STEPS = [
  "promote",
  "revert",
  "stopAllocation",
  "stopAndStart",
  "maintain",
  "drain",
  "collectGarbage",
  "updateInPlace",
  "reconfigure",
  "failAllocation",
  "failCheck",
  "fillDisk",
  "crowdDisk",
  "reboot",
  "silenceNode",
  "purgeNodeAtPlan",
  "killServer",
];

/** Long enough for the servers to know what a step has done to a copy. */
const CALM_MS = 2500;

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
  /** Whether releases rename groups. Never with older servers, or in the cluster network. */
  readonly hasRenames: boolean;
  /** Whether services and batch jobs have `stop_on_client_after`. */
  readonly hasStopOnClient: boolean;
  /** Whether container engines stop, among the steps and once in the repaired cluster. */
  readonly hasEngineFaults: boolean;
  /** Whether each release has a stored image. Only with the fast collector, and never with older servers. */
  readonly hasStoredImages: boolean;
  /** Whether services and system jobs run images from a registry. Never with stored images, or with older servers. */
  readonly hasContainers: boolean;
  /** Whether tasks take six seconds to stop. */
  readonly hasSlowStops: boolean;
  /** Whether drivers report exits late. Only tests set it. */
  readonly hasLateExits?: boolean;
  /** Whether groups have prestart, sidecar and poststop tasks. */
  readonly hasLifecycle: boolean;
  /** Whether a node has room for only two or three copies. */
  readonly hasSmallNodes: boolean;
  /** Whether jobs have different priorities, and all types preempt. */
  readonly hasPreemption: boolean;
  /** Whether the servers collect garbage after seconds, instead of hours. */
  readonly hasFastCollector: boolean;
  /** Whether services have `distinct_hosts`, `distinct_property`, `spread` or `affinity`. */
  readonly hasPlacementRules: boolean;
  /** Whether services have a `scaling` block. */
  readonly hasScalingLimits: boolean;
  /** Why no job may run on the fourth node, if that is so. */
  readonly outsider: Outsider | undefined;
  /** Faults for the repaired cluster, whose effects no other step can hide. */
  readonly hasLastFailure: boolean;
  readonly hasLastOutage: boolean;
  /** Whether a node becomes eligible just as the job of the ingress is submitted. */
  readonly hasLateNode: boolean;
  /** Whether it has one job and three kinds of steps. */
  readonly isNarrow: boolean;
  /** Whether a step leaves the one before it time to take effect. Such steps last half as long again. */
  readonly isCalm: boolean;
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
  const kinds = ["web", "web", "web", "db", "store", "shipper", ...Object.keys(JOB_KINDS)];
  const jobs = [...new Set(Array.from({ length: oneOf(random, 1, 2, 3) }, () => pick(random, kinds) ?? "web"))];
  const faultShare = oneOf(random, 0, 0.25, 0.25, 0.5);
  const isFault = (name: string): boolean => Object.hasOwn(FAULT_STEPS, name);
  const broad = Object.keys(COMMON_STEPS).filter(
    (name) =>
      chance(random, isFault(name) ? faultShare : 0.45) || jobs.some((job) => STEPS_OF_JOBS[job]?.includes(name)),
  );
  const narrow = drawNarrowRun(seed) ?? drawBatchRun(seed) ?? drawRareRun(seed);
  const hasStopOnClient = chance(seededRandom(seed + 13_001_612), 0.12);
  // This offset leaves the steps of the tests' earlier seeds as they were.
  const hasEngineFaults = chance(seededRandom(seed + 15_699_975), 0.1) && logVersion === LOG_VERSION;
  const hasStoredImages = drawsStoredImages(seed) && logVersion === LOG_VERSION;
  const hasContainers = drawsContainers(seed) && logVersion === LOG_VERSION && !hasStoredImages;
  const ofFeatures = {
    silenceNode: hasStopOnClient,
    stopEngine: hasEngineFaults,
    deployLate: hasStoredImages,
    loseRegistry: hasContainers,
  };
  const enabled = [
    ...(narrow?.steps ?? broad),
    ...Object.entries(ofFeatures).flatMap(([name, isOn]) => (isOn ? name : [])),
  ];
  const meanMs = Math.max(oneOf(random, 500, 1000, 2000), narrow ? 1000 : 0);
  const isCalm = narrow?.isCalm === true;
  const gapMs = (): number => (isCalm ? CALM_MS + exponential(random, 500) : exponential(random, meanMs));
  const steps: Script["steps"][number][] = [];
  for (let atMs = gapMs(); atMs < seconds * (isCalm ? 1500 : 1000); atMs += gapMs())
    steps.push({ number: steps.length + 1, atMs, name: pickWeighted(random, enabled) });
  const hasController = chance(random, 0.75);
  const hasClusterNetwork = chance(random, 0.4) && logVersion === LOG_VERSION;
  const hasIngress = chance(random, 0.3) && logVersion === LOG_VERSION;
  const hasProject = seededRandom(seed + 1).next() < 0.5 && logVersion === LOG_VERSION;
  const hasRenames = chance(seededRandom(seed + 11_000_027), 0.2) && logVersion === LOG_VERSION && !hasClusterNetwork;
  const features = { hasController, hasProject, hasRenames, hasClusterNetwork, hasIngress, ...drawFeatures(seed) };
  // Three servers make a run more than twice as slow, and add little to one in which no server fails.
  const hasServerFault = steps.some(({ name }) => Object.hasOwn(SERVER_FAULTS, name));
  const servers = hasServerFault || chance(random, 0.2) ? shape.servers : 1;
  const outsider = shape.nodes === 4 ? drawOutsider(seed) : undefined;
  return {
    seed,
    ...shape,
    servers,
    outsider,
    logVersion,
    jobs: narrow?.jobs ?? jobs,
    isNarrow: narrow !== undefined,
    isCalm,
    hasStopOnClient,
    hasEngineFaults,
    hasStoredImages,
    hasContainers,
    seconds,
    steps,
    ...features,
  };
}

/** These offsets too leave the tests' earlier seeds as they were. */
const drawsStoredImages = (seed: number): boolean =>
  drawFeatures(seed).hasFastCollector && chance(seededRandom(seed + 17_063_701), 0.35);

const drawsContainers = (seed: number): boolean => chance(seededRandom(seed + 19_016_724), 0.15);

interface NarrowRun {
  readonly jobs: string[];
  readonly steps: string[];
  readonly isCalm: boolean;
}

/** One job, one way to release it, and two other steps. Among many steps, a given sequence of three is too rare. */
function drawNarrowRun(seed: number): NarrowRun | undefined {
  const random = seededRandom(seed + 3_000_017);
  if (!chance(random, 0.4)) return undefined;
  const job = oneOf(random, "web", "web", "shop", "licensed", "store", "store", "shipper");
  const release = oneOf(random, "deploy", "deployTwice", "deployAndHalt", "deployAndHalt");
  const common = oneOf(random, "scale", "scale", "maintain", "maintain", "stopAndStart");
  const steps = [release, common, pick(random, NARROW_STEPS) ?? common];
  const isCalm = chance(random, 0.4);
  return { jobs: [job], steps: isCalm ? [...steps, "actWhileDown"] : steps, isCalm };
}

/** The same for batch work, with steps that leave it time to finish. */
function drawBatchRun(seed: number): NarrowRun | undefined {
  const random = seededRandom(seed + 5_000_011);
  if (!chance(random, 0.2)) return undefined;
  const job = oneOf(random, "import", "import", "report", "report", "worker", "sweep");
  const steps = [
    job === "worker" ? "dispatch" : oneOf(random, "deploy", "stopAndStart"),
    oneOf(random, "drain", "maintain", "cordonAll"),
    oneOf(random, "cordonAll", "collectGarbage", "failAllocation", "reboot", "silenceNode", "killServer"),
  ];
  return { jobs: chance(random, 0.3) ? [job, "shipper"] : [job], steps, isCalm: true };
}

/** Jobs with steps that matter only if they follow each other closely, which they rarely do among all others. */
const RARE_RUNS: readonly NarrowRun[] = [
  { jobs: ["worker"], steps: ["dispatch", "purge", "stop", "deploy"], isCalm: false },
  { jobs: ["web"], steps: ["saveSnapshot", "restoreSnapshot", "stopAllocation", "failCheck"], isCalm: false },
  { jobs: ["web"], steps: ["actWhileDown", "updateInPlace"], isCalm: true },
  { jobs: ["licensed"], steps: ["applyLicence", "drain", "scale"], isCalm: true },
  { jobs: ["store"], steps: ["scale", "deployAndHalt", "actWhileDown"], isCalm: true },
];

function drawRareRun(seed: number): NarrowRun | undefined {
  const random = seededRandom(seed + 9_000_030);
  return chance(random, 0.15) ? pick(random, RARE_RUNS) : undefined;
}

const drawOutsider = (seed: number): Outsider | undefined =>
  oneOf(
    seededRandom(seed + 7_000_003),
    undefined,
    undefined,
    undefined,
    "pool",
    "datacenter",
    "driver",
    "metadata",
    "metadata",
    "metadata",
  );

function drawFeatures(
  seed: number,
): Pick<
  Script,
  | "hasSlowStops"
  | "hasLifecycle"
  | "hasSmallNodes"
  | "hasPreemption"
  | "hasFastCollector"
  | "hasLastFailure"
  | "hasLastOutage"
  | "hasLateNode"
  | "hasPlacementRules"
  | "hasScalingLimits"
> {
  const random = seededRandom(seed + 2);
  const hasSmallNodes = chance(random, 0.3);
  return {
    hasSmallNodes,
    hasPreemption: chance(random, 0.6) && hasSmallNodes,
    hasSlowStops: chance(random, 0.25),
    hasLifecycle: chance(random, 0.2),
    hasFastCollector: chance(random, 0.35),
    hasLastFailure: chance(random, 0.15),
    hasLastOutage: chance(random, 0.3),
    hasPlacementRules: chance(random, 0.5),
    hasScalingLimits: chance(random, 0.3),
    hasLateNode: chance(random, 0.5),
  };
}

function pickWeighted(random: Random, names: readonly string[]): string {
  let left = random.next() * names.reduce((sum, name) => sum + (WEIGHTS[name] ?? 1), 0);
  return names.find((name) => (left -= WEIGHTS[name] ?? 1) < 0) ?? "deploy";
}
