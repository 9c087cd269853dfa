// Copies a running PostgreSQL with its own tool, which needs neither a pause nor room for a copy.
import { realpath, stat } from "node:fs/promises";
import { posix } from "node:path";
import { PassThrough } from "node:stream";

import type { ExecProcess } from "@steppe/drivers";
import { confined, type DiskSpace, diskSpace, isWithin, linuxErrors, runChild } from "@steppe/linux";
import { pause } from "@steppe/shared";
import type { SavedVolume } from "@steppe/structs";

import { diskLimits, MIB } from "../config/disk-limits.js";
import { execInTask } from "../tasks/exec-in-task.js";
import { errors } from "./errors.js";
import { progressText, type Workspace } from "./workspace.js";
import type { Writer } from "./writers.js";

const ARCHIVE = "base.tar";
const DETECT_TIMEOUT_MS = 30_000;
const TAIL_BYTES = 16 * 1024;
/** A base backup begins a new WAL segment at its start and at its end. The third is for other writes meanwhile. */
const WAL_BYTES = 3 * 16 * MIB;
/** With less free space, the node could take the writing of one segment for a task that fills the disk. */
const MARGIN_BYTES_MAX = 160 * MIB;
/** From version 13 on the archive ends with a manifest, and that with this field. */
const LAST_FIELD = '"Manifest-Checksum"';

/** The file `postmaster.pid` names the server's directory, port and socket. */
const DETECT = `
{ read -r _; read -r directory; read -r _; read -r port; read -r sockets; } <"$1/postmaster.pid"
[ "$directory" -ef "$1" ]
[ -S "$sockets/.s.PGSQL.$port" ]
read -r version <"$1/PG_VERSION"
[ "$version" -ge 13 ]
command -v pg_basebackup >/dev/null`;

/** The variables are those of the usual images. */
const CONNECT = `${DETECT}
[ -z "$POSTGRES_USER_FILE" ] || POSTGRES_USER=$(cat "$POSTGRES_USER_FILE")
[ -z "$POSTGRES_PASSWORD_FILE" ] || POSTGRES_PASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
export PGPASSWORD="\${POSTGRES_PASSWORD:-$PGPASSWORD}"
export PGHOST="$sockets" PGPORT="$port" PGUSER="\${POSTGRES_USER:-postgres}"`;

export interface PostgresServer {
  /** The data directory within the volume, as `/a/b`, or "". */
  readonly path: string;
  readonly bytesMax: number;
  /** Runs one of its client programs in the task. */
  readonly run: (client: string) => Promise<ExecProcess>;
}

/** The one server that runs on the volume, whatever its image is called. */
export async function findPostgres(
  directory: string,
  writers: readonly Writer[],
  signal: AbortSignal,
): Promise<PostgresServer | undefined> {
  const paths: string[] = [];
  const find = ["find", ".", "-maxdepth", "3", "-regex", "[-./_0-9A-Za-z]*/postmaster.pid", "-printf", "%h\n"];
  const onLine = (line: string): unknown => paths.length < 2 && paths.push(line.slice(1));
  if (writers.length > 0) await runChild(["env", `--chdir=${directory}`, ...find], { signal, onLine, codes: [0, 1] });
  const [path = ""] = paths;
  for (const { handle, destination } of paths.length === 1 ? writers : []) {
    const exec = handle?.exec?.bind(handle);
    if (!handle || !exec || destination === undefined) continue;
    const command = (script: string): string[] => ["sh", "-ec", script, "sh", posix.join("/", destination, path)];
    const { code } = await execInTask(handle, command(DETECT), DETECT_TIMEOUT_MS);
    // A file system can compress its files.
    const bytesMax = 10 * ((await diskSpace(directory)).bytes.total || Infinity);
    if (code === 0)
      return { path, bytesMax, run: (client) => exec({ command: command(`${CONNECT}\nexec ${client}`), tty: false }) };
  }
  return undefined;
}

/** PostgreSQL exits if it cannot write its log. @throws `baseBackupFailed` */
export function checkRoomForLog({ total, available }: DiskSpace, minFreeMB: number | undefined): void {
  const neededBytes = WAL_BYTES + Math.min(diskLimits("bytes", total, minFreeMB).minFree, MARGIN_BYTES_MAX);
  if (total === 0 || available >= neededBytes) return;
  const [needed, free] = [Math.ceil(neededBytes / MIB), Math.floor(available / MIB)];
  throw errors.baseBackupFailed({
    reason: `it was not started, because the database needs ${needed} MiB for its log, and the node's disk has ${free} MiB free`,
  });
}

