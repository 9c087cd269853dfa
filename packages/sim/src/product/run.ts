import { inBackground, must } from "@steppe/shared";
import { type CommandName, LOG_VERSION } from "@steppe/state";

import { Faults } from "../faults.js";
import { faultNames, type SimulationOptions, standardOptions } from "../options.js";
import { EPOCH_MS, SimulatedProcess } from "../process.js";
import type { Violation } from "../violation.js";
import { World } from "../world.js";
import { SimulatedAuthority } from "./cluster/authority.js";
import { Servers } from "./cluster/servers.js";
import { type JobFile, MEMORY_MB } from "./model/job-file.js";
import { Model } from "./model/model.js";
import type { ApplicationObserver } from "./nodes/machine.js";
import { AMPLE_MEMORY_MB } from "./nodes/node-row.js";
import { Nodes } from "./nodes/nodes.js";
import { CommittedState } from "./promises/committed-state.js";
import { Promises } from "./promises/promises.js";
import { setUpIngress, withDomains } from "./steps/https.js";
import { withStoredImages } from "./steps/images.js";
import { asProject } from "./steps/compose.js";
import { withContainers } from "./steps/containers.js";
import { oneOf } from "./steps/choices.js";
import { configureScheduler } from "./steps/commands.js";
import {
  withLateExits,
  withLifecycle,
  withPriority,
  withRenames,
  withScalingLimits,
  withShortLostAfter,
  withSlowStop,
  withStopOnClient,
} from "./steps/job-features.js";
import { inClusterNetwork, JOB_KINDS, type SimulatedJob } from "./steps/jobs.js";
import { saveSnapshot } from "./steps/operator-steps.js";
import { withoutOutsider, withPlacementRule } from "./steps/placement-features.js";
import { submitFirstRelease } from "./steps/preparation.js";
import { recover } from "./steps/recovery.js";
import { Scenario } from "./steps/scenario.js";
import { drawScript, type Script, STEPS } from "./steps/script.js";
import { Story } from "./story/story.js";

const POLL_MS = 500;
/** The time between the jobs' first submission and the first step. */
const WARM_UP_MS = 4000;
/** Short enough for several renewals in a run. */
const CERTIFICATE_LIFETIME_MS = 30_000;
/** No run takes this long, unless it hangs. */
const RUN_MAX_MS = 900_000;

export interface ProductResult {
  /** Undefined if every promise was kept. */
  readonly violation: Violation | undefined;
  /** What happened, in a user's words. */
  readonly story: readonly string[];
  /** In virtual time. */
  readonly seconds: number;
  readonly steps: number;
  readonly commands: ReadonlySet<CommandName>;
  readonly taskStarts: number;
}

/** Runs a script on a whole cluster. A broken promise is returned in the result, not thrown. */
export async function simulateProduct(script: Script, onTrace?: (line: string) => void): Promise<ProductResult> {
  const world = new World(script.seed, onTrace);
  const clock = new SimulatedProcess(world, { rate: 1, wallOffsetMs: 0 }, world.randomFor("thread")).clock();
  return await world.withSystemClock(clock, async () => {
    const scenario = assemble(world, script);
    const { servers, story, nodes } = scenario.parts;
    const violation = await world.play(play(scenario, script), RUN_MAX_MS, () => servers.observe());
    const taskStarts = nodes.machines.reduce((sum, { applications }) => sum + applications.length, 0);
    const counts = { seconds: world.nowMs / 1000, steps: world.steps, commands: servers.commands, taskStarts };
    return { violation, story: story.linesFor(violation), ...counts };
  });
}

/** The steps bring all faults, apart from a few lost and repeated messages between the servers. */
function serverOptions({ servers }: Script): SimulationOptions {
  const none = Object.fromEntries(faultNames.map((name) => [name, 0]));
  return { ...standardOptions, ...none, servers, lossPercent: 0.5, duplicatePercent: 0.5, pauseMs: 8000 };
}

function assemble(world: World, script: Script): Scenario {
  const story = new Story(world);
  const state = new CommittedState(world);
  const observer: ApplicationObserver = {
    onLaunch: (application, machine) => promises.onLaunch(application, machine),
    onTerminate: (application, machine) => promises.onTerminate(application, machine),
    beforeChange: () => promises.beforeChange(),
  };
  const nodes = new Nodes({
    count: script.nodes,
    hasController: script.hasController,
    memoryMB: script.hasSmallNodes ? 3 * MEMORY_MB : AMPLE_MEMORY_MB,
    outsider: script.outsider,
    hasDocker: script.hasContainers,
    world,
    story,
    observer,
    servers: () => servers,
  });
  const authority = new SimulatedAuthority({
    nowMs: () => EPOCH_MS + world.nowMs,
    lifetimeMs: CERTIFICATE_LIFETIME_MS,
    broken: (rule, text) => story.broken(rule, text),
  });
  const chosenJobs = defineJobs(world, script);
  const jobs = chosenJobs.filter(({ id }) => script.jobs.includes(id));
  const files = jobs
    .flatMap((job) => (job.needs ? [job.needs, job] : job))
    .map((job) => job.specification({ name: "" }));
  const model = new Model(files as JobFile[], () => world.nowMs);
  const { hasFastCollector, hasPreemption } = script;
  const promises: Promises = new Promises({ state, nodes, story, authority, model, hasFastCollector });
  const servers: Servers = new Servers({
    world,
    story,
    logVersion: script.logVersion,
    nodeAgents: nodes,
    authority,
    hasFastCollector,
    hasStoredImages: script.hasStoredImages,
    faults: new Faults(serverOptions(script)),
    onCommit: (store, changes) => promises.onCommit(store, changes),
  });
  if (script.logVersion < LOG_VERSION) model.note("olderServers");
  const features = { hasFastCollector, hasPreemption, hasOlderServers: script.logVersion < LOG_VERSION };
  return new Scenario({
    world,
    story,
    servers,
    nodes,
    state,
    promises,
    authority,
    model,
    chosenJobs,
    jobs,
    ...features,
  });
}

