import { errorMessage, type Random } from "@steppe/shared";
import { restoreOpenArchive } from "@steppe/backup";

import type { Machine } from "../nodes/machine.js";
import { chance, oneOf, pick, seconds } from "./choices.js";
import * as commands from "./commands.js";
import { DISK } from "./jobs.js";
import type { Command, Scenario, Step } from "./scenario.js";

/** Half of the time it is a node that runs something, because most of the others do not matter. */
export function pickMachine({ parts: { nodes } }: Scenario, random: Random): Machine | undefined {
  const busy = nodes.machines.filter(({ running }) => running.length > 0);
  return pick(random, chance(random, 0.5) && busy.length > 0 ? busy : nodes.machines);
}

export const onMachine =
  (act: (scenario: Scenario, machine: Machine, random: Random) => Promise<unknown> | void): Step =>
  (scenario, random) => {
    const machine = pickMachine(scenario, random);
    return machine && act(scenario, machine, random);
  };

export const setEligibility = ({ name, settings }: Machine, Eligibility: "eligible" | "ineligible"): Command => ({
  text: `node eligibility ${Eligibility === "eligible" ? "-enable" : "-disable"} ${name}`,
  path: `/v1/node/${settings.id}/eligibility`,
  body: { Eligibility },
  intent: { kind: "setNode", nodeID: settings.id, to: Eligibility },
});

const remove = (text: string, path: string, job?: string): Command => ({ text, method: "DELETE", path, job });

/** Sends commands one after the other, until one fails. */
async function sendAll(scenario: Scenario, all: readonly Command[]): Promise<void> {
  for (const command of all) if (!(await scenario.send(command))) return;
}

export async function saveSnapshot(scenario: Scenario): Promise<void> {
  const { servers, world, story } = scenario.parts;
  const state = servers.leader?.state;
  if (!state) return;
  story.tell("$ operator snapshot save");
  // A leader that was cut off may not know yet that it has been replaced.
  const [savedMs, staleMs] = [world.nowMs, scenario.parts.state.hasRecentServerFault ? 0 : world.nowMs - 100];
  const [saved, chunks] = [state.snapshotChunks(), [] as Buffer[]];
  for await (const chunk of saved) chunks.push(Buffer.from(chunk));
  scenario.snapshots.push({ savedMs, staleMs, index: saved.index, chunks });
}

/** An archive is a file, so the restore begins after it was unpacked. `isInterrupted`: its client leaves midway. */
export async function restoreSnapshot(scenario: Scenario, random: Random, isInterrupted: boolean): Promise<void> {
  const { servers, story, model } = scenario.parts;
  const snapshot = chance(random, 0.7) ? scenario.snapshots.at(-1) : pick(random, scenario.snapshots);
  const program = servers.programOf(servers.leader);
  if (!snapshot || !program?.parts) return;
  const { savedMs, staleMs, index, chunks } = snapshot;
  const { process } = program.opened;
  story.tell(`$ operator snapshot restore (the one of ${(savedMs / 1000).toFixed(1)} s)`);
  async function* state(): AsyncGenerator<Buffer> {
    await process.sleep(5);
    yield* chunks;
  }
  const archive = { metadata: { Index: index, Size: Buffer.concat(chunks).length }, state };
  const finish = model.begin({ kind: "restore", fromMs: staleMs, toMs: savedMs });
  const { context } = program.parts;
  const client = new AbortController();
  const unsubscribe = context.state.subscribe(() => {
    if (isInterrupted && context.state.count("restoreParts") > 0) client.abort();
  });
  const options = { keys: [], force: false, progress: { text: "", signal: client.signal } };
  const restored = restoreOpenArchive(context, random.uuid(), archive, options).finally(unsubscribe);
  await scenario.awaitOutcome(restored).then(
    () => finish("acknowledged"),
    (error: unknown) => {
      story.tell(`  the restore fails: ${errorMessage(error)}`);
      finish(errorMessage(error).includes("the client has gone") ? "refused" : "unknown");
    },
  );
}

