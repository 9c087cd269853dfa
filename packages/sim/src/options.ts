import type { Random } from "@steppe/shared";

/** What a run is made of: numbers only, so that a failure is told by its seed and the ones that differ from the table. */
export type OptionName = keyof typeof OPTIONS;
export type SimulationOptions = Readonly<Record<OptionName, number>>;

interface Option {
  /** Without a seed's variation. */
  readonly standard: number;
  /** A seed may leave the fault away or make it weaker or stronger. */
  readonly fault?: true;
  readonly means: string;
}

/** All of them. Rates are means per minute of the world's time, for the whole cluster. */
export const OPTIONS = {
  servers: { standard: 3, means: "servers that the cluster begins with" },
  clients: { standard: 4, means: "clients, each with one request at a time" },
  keys: { standard: 5, means: "rows that the clients write" },
  nodes: { standard: 0, means: "nodes for which jobs compete; with any, the leader's scheduler runs too" },
  thinkMs: { standard: 15, means: "a client's mean pause between requests" },
  seconds: { standard: 20, means: "how long the faults last" },
  compactAfter: { standard: 80, means: "entries after which the log is compacted" },
  skipActions: { standard: 0, means: "the first so many of the faults below that come at random times are left out" },

  networkDelayMs: { standard: 1, means: "mean time that a message is under way" },
  lossPercent: { standard: 2, fault: true, means: "messages that get lost" },
  duplicatePercent: { standard: 2, fault: true, means: "messages that come twice" },
  reorderPercent: { standard: 3, fault: true, means: "messages that are late, by up to `reorderMs`" },
  reorderMs: { standard: 400, means: "see there" },
  partitionRate: { standard: 6, fault: true, means: "the servers fall into two halves" },
  oneWayRate: { standard: 4, fault: true, means: "one server hears another no more, but is heard" },
  isolationRate: { standard: 4, fault: true, means: "one server is cut off from all others" },
  snapshotBreakPercent: { standard: 15, fault: true, means: "pieces of snapshots at which the connection breaks" },
  falseRefusalRate: { standard: 2, fault: true, means: "a server's process seems gone, and is not" },

  writeMs: { standard: 1, means: "mean time of a synced write" },
  slowSyncPercent: { standard: 2, fault: true, means: "synced writes that take up to `slowSyncMs`" },
  slowSyncMs: { standard: 800, means: "see there" },
  installCrashPercent: {
    standard: 25,
    fault: true,
    means: "installations of a snapshot in which the machine loses power, after any of its writes",
  },
  diskStallRate: {
    standard: 3,
    fault: true,
    means: "a follower's disk stands still, mostly while it is the last that hears a leader who is then killed",
  },
  failedWritePercent: { standard: 0.02, fault: true, means: "writes that the disk refuses" },
  damageRate: { standard: 2, fault: true, means: "a server dies, and its log is found damaged" },

  killRate: { standard: 8, fault: true, means: "a server's process is killed" },
  powerLossRate: { standard: 5, fault: true, means: "a machine loses power, and what it has not synced" },
  blackoutRate: { standard: 1.5, fault: true, means: "all machines lose power" },
  restartRate: { standard: 2, fault: true, means: "a server is stopped in order" },
  pauseRate: { standard: 8, fault: true, means: "a process stands still, for up to `pauseMs`" },
  pauseMs: { standard: 3000, means: "see there" },

  driftPercent: { standard: 3, fault: true, means: "how much faster or slower a machine's clock may run" },
  wallJumpRate: { standard: 4, fault: true, means: "a machine's wall clock jumps by up to a day" },

  membershipRate: { standard: 10, fault: true, means: "an operator adds or removes a server" },
  transferRate: { standard: 5, fault: true, means: "an operator hands leadership over" },
} as const satisfies Record<string, Option>;

export const optionNames = Object.keys(OPTIONS) as OptionName[];
export const standardOptions = Object.fromEntries(
  optionNames.map((name) => [name, OPTIONS[name].standard]),
) as SimulationOptions;

export const faultNames = optionNames.filter((name) => "fault" in OPTIONS[name]);

/** What a seed varies: some faults are away, others weak or strong, since one fault may hide what another one would show. */
export function drawOptions(random: Random, changes: Partial<SimulationOptions> = {}): SimulationOptions {
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random.next() * items.length)]!;
  const drawn: Record<OptionName, number> = { ...standardOptions };
  drawn.servers = pick([1, 3, 3, 3, 3, 5]);
  drawn.writeMs = pick([0.2, 1, 5]);
  drawn.networkDelayMs = pick([0.2, 1, 10]);
  drawn.compactAfter = pick([30, 80, 400]);
  for (const name of faultNames) drawn[name] *= pick([0, 0.5, 1, 1, 2]);
  return { ...drawn, ...changes };
}
