// What an allocation holds on one file system.
import type { TaskStorage } from "@steppe/drivers";
import {
  type DiskUnit,
  isWithin,
  locateFile,
  measureDirectories,
  measureOpenFiles,
  type MountEntry,
  type ProcessTable,
  writtenBytes,
  type WrittenFile,
} from "@steppe/linux";
import { type Node, nodeVolume, volumeUses } from "@steppe/structs";

import type { AllocationRunner } from "../runners/allocation-runner.js";
import type { UsageSample } from "./eviction-choice.js";

export interface MeasuredDisk {
  readonly directory: string;
  readonly device: string;
  readonly unit: DiskUnit;
}

/** What the measurements of one round share. */
export interface MachineView {
  readonly node: Node;
  readonly mounts: readonly MountEntry[];
  readonly processes: ProcessTable;
}

export interface AllocationFiles extends Pick<UsageSample, "ephemeral" | "kept" | "written"> {
  /** The directories that `kept` counts, in order. */
  readonly keptPaths: readonly string[];
  /** The files that its processes have open for writing, by inode. */
  readonly openFiles: ReadonlyMap<number, WrittenFile>;
}

/** Walks the allocation's directories, which can take long. */
export async function measureAllocation(
  runner: AllocationRunner,
  { directory, device, unit }: MeasuredDisk,
  { node, mounts, processes }: MachineView,
  signal: AbortSignal,
): Promise<AllocationFiles> {
  // The allocation's own directory can be measured while its engine is down.
  const storages = await Promise.all(
    [...runner.tasks.values()].map(async ({ handle }) => (await handle?.storage?.().catch(() => undefined)) ?? {}),
  );
  const all = <Field extends keyof TaskStorage>(field: Field): NonNullable<TaskStorage[Field]>[] =>
    storages.map((storage: TaskStorage) => storage[field]).filter((value) => value !== undefined);
  const onDisk = async (paths: readonly string[]): Promise<string[]> =>
    (await Promise.all(paths.map((path) => locateFile(path, mounts)))).flatMap((found) =>
      found?.device === device ? [found.path] : [],
    );
  const own = await onDisk([runner.directory.root]);
  const layers = await onDisk(all("ephemeralPaths").flat());
  const mounted = await onDisk([...all("keptPaths").flat(), ...hostVolumePaths(runner, node)]);
  const volumes = mounted.filter((path) => !own.some((root) => isWithin(root, path)));
  // A task can replace these directories with symlinks, so they are not resolved.
  const sticky = own.flatMap((root) => runner.stickyPaths.map((path) => `${root}/${path}`));
  const kept = [...sticky, ...volumes];
  let measuredBytes = 0;
  for (const layer of unit === "bytes" ? all("measuredLayer") : [])
    if ((await onDisk([layer.directory])).length > 0) measuredBytes += layer.bytes;
  const pids = all("pid").flatMap((root) => [root, ...processes.descendantsOf(root).map(({ pid }) => pid)]);
  // An empty file takes an inode without a write.
  const written = unit === "bytes" ? await writtenBytes(pids) : undefined;
  const [amounts, open] = await Promise.all([
    measureDirectories([...kept, ...own, ...layers], unit, signal),
    measureOpenFiles(pids, { directory, device, hasOverlay: layers.length > 0 }),
  ]);
  const ephemeral = sum(amounts.slice(kept.length)) + open.deleted[unit] + measuredBytes;
  return {
    ephemeral,
    kept: sum(amounts.slice(0, kept.length)),
    keptPaths: [...new Set(kept)].sort(),
    written,
    openFiles: unit === "bytes" ? open.written : new Map(),
  };
}

/** The host volumes that the allocation can write to. They count between two starts of a task too. */
function hostVolumePaths({ allocation, started }: AllocationRunner, node: Node): string[] {
  return (started ? volumeUses(allocation) : []).flatMap(({ name, request }) => {
    const volume = nodeVolume(node, name);
    return volume && !volume.ReadOnly && !request.ReadOnly ? [volume.Path] : [];
  });
}

const sum = (amounts: readonly number[]): number => amounts.reduce((total, amount) => total + amount, 0);
