import { evictionEvent } from "@steppe/client";
import { inBackground, type Random } from "@steppe/shared";
import { LOG_VERSION, type PlanPayload } from "@steppe/state";

import { Nemesis } from "../../nemesis.js";
import type { SimulatedServer } from "../../server.js";
import { FORMAT_3_LOG_VERSION, isAllUpgraded } from "../cluster/servers.js";
import type { Application } from "../nodes/application.js";
import type { Machine } from "../nodes/machine.js";
import { chance, oneOf, pick, seconds } from "./choices.js";
import { purgeNode } from "./commands.js";
import { onMachine, restoreSnapshot } from "./operator-steps.js";
import type { Scenario, Step } from "./scenario.js";

/** A fault of the servers or their network, as the simulation of Raft has it. */
const ofNemesis =
  (inject: (nemesis: Nemesis, random: Random) => void): Step =>
  ({ parts: { servers, state, story, world } }, random) => {
    state.noteServerFault();
    for (const line of world.tracesOf(() => inject(new Nemesis(servers.environment, servers.operator), random)))
      story.tell(line);
  };

/** A fault of a random server, which is the leader more often than not. */
const onServer =
  (inject: (scenario: Scenario, server: SimulatedServer, random: Random) => void): Step =>
  (scenario, random) => {
    const { servers, state } = scenario.parts;
    const any = pick(random, servers.all);
    const server = chance(random, 0.4) ? (servers.leader ?? any) : any;
    state.noteServerFault();
    if (server) inject(scenario, server, random);
  };

/** Replaces a server's release, and starts it again. */
export function install(scenario: Scenario, server: SimulatedServer, logVersion: number): void {
  const { servers, state, story } = scenario.parts;
  const installation = servers.installationOf(server);
  if (installation.logVersion === logVersion) return;
  const verb = logVersion > installation.logVersion ? "is upgraded" : "is started with an older release";
  story.tell(`${server.name} ${verb} (log version ${logVersion})`);
  state.noteServerFault();
  server.crash("killed");
  installation.logVersion = logVersion;
  scenario.later(0.3, () => server.start());
}

const CLAIM_WRITES = ["csiClaimAttach", "csiClaimRelease"] as const;

const isOnlyAtStart = (command: string): boolean => /^(meta|rootKey|noop|mesh|quota|namespace|csiVolume)/.test(command);

/** Longer than a call to a plugin. */
const OUTAGE_MS = 400;

/** A fault at a random moment rarely falls between a decision and what follows from it, so this waits for a write. */
const interruptWrite: Step = (scenario, random) => {
  const { servers, nodes, state, story } = scenario.parts;
  const usual = [...servers.commands].filter((one) => !isOnlyAtStart(one)).sort();
  // Claims are rare among the writes, and the only ones whose effect lies outside the cluster.
  const name = pick(random, servers.commands.has("csiClaimAttach") && chance(random, 0.7) ? CLAIM_WRITES : usual);
  const delayMs = random.next() * 3;
  // Often long enough for the next leader to finish the work and go on, so that the old leader's plans are outdated.
  const downSeconds = 3 + seconds(random, 20);
  const isKill = chance(random, 0.25);
  // An outage of the leader's site: its calls to the storage fail, and then it is frozen and hears nothing.
  const isOutage = chance(random, 0.5) && !isKill;
  const interrupt = (leader: SimulatedServer): void => {
    if (isOutage) nodes.storage.isAvailable = true;
    if (scenario.haveFaultsEnded) return;
    const what = isKill ? "is killed" : isOutage ? "is paused and isolated" : "is paused";
    story.tell(`${leader.name} ${what} for ${downSeconds} s, as it writes ${name}`);
    state.noteServerFault();
    for (const { raftId } of isOutage ? servers.all.filter((other) => other !== leader) : []) {
      servers.environment.network.cut(raftId, leader.raftId, downSeconds * 1000);
      servers.environment.network.cut(leader.raftId, raftId, downSeconds * 1000);
    }
    if (!isKill) return leader.process?.pause(downSeconds * 1000);
    leader.crash("killed");
    scenario.later(downSeconds, () => leader.start());
  };
  if (!name) return;
  servers.atNextProposal.set(name, (leader) => {
    if (isOutage && !scenario.haveFaultsEnded) nodes.storage.isAvailable = false;
    scenario.later((isOutage ? OUTAGE_MS : delayMs) / 1000, () => interrupt(leader));
  });
};

