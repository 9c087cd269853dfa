// Redis loads one file, whose name its image can change. If that file is missing, it starts empty without an error.
import { lstat, readFile } from "node:fs/promises";
import { posix } from "node:path";

import type { TaskHandle } from "@steppe/drivers";
import { mountAt, readMountTable } from "@steppe/linux";

import { execInTask } from "../../tasks/exec-in-task.js";
import type { TaskContext } from "../hook.js";
import { firstEntries, type Place } from "./places.js";
import type { Server } from "./servers.js";

const ASK_TIMEOUT_MS = 3000;
const ASK = [
  "sh",
  "-c",
  "for key in save dbfilename; do redis-cli config get $key || valkey-cli config get $key; done",
];
const NO_SNAPSHOTS = /--save *(""|''|--|$)/;
const SNAPSHOT = /^(?!temp-).*\.r?db$/;
/** Network file systems do not record every read. */
const RECORDS_READS = /^(ext4|xfs|btrfs)$/;

/** A setting is undefined if the server does not say. */
export interface RedisSettings {
  readonly savesSnapshots: boolean | undefined;
  readonly snapshotName: string | undefined;
}

interface Snapshot {
  readonly name: string;
  readonly size: number;
  readonly mtimeMs: number;
  readonly atimeMs: number;
}

/** A Redis that demands a password does not say whether it saves, so its arguments decide. */
export async function askRedis(handle: TaskHandle, { task, environment }: TaskContext): Promise<RedisSettings> {
  const { output } = await execInTask(handle, ASK, ASK_TIMEOUT_MS);
  const words = [environment.interpolateValue([task.Config?.["entrypoint"], task.Config?.["args"]])].flat(2).join(" ");
  const rules = /^save\n(.*)/m.exec(output)?.[1];
  const byArguments = output.includes("NOAUTH") || NO_SNAPSHOTS.test(words) ? !NO_SNAPSHOTS.test(words) : undefined;
  return {
    savesSnapshots: rules === undefined ? byArguments : /^\d/.test(rules),
    snapshotName: /^dbfilename\n(.+)/m.exec(output)?.[1],
  };
}

/** The file with the data of the server that had used `old`, if the one that began at `startMs` has not loaded it. */
export async function skippedFile(
  server: Server,
  old: Place,
  startMs: number,
  ask: () => Promise<RedisSettings>,
): Promise<string | undefined> {
  if (server.log) {
    // Redis 7 moves the single log of an older version into a directory.
    const isSameLog = old.log === server.log || old.log === posix.basename(server.log);
    if (old.log === undefined || isSameLog) return undefined;
    return old.log || (await snapshotsOf(server))[0]?.name;
  }
  const { savesSnapshots, snapshotName } = await ask();
  if (savesSnapshots === false) return undefined;
  const snapshots = await snapshotsOf(server, snapshotName);
  // A server that saves does so when it stops, so older files are copies. Another service may write there too.
  const recent = snapshots.filter(({ mtimeMs }) => mtimeMs >= Date.parse(old.user?.startedAt ?? ""));
  if (old.log && recent.length === 0) return old.log;
  for (const snapshot of recent.length > 0 ? recent : snapshots) {
    const isSkipped = snapshotName === undefined ? await isUnread(server, snapshot) : snapshotName !== snapshot.name;
    if (!isSkipped || snapshot.mtimeMs >= startMs) return undefined;
  }
  return snapshots[0]?.name;
}

/** The newest comes first. */
async function snapshotsOf({ pid, directory }: Server, ownName?: string): Promise<Snapshot[]> {
  const path = `/proc/${pid}/root${directory}`;
  const entries = (await firstEntries(path)).filter(({ name }) => name === ownName || SNAPSHOT.test(name));
  const files = await Promise.all(entries.map(async ({ name }) => ({ ...(await lstat(`${path}/${name}`)), name })));
  return files.sort((a, b) => b.mtimeMs - a.mtimeMs);
}

/** True only if the kernel's records prove it: the bytes that the process has read, or the file's time of access. */
async function isUnread({ pid, directory }: Server, { size, atimeMs, mtimeMs }: Snapshot): Promise<boolean> {
  const counters = await readFile(`/proc/${pid}/io`, "utf8").catch(() => "");
  if (Number(/^rchar: (\d+)/m.exec(counters)?.[1]) < size) return true;
  const mount = mountAt(await readMountTable(pid), directory);
  return (
    mount !== undefined && RECORDS_READS.test(mount.type) && !mount.options.includes("noatime") && atimeMs <= mtimeMs
  );
}
