// Redis loads one file, whose name its image can change. If that file is missing, it starts empty without an error.
import { constants, lstat, readFile } from "node:fs/promises";
import { posix } from "node:path";

import type { TaskHandle } from "@steppe/drivers";
import { mountAt, openFileNoFollow, readMountTable } from "@steppe/linux";

import { currentLogFile } from "../../directory/log-files.js";
import { execInTask } from "../../tasks/exec-in-task.js";
import type { TaskContext } from "../hook.js";
import { firstEntries, type Place } from "./places.js";
import type { Server } from "./servers.js";

const DEFAULT_PORT = "6379";
const ASK_TIMEOUT_MS = 3000;
const ASK = "for key in save dbfilename; do redis-cli -p $0 config get $key || valkey-cli -p $0 config get $key; done";
/** The password arrives on stdin, because the engine's events list the arguments. */
const LOG_IN = 'IFS= read -r given; export REDISCLI_AUTH="${given:-${REDIS_PASSWORD:-$VALKEY_PASSWORD}}"';
const OUTPUT_BYTES_MAX = 256 * 1024;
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

/** The file with the old server's data, unless the new server is known to have loaded it. */
export interface Skipped {
  readonly file: string;
  readonly isCertain: boolean;
}

/** If a Redis does not say whether it saves, its arguments decide. */
export async function askRedis(
  handle: TaskHandle,
  { task, environment }: TaskContext,
  port = DEFAULT_PORT,
): Promise<RedisSettings> {
  const words = [environment.interpolateValue([task.Config?.["entrypoint"], task.Config?.["args"]])].flat(2).join(" ");
  let { output } = await execInTask(handle, ["sh", "-c", ASK, port], ASK_TIMEOUT_MS);
  const byArguments = output.includes("NOAUTH") || NO_SNAPSHOTS.test(words) ? !NO_SNAPSHOTS.test(words) : undefined;
  if (output.includes("NOAUTH")) {
    const input = `${passwordIn(words, environment.variables)}\n`;
    ({ output } = await execInTask(handle, ["sh", "-c", `${LOG_IN}; ${ASK}`, port], ASK_TIMEOUT_MS, { input }));
  }
  const rules = /^save\n(.*)/m.exec(output)?.[1];
  return {
    savesSnapshots: rules === undefined ? byArguments : /^\d/.test(rules),
    snapshotName: /^dbfilename\n(.+)/m.exec(output)?.[1],
  };
}

function passwordIn(words: string, variables: Readonly<Record<string, string>>): string {
  const word = /--requirepass ["']?([^\s"']+)/.exec(words)?.[1] ?? "";
  return variables[/^\$\{?(\w+)/.exec(word)?.[1] ?? ""] ?? word;
}

interface Start {
  readonly startMs: number;
  /** How many servers use the directory, or have used it. */
  readonly servers: number;
  readonly context: TaskContext;
  readonly ask: () => Promise<RedisSettings | undefined>;
}

/** Compares a server that has just started with the one that had used `old`. */
export async function findSkipped(server: Server, old: Place, start: Start): Promise<Skipped | undefined> {
  // In a shared directory, a file may belong to the other server.
  const isAlone = start.servers <= 1;
  const own = old.port === server.port ? old.ownSnapshot : undefined;
  const skipped = (file: string | undefined): Skipped | undefined =>
    file ? { file, isCertain: isAlone || own !== undefined } : undefined;
  if (server.log) {
    // Redis 7 moves the single log of an older version into a directory.
    const isSameLog = old.log === server.log || old.log === posix.basename(server.log);
    if (old.log === undefined || isSameLog) return undefined;
    return skipped(old.log || (own ?? (await snapshotsOf(server))[0]?.name));
  }
  const { savesSnapshots, snapshotName } = (await start.ask()) ?? {};
  if (savesSnapshots === false) return undefined;
  const all = await snapshotsOf(server, snapshotName);
  // A server that saves does so when it stops, so older files are copies. Another service may write there too.
  const recent = all.filter(({ name, mtimeMs }) =>
    old.snapshot === undefined ? mtimeMs >= Date.parse(old.user?.startedAt ?? "") : name === old.snapshot,
  );
  if (old.log && (recent.length === 0 || !isAlone)) return skipped(old.log);
  if (own !== undefined && snapshotName !== undefined) return own === snapshotName ? undefined : skipped(own);
  const candidates = recent.length > 0 ? recent : all;
  if (!isAlone) return candidates[0] && { file: candidates[0].name, isCertain: false };
  // A file that was written since the start is this server's own, or that of another service.
  const file = candidates.find(({ mtimeMs }) => mtimeMs < start.startMs)?.name;
  if (file === undefined || candidates.some(({ name }) => name === snapshotName)) return undefined;
  const hasLoaded = snapshotName === undefined && (await reportsLoading(server, start.context));
  const isUsed = ({ atimeMs }: Snapshot): boolean => all.length === 1 || atimeMs >= start.startMs;
  if (hasLoaded && candidates.some(isUsed)) return undefined;
  const unread = await Promise.all(candidates.map((snapshot) => isUnread(server, snapshot)));
  return { file, isCertain: hasLoaded === false || unread.every(Boolean) };
}

/** Whether the server's output says that it has loaded some file. Undefined if it has no lines about its start. */
async function reportsLoading({ pid }: Server, { directory, task }: TaskContext): Promise<boolean | undefined> {
  const innerPid = /^NSpid:.*\t(\d+)$/m.exec(await readFile(`/proc/${pid}/status`, "utf8").catch(() => ""))?.[1];
  const output = await readEnd(await currentLogFile(directory.logs, task.Name, "stdout")).catch(() => "");
  const lines = output.split("\n").filter((line) => line.startsWith(`${innerPid}:`));
  const at = lines.findLastIndex((line) => line.includes("Server initialized"));
  const since = at < 0 ? "" : lines.slice(at).join("\n");
  return since.includes("Ready to accept connections") ? since.includes("DB loaded from") : undefined;
}

async function readEnd(file: string): Promise<string> {
  const handle = await openFileNoFollow(file, constants.O_RDONLY);
  try {
    const position = Math.max((await handle.stat()).size - OUTPUT_BYTES_MAX, 0);
    const { buffer, bytesRead } = await handle.read({ buffer: Buffer.alloc(OUTPUT_BYTES_MAX), position });
    return buffer.toString("latin1", 0, bytesRead);
  } finally {
    await handle.close();
  }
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
