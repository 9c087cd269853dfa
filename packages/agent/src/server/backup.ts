import { join, resolve } from "node:path";

import { Restic } from "@steppe/linux";
import type { BackupStorage, ServerContext } from "@steppe/server-context";
import type { MetricsRegistry } from "@steppe/nomad";
import { peerRequest, raftIdOf } from "@steppe/peers";
import type { RepositoryAccess } from "@steppe/structs";
import { estimateStateBytes, freeDiskBytes, saveState, SnapshotSchedule, stateLimitBytes } from "@steppe/backup";

import type { PeerChannel } from "./problems.js";

const FREE_BYTES_PATH = "/backup/free-bytes";
const FREE_BYTES_TIMEOUT_MS = 2000;

export const openRestic = (access: RepositoryAccess, signal: AbortSignal, dataDirectory: string): Restic =>
  new Restic(access, { signal, cacheDirectory: join(dataDirectory, "restic-cache") });

export function backupStorage(context: () => ServerContext, dataDirectory: string, peers: PeerChannel): BackupStorage {
  peers.routes.set(FREE_BYTES_PATH, async () => ({
    status: 200,
    headers: {},
    body: String(await freeDiskBytes(dataDirectory)),
  }));
  return {
    freeBytesOf: async (id) => {
      const response = await peers.transport
        .call(raftIdOf(id), peerRequest(FREE_BYTES_PATH, {}), AbortSignal.timeout(FREE_BYTES_TIMEOUT_MS))
        .catch(() => undefined);
      return response?.status === 200 ? Number(response.body) : undefined;
    },
    open: (access, signal) => openRestic(access, signal, dataDirectory),
    archiveState: (signal) => saveState(context(), { text: "", signal }),
    progress: new Map(),
  };
}

/** Starts the scheduled snapshots, if the configuration asks for them. */
export function startSnapshotSchedule(
  context: ServerContext,
  metrics: MetricsRegistry,
  dataDirectory: string,
): SnapshotSchedule | undefined {
  const { interval: intervalMs = 0, retain, directory } = context.config.settings.snapshots;
  if (intervalMs <= 0) return undefined;
  const settings = { intervalMs, retain, directory: directory ? resolve(directory) : join(dataDirectory, "backups") };
  const schedule = new SnapshotSchedule(context, { ...settings, nameFile: join(dataDirectory, "snapshot-name") });
  metrics.onCollect(() => metrics.gauge("steppe.snapshot.age_seconds", Math.floor(schedule.ageMs / 1000)));
  schedule.start();
  return schedule;
}

/** Reports how near the state is to the size at which a restore stops fitting into the heap or onto the disk. */
export function registerStateSizeGauges(
  { state, clock }: ServerContext,
  metrics: MetricsRegistry,
  dataDirectory: string,
): void {
  let measuredIndex = -1;
  metrics.onCollect(async () => {
    if (state.index === measuredIndex) return;
    measuredIndex = state.index;
    const bytes = await estimateStateBytes({ state, clock });
    metrics.gauge("steppe.state.size_bytes", bytes);
  });
  metrics.onCollect(async () => {
    // A disk that cannot be measured must not fail the other metrics.
    const freeBytes = await freeDiskBytes(dataDirectory).catch(() => Infinity);
    metrics.gauge("steppe.state.limit_bytes", stateLimitBytes(freeBytes));
  });
}