function noteLostJournal({ parts: { model } }: Scenario, { settings }: Machine): void {
  for (const subject of ["", settings.id]) model.note("journalLost", subject);
}

/** The task crashes until it has used up its restarts. */
export async function failAllocation(
  scenario: Scenario,
  machine: Machine,
  victim: Application | undefined,
  isOver: () => boolean,
): Promise<void> {
  for (let left = 5; left > 0 && !isOver(); left--) {
    const application = machine.running.find(({ allocationId }) => allocationId === victim?.allocationId);
    if (application) machine.crash(application);
    await scenario.sleep(500);
  }
}

function replaceDisk(scenario: Scenario, machine: Machine, downSeconds: number): void {
  const { nodes, story, model } = scenario.parts;
  story.tell(`${machine.name} loses its disk, and returns as a new node`);
  nodes.powerOff(machine);
  noteLostJournal(scenario, machine);
  machine.eraseDisk();
  model.node(machine.settings.id);
  scenario.later(downSeconds, () => nodes.boot(machine));
}

async function shutDown(scenario: Scenario, machine: Machine, downSeconds: number): Promise<void> {
  const { nodes, story, model } = scenario.parts;
  story.tell(`${machine.name} shuts down, and is then off for ${downSeconds} s`);
  model.note("shutdown", machine.settings.id);
  inBackground(nodes.shutDown(machine));
  while (machine.shutdownMs !== undefined) await scenario.sleep(100);
  scenario.later(downSeconds, () => nodes.boot(machine));
}

export function cutOff(scenario: Scenario, machine: Machine, silentSeconds: number): void {
  scenario.parts.story.tell(`${machine.name} is cut off for ${silentSeconds} s`);
  scenario.parts.model.note("nodeAway", machine.settings.id);
  machine.isCutOff = true;
  const number = ++machine.cutOffs;
  scenario.later(silentSeconds, () => (machine.isCutOff &&= machine.cutOffs !== number));
}

/** An outage that outlasts `stop_on_client_after` and the servers' wait. The agent runs, is away, or keeps crashing. */
function strand(scenario: Scenario, machine: Machine, random: Random): void {
  const { nodes, story } = scenario.parts;
  const outageSeconds = 25;
  const [upSeconds, downSeconds] = oneOf<[number, number]>(
    random,
    [outageSeconds, 0],
    [1, outageSeconds],
    [3, 1],
    [0.5, 2],
  );
  cutOff(scenario, machine, outageSeconds);
  for (let atSeconds = upSeconds; atSeconds < outageSeconds; atSeconds += upSeconds + downSeconds)
    scenario.later(atSeconds, () => {
      if (scenario.haveFaultsEnded) return;
      story.tell(`the agent of ${machine.name} is away for ${downSeconds} s`);
      nodes.killAgent(machine);
      scenario.later(downSeconds, () => nodes.startAgent(machine));
    });
}

const RETURN_POLLS = 150;

/** The agent is away until the replacement of one of its copies runs, and so returns before that is healthy. */
async function returnAtReplacement(scenario: Scenario, machine: Machine): Promise<void> {
  const { nodes, story } = scenario.parts;
  story.tell(`the agent of ${machine.name} is away until a replacement runs`);
  nodes.killAgent(machine);
  const isReplaced = (): boolean =>
    scenario.view
      .byIndex("allocations", "byNode", machine.settings.id)
      .filter(({ ClientStatus }) => ClientStatus === "lost")
      .some(({ NextAllocation = "" }) => scenario.view.get("allocations", NextAllocation)?.ClientStatus === "running");
  for (let polls = 0; polls < RETURN_POLLS && !isReplaced(); polls++) await scenario.sleep(100);
  nodes.startAgent(machine);
}

/** The node reports that its disk is nearly full, or that it has room again. */
export function setDiskLow({ parts: { nodes } }: Scenario, machine: Machine, isLow: boolean): void {
  if (machine.settings.isDiskLow === isLow) return;
  machine.settings.isDiskLow = isLow;
  nodes.agentOn(machine)?.fingerprintAgain();
}

function crowdDisk(scenario: Scenario, machine: Machine, random: Random): void {
  const lowSeconds = seconds(random, 15);
  scenario.parts.story.tell(`the disk of ${machine.name} is nearly full for ${lowSeconds} s`);
  setDiskLow(scenario, machine, true);
  scenario.later(lowSeconds, () => setDiskLow(scenario, machine, false));
}

