import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { Processes } from "../processes/processes.js";
import { mountSmallDisk, type SmallDisk, tearTail } from "./disk.js";
import { Network } from "./network.js";
import { until } from "../until.js";
import { missingRoot } from "../prerequisite.js";

const CLOCK = new URL("clock.mjs", import.meta.url).href;
const HOUR_MS = 3_600_000;
export const SERVERS = ["one", "two", "three"] as const;
/** The server whose disk can be filled. */
const SMALL = "three";

/** Three servers that reach each other through a network that the test owns. */
export class Arena {
  readonly cluster: Processes;
  readonly network: Network;
  readonly random: () => number;
  /** Undefined where no file system may be mounted. */
  readonly smallDisk: SmallDisk | undefined;

  private constructor(cluster: Processes, network: Network, random: () => number) {
    this.cluster = cluster;
    this.network = network;
    this.random = random;
    this.smallDisk = mountSmallDisk(cluster.agent(SMALL).dataDir, 96);
  }

  static async open(random: () => number): Promise<Arena> {
    const network = await Network.open(SERVERS);
    const cluster = await Processes.layOut(
      SERVERS.map((name) => ({
        name,
        region: "global",
        role: "server",
        config: {
          advertise: { rpc: network.addressOf(name) },
          // Three servers that vote to the end: one that is away for long on a slow machine is not to be removed.
          autopilot: { cleanup_dead_servers: false },
        },
      })),
    );
    network.connectTo(cluster.agents);
    const arena = new Arena(cluster, network, random);
    for (const name of SERVERS) arena.start(name);
    await cluster.waitForLeader("global");
    return arena;
  }

  async close(): Promise<void> {
    await this.network.close();
    // Unmounting takes the files away that the processes have: they go first.
    await Promise.all(SERVERS.map((name) => this.kill(name)));
    this.smallDisk?.unmount();
    await this.cluster.dispose();
  }

  start(name: string): void {
    if (this.cluster.isRunning(name)) return;
    this.cluster.start(name, { preload: [CLOCK], env: { CLOCK_OFFSET_FILE: this.#clockFile(name) } });
  }

  kill(name: string): Promise<number | null> {
    return this.cluster.kill(name, "SIGKILL");
  }

  setClock(name: string, offsetMs: number): void {
    writeFileSync(this.#clockFile(name), String(offsetMs));
  }

  leader(): Promise<string> {
    return this.cluster.waitForLeader("global");
  }

  async followers(): Promise<[string, string]> {
    const leader = await this.leader();
    const names = SERVERS.filter((name) => name !== leader) as string[];
    return (this.random() < 0.5 ? names : names.reverse()) as [string, string];
  }

  #clockFile(name: string): string {
    return join(this.cluster.directory, `${name}.clock`);
  }
}

export interface Fault {
  readonly name: string;
  /** Whether a majority can go on meanwhile. */
  readonly available: boolean;
  /** Why it cannot be had here. */
  readonly missing?: string | undefined;
  /** Does it; resolves with what undoes it. */
  strike(arena: Arena): Promise<() => void | Promise<void>>;
}

const restart = (arena: Arena, names: readonly string[]) => () => {
  for (const name of names) arena.start(name);
};

async function killThem(arena: Arena, names: readonly string[]): Promise<() => void> {
  await Promise.all(names.map((name) => arena.kill(name)));
  return restart(arena, names);
}

function pause(arena: Arena, name: string): () => void {
  arena.cluster.signal(name, "SIGSTOP");
  return () => arena.cluster.signal(name, "SIGCONT");
}

const heal = (arena: Arena) => () => arena.network.heal();

/** Every kind of fault. Each is struck alone: what two faults at once may do is the simulator's to find. */
export const FAULTS: readonly Fault[] = [
  {
    name: "kill -9 of the leader",
    available: true,
    strike: async (arena) => killThem(arena, [await arena.leader()]),
  },
  {
    name: "the leader stands still and wakes up later (SIGSTOP, SIGCONT)",
    available: true,
    strike: async (arena) => pause(arena, await arena.leader()),
  },
  {
    name: "the leader is cut off",
    available: true,
    async strike(arena) {
      arena.network.partition([await arena.leader()], await arena.followers());
      return heal(arena);
    },
  },
  {
    name: "the leader is not heard, but hears the others",
    available: true,
    async strike(arena) {
      const [leader, followers] = [await arena.leader(), await arena.followers()];
      for (const follower of followers) arena.network.block(leader, follower);
      return heal(arena);
    },
  },
  {
    name: "the leader is heard, but does not hear the others",
    available: true,
    async strike(arena) {
      const [leader, followers] = [await arena.leader(), await arena.followers()];
      for (const follower of followers) arena.network.block(follower, leader);
      return heal(arena);
    },
  },
  {
    name: "the leader and one follower do not hear each other, the other follower hears both",
    available: true,
    async strike(arena) {
      const [follower] = await arena.followers();
      arena.network.partition([await arena.leader()], [follower]);
      return heal(arena);
    },
  },
  {
    name: "a follower is cut off",
    available: true,
    async strike(arena) {
      const [follower, other] = await arena.followers();
      arena.network.partition([follower], [await arena.leader(), other]);
      return heal(arena);
    },
  },
  {
    name: "a follower stands still and wakes up later",
    available: true,
    strike: async (arena) => pause(arena, (await arena.followers())[0]),
  },
  {
    name: "a server's disk is full",
    available: true,
    missing: missingRoot,
    async strike(arena) {
      const { cluster, smallDisk } = arena;
      if (smallDisk === undefined) throw new Error("a small tmpfs could not be mounted");
      smallDisk.fill();
      const code = await cluster.ended(SMALL);
      if (code !== 1) throw new Error(`exit code ${code} of the server with the full disk`);
      if (!/this server stops: writing .* failed: .*No space left on device/.test(cluster.log(SMALL)))
        throw new Error(`the server does not say that its disk is full: ${cluster.log(SMALL).slice(-2000)}`);
      return () => {
        smallDisk.empty();
        arena.start(SMALL);
      };
    },
  },
  {
    name: "power fails while a server writes: the log has a torn tail",
    available: true,
    async strike(arena) {
      const [follower] = await arena.followers();
      await arena.kill(follower);
      tearTail(arena.cluster.agent(follower).dataDir);
      arena.start(follower);
      await until(async () => (await arena.cluster.leader("global")) !== undefined, `${follower} with a torn tail`);
      return () => undefined;
    },
  },
  {
    name: "the servers' clocks jump by hours, each its own way",
    available: true,
    strike(arena) {
      SERVERS.forEach((name, i) => arena.setClock(name, (i - 1) * HOUR_MS));
      return Promise.resolve(() => {
        for (const name of SERVERS) arena.setClock(name, 0);
      });
    },
  },
  {
    name: "kill -9 of all servers at once",
    available: false,
    strike: (arena) => killThem(arena, SERVERS),
  },
];
