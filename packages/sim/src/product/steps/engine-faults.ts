// Outages of a container engine, by "When Docker stops or restarts" in docs/operating/nodes.md.
import type { Machine } from "../nodes/machine.js";
import { chance, seconds } from "./choices.js";
import { onMachine } from "./operator-steps.js";
import type { Scenario, Step } from "./scenario.js";

/** How long an agent takes to notice that its engine has stopped or started. */
const FINGERPRINT_SECONDS = 2;
/** Longer than the servers wait for an engine, and then need for a move. */
const LONG_OUTAGE_SECONDS = 50;

async function interruptEngine(scenario: Scenario, machine: Machine, downSeconds: number): Promise<void> {
  const { nodes, story } = scenario.parts;
  const fingerprintLater = (): void =>
    scenario.later(FINGERPRINT_SECONDS, () => nodes.agentOn(machine)?.fingerprintAgain());
  story.tell(`the container engine of ${machine.name} is away for ${downSeconds} s`);
  machine.stopEngine();
  fingerprintLater();
  await scenario.sleep(downSeconds * 1000);
  machine.engine.start();
  fingerprintLater();
}

export const stopEngine: Step = onMachine(async (scenario, machine, random) => {
  const downSeconds = chance(random, 0.3) ? LONG_OUTAGE_SECONDS : 1 + seconds(random, 10);
  if (machine.engine.isUp) await interruptEngine(scenario, machine, downSeconds);
});

/** In a settled cluster with room, the copies of a service without data leave a node whose engine stays away. */
export async function outlastEngine(scenario: Scenario): Promise<void> {
  const { nodes, model, story } = scenario.parts;
  const copiesOf = (id: string): number => nodes.running.filter((one) => one.jobID === id && one.isServing).length;
  const movable = [...model.rules.values()]
    .filter(({ type, disk, volume, isOnePerNode }) => type === "service" && !disk && !volume && !isOnePerNode)
    .map(({ id }) => ({ id, copies: copiesOf(id) }));
  const machine = nodes.machines.find(({ running }) => running.some(({ jobID }) => jobID === movable[0]?.id));
  if (!machine) return;
  await interruptEngine(scenario, machine, LONG_OUTAGE_SECONDS);
  for (const { id, copies } of movable)
    if (copiesOf(id) < copies)
      story.broken("work leaves a failed engine", `${copiesOf(id)} of ${copies} copies of ${id} serve`, id);
}