/** Longer than a request needs to reach the leader. */
const SLOW_WRITE_MS = 50;

/** A node is purged while the servers' disks write a plan, so the purge's evaluations miss what that plan places. */
function purgeNodeAtPlan(scenario: Scenario, random: Random): void {
  const { servers, nodes } = scenario.parts;
  const [takeAway, downSeconds] = [chance(random, 0.25) ? replaceDisk : cutOff, 3 + seconds(random, 6)];
  // The purge evaluates the jobs that the node has had, and a deployment evaluates its own.
  const isOverlooked = ({ NodeID, JobID, DeploymentID }: PlanPayload["allocsPlaced"][number]): boolean =>
    !DeploymentID && scenario.view.byIndex("allocations", "byNode", NodeID).every((other) => other.JobID !== JobID);
  const purgeTarget = (_leader: SimulatedServer, payload: unknown): void => {
    if (scenario.haveFaultsEnded) return;
    const placed = (payload as { plans: PlanPayload[] }).plans.flatMap(({ allocsPlaced }) => allocsPlaced);
    const machine = nodes.machineOf(placed.find(isOverlooked)?.NodeID ?? "");
    if (!machine) return void servers.atNextProposal.set("planApply", purgeTarget);
    for (const { disk } of servers.all) disk.stall(SLOW_WRITE_MS);
    const purge = purgeNode(machine.name, machine.settings.id);
    takeAway(scenario, machine, downSeconds);
    inBackground(scenario.send(purge));
  };
  servers.atNextProposal.set("planApply", purgeTarget);
}

/** What happens to nodes and their tasks. */
const NODE_FAULTS: Readonly<Record<string, Step>> = {
  crashTask: onMachine((_scenario, machine, random) => {
    const application = pick(random, machine.running);
    if (application) machine.crash(application);
  }),
  failAllocation: onMachine((scenario, machine, random) =>
    failAllocation(scenario, machine, pick(random, machine.running), () => scenario.haveFaultsEnded),
  ),
  crowdDisk: onMachine((scenario, machine, random) => {
    for (const one of chance(random, 0.4) ? scenario.parts.nodes.machines : [machine]) crowdDisk(scenario, one, random);
  }),
  fillDisk: onMachine((scenario, machine, random) => {
    const { nodes, story, model } = scenario.parts;
    const { allocationId = "", jobID = "", name } = pick(random, machine.running) ?? {};
    const runner = nodes.agentOn(machine)?.allocations.get(allocationId);
    // After a second eviction, the replacement waits for longer than a run does.
    if (!runner || model.hasHappened("eviction", jobID, 0)) return;
    story.tell(`${name} fills the disk of ${machine.name}`, jobID);
    model.note("eviction", jobID);
    crowdDisk(scenario, machine, random);
    inBackground(runner.evict(evictionEvent("Stopped because the node's disk is full.", 300)));
  }),
  failCheck: onMachine((_scenario, machine, random) => {
    const application = pick(
      random,
      machine.running.filter(({ env }) => env["SERVICE"] !== undefined),
    );
    if (application) machine.sicken(application, seconds(random, 15) * 1000);
  }),
  restartAgent: onMachine((scenario, machine, random) => {
    const { nodes, story } = scenario.parts;
    const downSeconds = chance(random, 0.7) ? 1 : seconds(random, 15);
    if (downSeconds > 1 && chance(random, 0.5)) return inBackground(returnAtReplacement(scenario, machine));
    story.tell(`the agent of ${machine.name} is away for ${downSeconds} s`);
    nodes.killAgent(machine);
    scenario.later(downSeconds, () => nodes.startAgent(machine));
  }),
  loseJournal: onMachine((scenario, machine) => {
    const { nodes, story } = scenario.parts;
    story.tell(`the agent of ${machine.name} restarts without its journal`);
    nodes.killAgent(machine);
    machine.loseJournal();
    noteLostJournal(scenario, machine);
    scenario.later(1, () => nodes.startAgent(machine));
  }),
  reboot: onMachine((scenario, machine, random) => {
    const { nodes, story } = scenario.parts;
    const downSeconds = seconds(random, 15);
    if (chance(random, 0.5)) return shutDown(scenario, machine, downSeconds);
    story.tell(`${machine.name} is off for ${downSeconds} s`);
    nodes.powerOff(machine);
    return scenario.later(downSeconds, () => nodes.boot(machine));
  }),
  replaceDisk: onMachine((scenario, machine, random) => replaceDisk(scenario, machine, seconds(random, 10))),
  silenceNode: onMachine((scenario, machine, random) => {
    const silentSeconds = seconds(random, 20);
    const machines = chance(random, 0.2) ? scenario.parts.nodes.machines : [machine];
    const stopsOnClient = [...scenario.parts.model.rules.values()].some((one) => one.stopOnClientAfterMs < Infinity);
    if (stopsOnClient && chance(random, 0.4)) return strand(scenario, machine, random);
    for (const one of machines) cutOff(scenario, one, silentSeconds);
  }),
  stallStorage: (scenario, random) => {
    const { nodes, story } = scenario.parts;
    const downSeconds = seconds(random, 6);
    story.tell(`the storage system does not answer for ${downSeconds} s`, "db");
    nodes.storage.isAvailable = false;
    scenario.later(downSeconds, () => (nodes.storage.isAvailable = true));
  },
  purgeNodeAtPlan,
};

