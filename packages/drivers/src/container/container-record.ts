// What the agent can tell about a container when its engine stops or restarts. An engine that shuts down stops its
// containers, and many programs then exit with 0.
import { mkdir, readFile, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { listPids, readProcessStat } from "@steppe/linux";

import type { HandleState, TaskConfig } from "../contract/driver.js";
import { type Engine, isPodman } from "../engine/engine.js";
import { type ContainerState, inspectContainer } from "./containers.js";
import { isStoredLocally } from "./docker-data-root.js";

export interface ContainerRecord {
  readonly id: string;
  /** Zero if the agent does not see the container's processes. */
  readonly pid: number;
  /** From `engineRun`. Undefined if the engine has not told. */
  readonly engineRun: string | undefined;
}

const fileIn = (stateDirectory: string): string => path.join(stateDirectory, "container.json");

export const readRecord = (stateDirectory: string): Promise<ContainerRecord | undefined> =>
  readFile(fileIn(stateDirectory), "utf8")
    .then((text) => JSON.parse(text) as ContainerRecord)
    .catch(() => undefined);

/** The engines whose containers the agent has found in its `/proc`. */
const localEngines = new WeakSet<Engine>();

/**
 * Returns the container's record, and creates it if there is none. Never rejects.
 * @param runBefore the `engineRun` from before the container was started or inspected
 */
export async function ensureRecord(
  engine: Engine,
  { Id: id, State: { Pid: pid = 0 } }: ContainerState,
  stateDirectory: string,
  runBefore: string | undefined,
): Promise<ContainerRecord> {
  if (await isInContainer(pid, id).catch(() => false)) localEngines.add(engine);
  const known = await readRecord(stateDirectory);
  if (known?.id === id) return known;
  // If the engine has restarted meanwhile, only a container that still runs belongs to its new run.
  const runNow = await engineRun(engine).catch(() => runBefore);
  const found = runNow === runBefore ? undefined : await inspectContainer(engine, id).catch(() => undefined);
  const record = { id, pid: localEngines.has(engine) ? pid : 0, engineRun: found?.State.Running ? runNow : runBefore };
  // It is for the next agent of this boot, so it is not synced. A full disk must not fail the task.
  await mkdir(stateDirectory, { recursive: true, mode: 0o711 })
    .then(() => writeFile(fileIn(stateDirectory), JSON.stringify(record)))
    .catch(() => undefined);
  return record;
}

/** Whether the container's process is known to have ended. It does not ask the engine, and never rejects. */
export async function hasProcessEnded(record: ContainerRecord | undefined): Promise<boolean> {
  return record !== undefined && record.pid > 0 && !(await isInContainer(record.pid, record.id).catch(() => true));
}

/** See `Driver.hasEnded`. */
export async function hasContainerEnded(state: HandleState, { stateDirectory }: TaskConfig): Promise<boolean> {
  const [record, id] = [await readRecord(stateDirectory), String(state["containerId"])];
  if (record?.id === id) return await hasProcessEnded(record);
  // An upgrade or a full disk leaves no record. A missing process proves something only on the container's machine.
  if (!(await isStoredLocally(id))) return false;
  for (const pid of await listPids()) if (await isInContainer(pid, id).catch(() => true)) return false;
  return true;
}

/** Whether an exited container was started before a restart of the engine that no container survives. */
export async function wasStoppedByEngine(
  engine: Engine,
  record: ContainerRecord | undefined,
  hasLostEngine: boolean,
): Promise<boolean> {
  if (record?.engineRun === undefined) return false;
  const hasRestarted = record.engineRun === "" ? hasLostEngine : record.engineRun !== (await engineRun(engine));
  return hasRestarted && !(await engine.json<{ LiveRestoreEnabled?: boolean }>({ path: "/info" })).LiveRestoreEnabled;
}

/**
 * The ID of the default bridge, which Docker creates anew at each start, or "" if that is disabled. A failed request
 * does not show every restart, because systemd holds the socket meanwhile. Podman's containers outlive its service.
 */
export async function engineRun(engine: Engine): Promise<string | undefined> {
  if (isPodman(await engine.version())) return undefined;
  return (await defaultBridge(engine))?.Id ?? "";
}

/** The `engineRun` of a container that has no record, as after an upgrade or on a full disk. */
export async function runOfRecovered(
  engine: Engine,
  { State: state }: ContainerState,
  current: string | undefined,
): Promise<string | undefined> {
  const isEarlier = !state.Running && Date.parse(state.StartedAt ?? "") < (await engineStartedAtMs(engine));
  return isEarlier ? "earlier" : current;
}

/** When Docker has last started, by its own clock. NaN if that is unknown. */
export async function engineStartedAtMs(engine: Engine): Promise<number> {
  return isPodman(await engine.version()) ? NaN : Date.parse((await defaultBridge(engine))?.Created ?? "");
}

async function defaultBridge(engine: Engine): Promise<{ Id: string; Created: string } | undefined> {
  const networks = await engine.json<{ Name: string; Id: string; Created: string }[]>({ path: "/networks" });
  return networks.find(({ Name }) => Name === "bridge");
}

export async function isInContainer(pid: number, id: string): Promise<boolean> {
  const stat = await readProcessStat(pid);
  return stat !== undefined && stat.state !== "Z" && (await readFile(`/proc/${pid}/cgroup`, "utf8")).includes(id);
}
