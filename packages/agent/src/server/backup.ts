import { join, resolve } from "node:path";

import { Restic } from "@steppe/linux";
import type { BackupStorage, ServerContext } from "@steppe/server-context";
import type { MetricsRegistry } from "@steppe/nomad";
import { EventLoopSlices } from "@steppe/shared";
import { stateHeapBytes } from "@steppe/state";
import type { RepositoryAccess } from "@steppe/structs";
import { freeDiskBytes, saveState, SnapshotSchedule, stateLimitBytes } from "@steppe/backup";

/** The size of the state is estimated from this many rows of each table, which keeps a metrics report cheap. */
const SAMPLES_PER_TABLE = 500;

export const openRestic = (access: RepositoryAccess, signal: AbortSignal, dataDirectory: string): Restic =>
  new Restic(access, { signal, cacheDirectory: join(dataDirectory, "restic-cache") });

export function backupStorage(context: () => ServerContext, dataDirectory: string): BackupStorage {
  return {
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
    const bytes = await new EventLoopSlices(clock).run(stateHeapBytes(state.snapshotView(), SAMPLES_PER_TABLE));
    metrics.gauge("steppe.state.size_bytes", bytes);
  });
  metrics.onCollect(async () => {
    // A disk that cannot be measured must not fail the other metrics.
    const freeBytes = await freeDiskBytes(dataDirectory).catch(() => Infinity);
    metrics.gauge("steppe.state.limit_bytes", stateLimitBytes(freeBytes));
  });
}