/**
 * The archive gets the log at its end, and a checkpoint before that would recycle it. A temporary slot prevents that,
 * and ends with the input of `psql`, also if the agent dies. If there is no slot, a short backup still works.
 * @throws `baseBackupFailed`
 */
export async function savePostgres(
  workspace: Workspace,
  server: PostgresServer,
  name: string,
  tags: readonly string[],
) {
  const holder = await server.run("psql -Xw -v ON_ERROR_STOP=1 replication=true");
  try {
    const isReady = new Promise<void>((resolve) => holder.stdout.on("data", () => resolve()).on("end", resolve));
    holder.stderr?.resume();
    holder.stdin.on("error", () => undefined);
    holder.stdin.write(
      `CREATE_REPLICATION_SLOT steppe_${Math.round(workspace.clock.nowMs())} TEMPORARY PHYSICAL RESERVE_WAL;\n`,
    );
    await pause(workspace.clock, DETECT_TIMEOUT_MS, workspace.signal, isReady);
    return await saveArchive(workspace, server, name, tags);
  } finally {
    holder.stdin.end();
  }
}

async function saveArchive(workspace: Workspace, server: PostgresServer, name: string, tags: readonly string[]) {
  const started = await server.run("pg_basebackup -w -D - -F tar -X fetch -c fast");
  let [bytes, reason] = [0, ""];
  started.stdin.end();
  started.stderr?.on("data", (chunk: Buffer) => (reason = `${reason}${chunk.toString()}`.slice(0, 300)));
  async function* archive(): AsyncGenerator<Buffer> {
    let tail: Buffer = Buffer.alloc(0);
    for await (const chunk of started.stdout as AsyncIterable<Buffer>) {
      tail = (chunk.length < TAIL_BYTES ? Buffer.concat([tail, chunk]) : chunk).subarray(-TAIL_BYTES);
      bytes += chunk.length;
      if (bytes > server.bytesMax) throw errors.baseBackupFailed({ reason: "its output is far larger than the disk" });
      yield chunk;
    }
    // The engine's connection can break after the command has exited with 0.
    if ((await started.exited) !== 0 || !tail.includes(LAST_FIELD) || tail.subarray(-1024).some(Boolean))
      throw errors.baseBackupFailed({ reason: reason.replace(/\s+/g, " ").trim() || "its output is incomplete" });
  }
  try {
    const snapshot = await workspace.restic(`Uploading ${name}`).saveStream(ARCHIVE, archive(), tags);
    return { path: server.path, snapshot, bytes };
  } catch (error) {
    started.kill();
    throw error;
  }
}

/** The task has written the archive, so `tar` runs as the directory's owner, without any capability. */
export async function restorePostgres(
  workspace: Workspace,
  saved: SavedVolume,
  volume: string,
  signal: AbortSignal,
): Promise<void> {
  const directory = await realpath(`${volume}${saved.PostgresPath}`);
  if (!isWithin(await realpath(volume), directory)) throw linuxErrors.escapesDirectory({ path: saved.PostgresPath });
  const { uid, gid } = await stat(directory);
  const user = ["setpriv", `--reuid=${uid}`, `--regid=${gid}`, "--clear-groups", "--bounding-set=-all"];
  const tar = ["tar", "-xp", "--ignore-zeros", "--no-same-owner", "-C", "/data"];
  const [input, failed] = [new PassThrough(), new AbortController()];
  const either = AbortSignal.any([signal, failed.signal]);
  const restic = workspace.restic(`Downloading ${saved.Name}`, either);
  const parts: Promise<unknown>[] = [
    restic.restoreStream(saved.PostgresSnapshot, ARCHIVE, input).then(() => input.end()),
    runChild([...confined({ root: workspace.root, write: { "/data": directory } }), ...user, ...tar], {
      input: counted(input, (bytes) => workspace.report(progressText(`Downloading ${saved.Name}`, bytes, saved.Bytes))),
      signal: either,
    }),
  ];
  await Promise.all(parts.map((part) => part.catch((error: unknown) => failed.abort(error))));
  either.throwIfAborted();
  await stat(`${directory}/backup_manifest`);
}

async function* counted(chunks: AsyncIterable<Buffer>, report: (bytes: number) => void): AsyncGenerator<Buffer> {
  let bytes = 0;
  for await (const chunk of chunks) {
    report((bytes += chunk.length));
    yield chunk;
  }
}
