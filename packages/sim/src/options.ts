import type { Random } from "@steppe/shared";

/** All options are numbers, so a failure can be reproduced from its seed and the options that differ from the table. */
export type OptionName = keyof typeof OPTIONS;
export type SimulationOptions = Readonly<Record<OptionName, number>>;

interface Option {
  /** The value before a seed varies it. */
  readonly standard: number;
  /** A seed can disable the fault, or make it weaker or stronger. */
  readonly fault?: true;
  readonly description: string;
}

/** All options. Rates are averages per minute of virtual time, for the whole cluster. */
export const OPTIONS = {
  servers: { standard: 3, description: "servers that the cluster begins with" },
  clients: { standard: 4, description: "clients, each with one request at a time" },
  keys: { standard: 5, description: "rows that the clients write" },
  nodes: { standard: 0, description: "nodes for which jobs compete; with any, the leader's scheduler runs too" },
  thinkMs: { standard: 15, description: "a client's mean pause between requests" },
  seconds: { standard: 20, description: "how long the faults last" },
  compactAfter: { standard: 80, description: "entries after which the log is compacted" },
  skipActions: { standard: 0, description: "how many of the first randomly timed faults are skipped" },

  networkDelayMs: { standard: 1, description: "mean network latency" },
  lossPercent: { standard: 2, fault: true, description: "messages that get lost" },
  duplicatePercent: { standard: 2, fault: true, description: "messages that are duplicated" },
  reorderPercent: { standard: 3, fault: true, description: "messages that are late, by up to `reorderMs`" },
  reorderMs: { standard: 400, description: "the longest delay of a late message" },
  partitionRate: { standard: 6, fault: true, description: "the network is partitioned in two" },
  oneWayRate: { standard: 4, fault: true, description: "a link is cut in one direction" },
  isolationRate: { standard: 4, fault: true, description: "one server is cut off from all others" },
  snapshotBreakPercent: { standard: 15, fault: true, description: "snapshot chunks at which the connection breaks" },
  falseRefusalRate: { standard: 2, fault: true, description: "a live leader's port appears closed" },

  writeMs: { standard: 1, description: "mean time of a synced write" },
  slowSyncPercent: { standard: 2, fault: true, description: "synced writes that take up to `slowSyncMs`" },
  slowSyncMs: { standard: 800, description: "the longest slow sync" },
  installCrashPercent: {
    standard: 25,
    fault: true,
    description: "installations of a snapshot in which the machine loses power, after any of its writes",
  },
  diskStallRate: {
    standard: 3,
    fault: true,
    description: "a follower's disk stalls, usually while only it can hear a leader that is then killed",
  },
  failedWritePercent: { standard: 0.02, fault: true, description: "disk writes that fail" },
  damageRate: { standard: 2, fault: true, description: "a server dies, and its log is found damaged" },

  killRate: { standard: 8, fault: true, description: "a server's process is killed" },
  powerLossRate: { standard: 5, fault: true, description: "a machine loses power, and what it has not synced" },
  blackoutRate: { standard: 1.5, fault: true, description: "all machines lose power" },
  restartRate: { standard: 2, fault: true, description: "a server is restarted gracefully" },
  pauseRate: { standard: 8, fault: true, description: "a process is paused for up to `pauseMs`" },
  pauseMs: { standard: 3000, description: "the longest pause of a process" },

  driftPercent: { standard: 3, fault: true, description: "how much faster or slower a machine's clock may run" },
  wallJumpRate: { standard: 4, fault: true, description: "a machine's wall clock jumps by up to a day" },

  membershipRate: { standard: 10, fault: true, description: "an operator adds or removes a server" },
  transferRate: { standard: 5, fault: true, description: "an operator transfers leadership" },
} as const satisfies Record<string, Option>;

export const optionNames = Object.keys(OPTIONS) as OptionName[];
export const standardOptions = Object.fromEntries(
  optionNames.map((name) => [name, OPTIONS[name].standard]),
) as SimulationOptions;

export const faultNames = optionNames.filter((name) => "fault" in OPTIONS[name]);

/**
 * Varies the options by seed. Each fault is disabled, weakened or strengthened, because one can mask another's bugs.
 */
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