/** The names by which a planted bug can ask for a script: its features, its steps, its jobs and their settings. */
export function contentsOf(script: Script): string[] {
  return [
    ...Object.entries(script).flatMap(([name, value]) => (value === true ? name : [])),
    ...script.steps.map(({ name }) => name),
    ...defineJobs(new World(script.seed), script).flatMap(({ id, summary }) => [id, ...summary.split(", ")]),
  ];
}

/** The jobs that the seed has chosen, also those that a shrunk run leaves out. */
function defineJobs(world: World, script: Script): SimulatedJob[] {
  const names = new Set([...drawScript(script.seed, 0).jobs, ...script.jobs]);
  return [...names]
    .map((name) => must(JOB_KINDS[name], `no job ${name}`)(world.randomFor(`job ${name}`)))
    .map((job) => (script.hasProject && job.needs ? asProject(job, job.needs) : job))
    .map((job) => (script.hasStoredImages ? withStoredImages(job) : job))
    .map((job) => (script.hasContainers && !(script.hasProject && job.needs) ? withContainers(job) : job))
    .map((job, at) => (script.hasLastOutage && at === 0 ? withShortLostAfter(job) : job))
    .map((job) => (script.hasStopOnClient ? withStopOnClient(job, script.seed % 3 === 0 ? 8 : 4) : job))
    .map((job) => (script.hasSlowStops ? withSlowStop(job) : job))
    .map((job) => (script.hasLateExits ? withLateExits(job) : job))
    .map((job) => (script.hasLifecycle ? withLifecycle(job) : job))
    .map((job) =>
      script.hasPreemption ? withPriority(job, oneOf(world.randomFor(`priority ${job.id}`), 30, 50, 70)) : job,
    )
    .map((job) => (script.hasScalingLimits ? withScalingLimits(job, script.seed % 2) : job))
    .map((job) => (script.hasPlacementRules ? withPlacementRule(job, world.randomFor(`rule ${job.id}`)) : job))
    .map((job) => withoutOutsider(job, script.outsider, world.randomFor(`constraint ${job.id}`)))
    .map((job) => (script.hasRenames && !(script.hasProject && job.needs) ? withRenames(job) : job))
    .map((job) => (script.hasClusterNetwork ? inClusterNetwork(job) : job))
    .map((job) => (script.hasIngress ? withDomains(job) : job));
}

async function play(scenario: Scenario, script: Script): Promise<void> {
  const { world, story, servers, nodes, jobs } = scenario.parts;
  story.tell(`${script.servers} servers (log version ${script.logVersion}) and ${script.nodes} nodes start`);
  if (script.hasSmallNodes) story.tell("each node has memory for three tasks");
  if (script.outsider) story.tell(`the ${script.outsider} of n${script.nodes} suits no job`);
  if (script.hasFastCollector) story.tell("the servers collect garbage within seconds");
  for (const server of servers.all) server.start();
  for (const machine of nodes.machines) nodes.boot(machine);
  for (const { settings } of nodes.machines) scenario.parts.model.node(settings.id);
  inBackground(watch(scenario));
  while (scenario.view.count("nodes") < script.nodes || scenario.view.count("rootKeys") === 0)
    await scenario.sleep(POLL_MS);
  if (script.hasPreemption) await scenario.insist(configureScheduler(scenario, "binpack"));
  if (script.hasIngress) await setUpIngress(scenario, script);
  await Promise.all(jobs.map((job) => submitFirstRelease(scenario, job)));
  await scenario.sleep(world.randomFor("first snapshot").next() * WARM_UP_MS);
  if (script.steps.some(({ name }) => /restore/i.test(name))) await saveSnapshot(scenario);
  await scenario.sleep(WARM_UP_MS / 2);
  for (const { number, atMs, name } of script.steps) {
    const step = must(STEPS[name], `no step ${name}`);
    const random = world.randomFor(`step ${number}`);
    inBackground(scenario.sleep(atMs).then(() => step(scenario, random, number)));
  }
  await scenario.sleep((script.steps.at(-1)?.atMs ?? 0) + 2 * POLL_MS);
  await recover(scenario, script);
}

async function watch(scenario: Scenario): Promise<never> {
  const { servers, story, promises } = scenario.parts;
  for (;;) {
    await scenario.sleep(POLL_MS);
    promises.onTick();
    // A full pass that finds work proves that its loop has missed an event.
    for (const { name, repairs, lastRepairedKey } of servers.programOf(servers.leader)?.parts?.loops.status() ?? [])
      if (repairs > 0)
        story.broken(
          "no event is missed",
          `only the full pass of ${name} has found work for ${JSON.stringify(lastRepairedKey)}`,
        );
  }
}