export const SERVER_FAULTS: Readonly<Record<string, Step>> = {
  killServer: ofNemesis((nemesis, random) => nemesis.crash(random, chance(random, 0.5) ? "killed" : "powerLoss")),
  restartServer: ofNemesis((nemesis, random) => nemesis.restart(random)),
  blackout: ofNemesis((nemesis, random) => nemesis.blackout(random)),
  pauseServer: ofNemesis((nemesis, random) => nemesis.pause(random)),
  interruptWrite,
  loseLeaderInRestore: (scenario, random) => {
    const { servers, state, story } = scenario.parts;
    servers.atNextProposal.set("restoreStageRows", (leader) =>
      scenario.later(0.002, () => {
        if (scenario.haveFaultsEnded) return;
        story.tell(`${leader.name} is killed during the restore`);
        state.noteServerFault();
        leader.crash("killed");
        scenario.later(1, () => leader.start());
      }),
    );
    return restoreSnapshot(scenario, random, false);
  },
  isolateServer: ofNemesis((nemesis, random) => nemesis.isolate(random)),
  transferLeadership: ofNemesis(({ operator }) => operator.transfer()),
  changeServers: ofNemesis(({ operator }) => operator.change()),
  loseServerState: onServer((scenario, server, random) => {
    const { servers, story } = scenario.parts;
    const hasState = (other: SimulatedServer): boolean => (other.state?.appliedIndex ?? 0) > 0;
    if ((servers.leader?.driver?.configuration().length ?? 0) < 3 || !servers.all.every(hasState)) return;
    story.tell(`${server.name} restarts without its state`);
    server.crash("powerLoss");
    server.disk.erase("state");
    scenario.later(seconds(random, 3), () => server.start());
  }),
  upgradeServer: onServer((scenario, server) => install(scenario, server, LOG_VERSION)),
  rollBackServer: onServer((scenario, server, random) => {
    if (!isAllUpgraded(scenario.view)) return;
    install(scenario, server, FORMAT_3_LOG_VERSION - 1);
    scenario.later(seconds(random, 8), () => install(scenario, server, LOG_VERSION));
  }),
  loseSite: onServer((scenario, survivor, random) => {
    const { servers, story } = scenario.parts;
    const others = servers.all.filter((server) => server !== survivor);
    const isSettled = !servers.operator.busy && !servers.operator.pending && servers.leftOut.length === 0;
    if (others.length === 0 || !isSettled || !servers.hasRootKey(survivor)) return;
    story.tell(`all servers but ${survivor.name} are lost, which continues alone with peers.json`);
    for (const server of servers.all) server.crash("powerLoss");
    servers.leaveOutAllBut(survivor);
    // The survivor may lack writes that were acknowledged.
    const finish = scenario.parts.model.begin({ kind: "restore", fromMs: 0, toMs: Infinity });
    scenario.later(1, () => (finish("acknowledged"), survivor.start()));
    const bringBack = async (): Promise<void> => {
      await scenario.sleep(seconds(random, 10) * 1000 + 2000);
      story.tell("the lost servers return");
      for (const server of others) server.start();
      await scenario.sleep(8000);
      for (const server of others) server.retire();
    };
    inBackground(bringBack());
  }),
};

/** Every fault ends by itself. */
export const FAULT_STEPS: Readonly<Record<string, Step>> = { ...NODE_FAULTS, ...SERVER_FAULTS };
