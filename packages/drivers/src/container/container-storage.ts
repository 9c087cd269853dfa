import { readFile } from "node:fs/promises";
import * as path from "node:path";

import type { TaskStorage } from "../contract/driver.js";
import type { Engine } from "../engine/engine.js";
import type { ContainerState } from "./containers.js";

/** An engine whose disk is full can hang, and the agent must still measure the task's other files. */
const INSPECT_TIMEOUT_MS = 5000;

/** The fields of the engine's "Inspect a container" response that say where its files are. */
interface InspectedStorage extends Pick<ContainerState, "State"> {
  readonly GraphDriver?: { readonly Data?: { readonly UpperDir?: string } | null } | null;
  readonly LogPath?: string;
  readonly Mounts?: readonly { readonly Source?: string; readonly RW?: boolean }[] | null;
  readonly SizeRw?: number;
}

/** Whether the engine's paths and process IDs can be those of this machine. */
export const isLocal = ({ endpoint }: Engine): boolean => endpoint.startsWith("unix://");

/** See `TaskHandle.storage`. `isKept`: the container is not removed after its task. */
export async function containerStorage(
  engine: Engine,
  id: string,
  { isKept, layerRoot }: { readonly isKept: boolean; readonly layerRoot: () => Promise<string | undefined> },
): Promise<TaskStorage> {
  if (!isLocal(engine)) return {};
  const found = await engine.json<InspectedStorage>({ path: `/containers/${id}/json`, timeoutMs: INSPECT_TIMEOUT_MS });
  const { Pid: pid = 0 } = found.State;
  // An agent in a container has other process IDs than the engine.
  const isVisible = (await readProcessFile(pid, "cgroup")).includes(id);
  const mounts = isVisible ? await readProcessFile(pid, "mountinfo") : "";
  // With containerd's image store, only the mount of the root directory names the layer.
  const layer = found.GraphDriver?.Data?.UpperDir ?? /^(?:\S+ ){4}\/ .*[ ,]upperdir=([^,\s]+)/m.exec(mounts)?.[1];
  // The engine's rotated logs are beside the current one, unless the job has chosen the file.
  const logs = found.LogPath?.includes(id) ? path.dirname(found.LogPath) : undefined;
  const own = [layer, logs].filter((directory) => directory !== undefined);
  const volumes = (found.Mounts ?? []).flatMap(({ Source, RW }) => (RW && Source ? [Source] : []));
  const process = isVisible ? { pid } : {};
  if (isKept) return { ...process, keptPaths: [...volumes, ...own] };
  const root = layer === undefined ? await layerRoot() : undefined;
  if (root === undefined) return { ...process, keptPaths: volumes, ephemeralPaths: own };
  // A layer on btrfs or ZFS is a snapshot, of which only the engine knows the changed part.
  const { SizeRw: bytes = 0 } = await engine.json<InspectedStorage>({ path: `/containers/${id}/json?size=1` });
  return { ...process, keptPaths: volumes, ephemeralPaths: own, measuredLayer: { directory: root, bytes } };
}

const readProcessFile = (pid: number, name: string): Promise<string> =>
  readFile(`/proc/${pid}/${name}`, "utf8").catch(() => "");