/** What operators do with nodes, volumes and the cluster. */
export const OPERATOR_STEPS: Readonly<Record<string, Step>> = {
  drain: onMachine((scenario, machine, random) =>
    scenario.send(
      chance(random, 0.15)
        ? commands.drainExceptSystemJobs(machine)
        : commands.drain(machine, oneOf(random, 0, 0, 20, 4, -1)),
    ),
  ),
  drainAndCancel: onMachine(async (scenario, machine, random) => {
    await scenario.send(commands.drain(machine, 60));
    await scenario.sleep(random.next() * 4000);
    if (!scenario.haveFaultsEnded) await scenario.send(commands.cancelDrain(machine));
  }),
  /** A drain of one node or of all others, and their return to work. */
  maintain: onMachine(async (scenario, machine, random) => {
    const [deadline, downMs] = [oneOf(random, 4, -1), seconds(random, 12) * 1000];
    const chosen = chance(random, 0.3) ? scenario.parts.nodes.machines.filter((one) => one !== machine) : [machine];
    await Promise.all(chosen.map((one) => scenario.send(commands.drain(one, deadline))));
    await scenario.sleep(downMs);
    if (!scenario.haveFaultsEnded) await Promise.all(chosen.map((one) => scenario.send(commands.cancelDrain(one))));
  }),
  cancelDrain: (scenario, random) => {
    const isClosed = ({ settings }: Machine): boolean =>
      scenario.view.get("nodes", settings.id)?.SchedulingEligibility === "ineligible";
    const machine = pick(random, scenario.parts.nodes.machines.filter(isClosed));
    return machine && scenario.send(commands.cancelDrain(machine));
  },
  cordon: async (scenario, random) => {
    const machine = pick(random, scenario.parts.nodes.machines);
    if (!machine || !(await scenario.send(setEligibility(machine, "ineligible")))) return;
    await scenario.sleep(seconds(random, 20) * 1000);
    if (!scenario.haveFaultsEnded) await scenario.send(setEligibility(machine, "eligible"));
  },
  /** New work waits meanwhile, as in a cluster that is full. */
  cordonAll: async (scenario, random) => {
    const setAll = (to: "eligible" | "ineligible"): Promise<unknown> =>
      Promise.all(scenario.parts.nodes.machines.map((machine) => scenario.send(setEligibility(machine, to))));
    await setAll("ineligible");
    await scenario.sleep(seconds(random, 25) * 1000);
    if (!scenario.haveFaultsEnded) await setAll("eligible");
  },
  applyLicence: onMachine((scenario, machine) => commands.setLicence(scenario, machine)),
  purgeNode: (scenario, random) => {
    const node = pick(
      random,
      [...scenario.view.scan("nodes")].filter(({ Status }) => Status !== "ready"),
    );
    return node && scenario.send(commands.purgeNode(node.Name, node.ID));
  },
  detachVolume: (scenario) => {
    const { nodes } = scenario.parts;
    // The operator must know that the machine is off, as the manual says.
    const claim = [...scenario.view.scan("csiClaims")].find(({ NodeID }) => !nodes.machineOf(NodeID));
    return claim && scenario.send(commands.detachDisk(DISK, claim.NodeID, claim.ExternalNodeID || claim.NodeID));
  },
  releaseStickyVolume: (scenario) => {
    const [claim] = scenario.view.scan("volumeClaims");
    return claim && scenario.send(commands.deleteVolumeClaim(claim.ID));
  },
  trySpareDisk: (scenario, _random, number) =>
    sendAll(scenario, [
      commands.addDisk(`spare-${number}`, scenario.parts.nodes.storage),
      commands.removeDisk(`spare-${number}`, scenario.parts.nodes.storage),
    ]),
  trySpareHostVolume: onMachine(async (scenario, machine) => {
    const made = await scenario.send<{ Volume: { ID: string } }>(commands.createHostVolume("spare", machine));
    if (made) await scenario.send(remove("volume delete spare", `/v1/volume/host/${made.Volume.ID}`, "cache"));
  }),
  trySpareNamespace: async (scenario) => {
    await sendAll(scenario, [...commands.createNamespace("spare"), commands.reserveServiceNames("spare")]);
    await sendAll(scenario, [
      remove("namespace delete spare", "/v1/namespace/spare", "billing"),
      remove("quota delete spare", "/v1/quota/spare", "billing"),
      { text: "node pool apply spare", path: "/v1/node/pool/spare", body: { Name: "spare" }, job: "billing" },
      remove("node pool delete spare", "/v1/node/pool/spare", "billing"),
    ]);
  },
  changeAlgorithm: (scenario, random) =>
    scenario.send(commands.configureScheduler(scenario, oneOf(random, "spread", "binpack"))),
  collectGarbage: (scenario) =>
    sendAll(scenario, [
      { text: "system gc", path: "/v1/system/gc", intent: { kind: "note", incident: "collection", subject: "" } },
      { text: "system reconcile summaries", path: "/v1/system/reconcile/summaries" },
    ]),
  saveSnapshot,
  restoreSnapshot: (scenario, random) => restoreSnapshot(scenario, random, false),
  failToRestore: (scenario, random) => restoreSnapshot(scenario, random, true),
};
