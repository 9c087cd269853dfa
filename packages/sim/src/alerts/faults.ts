import { must, type Random } from "@steppe/shared";

import { Nemesis } from "../nemesis.js";
import type { Machine } from "../product/nodes/machine.js";
import { chance, oneOf, pick } from "../product/steps/choices.js";
import type { Site } from "../releases/site.js";
import type { SimulatedReceiver } from "./receiver.js";

export interface Stage {
  readonly site: Site;
  readonly receiver: SimulatedReceiver;
  /** The machine that fails. The job `web` runs on the other one. */
  readonly spare: Machine;
  /** Called once, when the receiver accepts its next alert. */
  atNextAlert: (() => void) | undefined;
}

/** Begins a fault, and resolves when it has ended. `lasts` tells the story, and waits while the fault lasts. */
type Fault = (stage: Stage, random: Random, lasts: (text: string) => Promise<void>) => Promise<void>;

export function serviceJob(ID: string, MemoryMB: number): object {
  const Checks = [{ Name: "ready", Type: "script", Command: "check", Interval: 3e9, Timeout: 1e9 }];
  const task = { Name: "app", Driver: "raw_exec", Config: { command: "application" }, Env: { SERVICE: ID } };
  const Tasks = [{ ...task, Resources: { CPU: 10, MemoryMB }, Services: [{ Name: ID, Checks }] }];
  const Constraints = [{ LTarget: "${node.unique.name}", Operand: "=", RTarget: "n1" }];
  return { Job: { ID, Constraints, TaskGroups: [{ Name: "app", Count: 2, Tasks }] } };
}

/** Repeats a request that may find no leader. */
export async function insist(site: Site, ...request: Parameters<Site["request"]>): Promise<void> {
  while (
    !(await site.request(...request).then(
      () => true,
      () => false,
    ))
  )
    await site.sleep(3000);
}

function interruptServers({ servers, story, world }: Site, random: Random): void {
  const nemesis = new Nemesis(servers.environment, servers.operator);
  const inject = oneOf(
    random,
    () => nemesis.crash(random, "powerLoss"),
    () => nemesis.restart(random),
    () => nemesis.pause(random),
    () => nemesis.isolate(random),
    () => nemesis.blackout(random),
    () => servers.operator.transfer(),
  );
  for (const line of world.tracesOf(inject)) story.tell(line);
}

/** Each comes and goes by itself, so they overlap in every way. */
export const ALERT_FAULTS: Readonly<Record<string, Fault>> = {
  hugeJob: async ({ site }, _random, lasts) => {
    await insist(site, "PUT", "/v1/jobs", serviceJob("huge", 1e6));
    await lasts("the job huge fits no node");
    await insist(site, "DELETE", "/v1/job/huge");
  },
  failCheck: async ({ site }, random, lasts) => {
    const copies = site.nodes.running;
    const sicken = (count: number): void => copies.forEach((copy, at) => (copy.isSick = at < count));
    do {
      const count = oneOf(random, 1, 2);
      sicken(count);
      await lasts(`${count} of web's two copies fail their check`);
    } while (chance(random, 0.4));
    sicken(0);
  },
  crowdDisk: async ({ site, spare }, _random, lasts) => {
    const setLow = (isLow: boolean): void => {
      spare.settings.isDiskLow = isLow;
      site.nodes.agentOn(spare)?.fingerprintAgain();
    };
    setLow(true);
    await lasts(`the disk of ${spare.name} is nearly full`);
    setLow(false);
  },
  loseNode: async ({ site, spare }, _random, lasts) => {
    site.nodes.powerOff(spare);
    await lasts(`${spare.name} is off`);
    site.nodes.boot(spare);
  },
  loseServers: async ({ site: { servers } }, random, lasts) => {
    const chosen = must(pick(random, servers.all), "there are servers");
    const lost = chance(random, 0.6) ? [chosen] : servers.all.filter((server) => server !== chosen);
    for (const server of lost) server.crash("powerLoss");
    await lasts(`the servers [${lost.map(({ name }) => name).join(", ")}] are off`);
    for (const server of lost) server.start();
  },
  isolateServer: async ({ site: { servers } }, random, lasts) => {
    const { network } = servers.environment;
    const { raftId, name } = must(pick(random, servers.all), "there are servers");
    for (const other of servers.all.filter((server) => server.raftId !== raftId)) {
      network.cut(raftId, other.raftId, Infinity);
      network.cut(other.raftId, raftId, Infinity);
    }
    await lasts(`${name} is cut off from the other servers`);
    network.heal();
  },
  interruptServers: ({ site }, random) => Promise.resolve(interruptServers(site, random)),
  killSender: async (stage, _random, lasts) => {
    stage.atNextAlert = () => {
      const { leader } = stage.site.servers;
      stage.site.story.tell("the leader is killed before it gets the response");
      leader?.crash("killed");
      stage.site.world.after(5000, () => leader?.start());
    };
    await lasts("the next alert will kill the leader");
    stage.atNextAlert = undefined;
  },
  failReceiver: async ({ receiver }, random, lasts) => {
    receiver.mode = oneOf(random, "refuses", "is silent", "accepts, and its responses are lost");
    await lasts(`the receiver ${receiver.mode}`);
    receiver.mode = "works";
  },
};
