import { type KeyObject, randomBytes } from "node:crypto";
import { createReadStream, createWriteStream, lstatSync, openSync, renameSync, rmSync, statSync } from "node:fs";
import { open } from "node:fs/promises";
import { pipeline, type Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline as pipeToEnd } from "node:stream/promises";
import { constants, createGunzip, gunzipSync } from "node:zlib";

import { errorMessage } from "@steppe/shared";

import { errors, fileReason } from "../../errors.js";
import { refuseDash } from "../../file.js";
import type { Invocation } from "../../invocation.js";
import { printRow } from "../../objects/object-output.js";
import type { Row } from "../../objects/row.js";
import { type ShowProgress, withByteCount, withProgressLine } from "../../progress-line.js";
import { readPrivateKey } from "../keyring/recovery-key.js";
import { readStatus } from "./status.js";

/** An archive's first file, its metadata, ends within this many bytes. */
const HEAD_BYTES = 64 * 1024;
const TAR_HEADER_BYTES = 512;
/** The first tar header ends within this many bytes of the compressed file. */
const COMPRESSED_HEADER_BYTES = 4096;
const GUNZIP_CHUNK_BYTES = 256 * 1024;
const INTERRUPTS = ["SIGINT", "SIGTERM"] as const;

interface SnapshotMetadata extends Row {
  readonly Configuration: { readonly Servers: readonly { readonly Address: string }[] };
  readonly RecoveryKey?: string;
}

export async function saveSnapshot(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const path = invocation.args[0] ?? `nomad-state-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}.snap`;
  if (path === "-" && out.live) throw errors.invalid({ reason: "a snapshot is binary: redirect it, or name a file" });
  if (path !== "-") await requireReplaceable(path);
  const headers = await withProgressLine(async (onProgress) => {
    const response = await api.stream("saveSnapshot", { timeoutMs: 0, onProgress });
    if (path === "-") await pipeToEnd(withByteCount(response, "Downloading", onProgress), out.stream, { end: false });
    else await writeAtomically(path, response, onProgress);
    return response.headers;
  });
  if (path !== "-") out.line(`State file written to ${path}`);
  if ((headers["x-steppe-recovery-key"] ?? "none") === "none")
    invocation.note(
      "Warning: no recovery key opens this snapshot, so its variables are lost if all servers are. " +
        "Run `steppe operator recovery-key create FILE`, and save again.",
    );
  return 0;
}

export async function requireReplaceable(path: string): Promise<void> {
  const reason = "it exists, and is not a snapshot: choose another name, or delete it first";
  if (!(await isReplaceable(path))) throw errors.unwritten({ path, reason });
}

/** A backup script replaces its last snapshot, or the empty file of `mktemp`. A recovery key must never be replaced. */
async function isReplaceable(path: string): Promise<boolean> {
  const existing = statSync(path, { throwIfNoEntry: false });
  if (existing?.isFile() !== true || existing.size === 0) return true;
  // Only the start is read, so a snapshot that is damaged further on is replaced too.
  const start = await buffer(createReadStream(path, { end: COMPRESSED_HEADER_BYTES - 1 }));
  try {
    return (await metadataSize(gunzipSync(start, { finishFlush: constants.Z_SYNC_FLUSH }))) !== undefined;
  } catch {
    return false;
  }
}

/** A download that fails leaves the previous file intact. A device such as /dev/stdout is written directly. */
export async function writeAtomically(path: string, source: Readable, show: ShowProgress): Promise<void> {
  const isFile = lstatSync(path, { throwIfNoEntry: false })?.isFile() ?? true;
  // Two saves to one path may overlap, also from different machines or containers.
  const unfinished = isFile ? `${path}.${randomBytes(4).toString("hex")}.unfinished` : path;
  const interrupt = (signal: NodeJS.Signals): void => {
    rmSync(unfinished, { force: true });
    // The listener is gone by now, so the signal ends the process.
    process.kill(process.pid, signal);
  };
  if (isFile) for (const signal of INTERRUPTS) process.once(signal, interrupt);
  try {
    // A stream opens its file later, which could be after a failed download has tried to delete it.
    // Without the flush, a power failure after the rename could leave neither the old snapshot nor the new one.
    const target = isFile ? { fd: openSync(unfinished, "wx", 0o600), flush: true } : { mode: 0o600 };
    await pipeToEnd(withByteCount(source, "Downloading", show), createWriteStream(unfinished, target));
    if (isFile) renameSync(unfinished, path);
  } catch (error) {
    source.destroy();
    if (isFile) rmSync(unfinished, { force: true });
    throw errors.unwritten({ path, reason: fileReason(error) }, error);
  } finally {
    for (const signal of INTERRUPTS) process.off(signal, interrupt);
  }
}

/** `-` is the standard input. */
async function openSnapshot(path: string): Promise<Readable> {
  if (path === "-") return process.stdin;
  const file = await open(path).catch((error: unknown) => {
    throw errors.file({ path, reason: fileReason(error) }, error);
  });
  return file.createReadStream();
}

export async function restoreSnapshot(invocation: Invocation): Promise<number> {
  await restoreFile(invocation, invocation.arg(0), invocation.flags.list("key").map(readPrivateKey));
  return 0;
}

export async function restoreFile(invocation: Invocation, path: string, keys: readonly KeyObject[]): Promise<void> {
  const { api, flags, out } = invocation;
  const drill = flags.switch("drill") || undefined;
  // A leader that is too old for backups would ignore `drill`, and run the jobs. This request fails there.
  if (drill) await readStatus(invocation);
  const encodedKeys = keys.map((key) => key.export({ type: "pkcs8", format: "der" }).toString("base64"));
  const request = {
    raw: await openSnapshot(path),
    query: { force: flags.switch("force") || undefined, drill, require_keys: true },
    headers: keys.length > 0 ? { "x-steppe-keys": encodedKeys.join(",") } : {},
    timeoutMs: 0,
  };
  const response = await withProgressLine((onProgress) =>
    api.stream("restoreSnapshot", { ...request, onProgress }),
  ).catch(explainInterruption);
  response.resume();
  out.line("Snapshot Restored");
  if (drill) out.line("This is a drill: all jobs are stopped, and there are no alerts, certificate orders or backups.");
  const { "x-steppe-unreadable-keys": rootKeys, "x-steppe-unreadable-variables": variables } = response.headers;
  if (rootKeys === undefined && keys.length > 0) invocation.note("Warning: the leader is too old to use -key.");
  else if (Number(rootKeys ?? 0) > 0)
    invocation.note(
      `Warning: the servers cannot open ${String(rootKeys)} root keys, with ${String(variables)} variables. ` +
        "Restore again with -key and the recovery key.",
    );
}

/** A leader that survives explains the interruption. These errors are of the connection, or of another server. */
function explainInterruption(error: unknown): never {
  const text = errorMessage(error);
  if (text.startsWith("No cluster leader (")) throw errors.restoreNotBegun({}, error);
  const { code = "" } = ((error as Error).cause ?? error) as NodeJS.ErrnoException;
  const isLost = ["ECONNRESET", "EPIPE", "ETIMEDOUT"].includes(code) || text.includes("may or may not have been done");
  throw isLost ? errors.restoreUnconfirmed({}, error) : error;
}

/** With `-key`, exits with 1 unless the keys open every root key that a restore needs. */
export async function inspectSnapshot(invocation: Invocation): Promise<number> {
  const path = invocation.arg(0);
  const keys = invocation.flags.list("key").map(readPrivateKey);
  // The check of the keys reads the snapshot a second time.
  if (keys.length > 0) refuseDash(path, "with -key, the snapshot");
  if (keys.length > 0 && statSync(path, { throwIfNoEntry: false })?.isFile() === false)
    throw errors.file({ path, reason: "with -key it is read twice, so save it in a regular file first" });
  const metadata = await withProgressLine((show) => readMetadata(path, show));
  const contents = keys.length > 0 ? await withProgressLine((show) => tryKeys(path, keys, show)) : undefined;
  if (!(await invocation.printed({ ...metadata, ...contents }))) {
    const { Configuration, RecoveryKey = "none", ...rest } = metadata;
    const Servers = Configuration.Servers.map((server) => server.Address);
    printRow(invocation, { ...rest, Servers, RecoveryKey, ...contents });
    if (contents?.UnreadableKeys === 0) invocation.out.line("The key opens this snapshot.");
  }
  if (contents === undefined || contents.UnreadableKeys === 0) return 0;
  const { UnreadableKeys: rootKeys, UnreadableVariables: variables } = contents;
  throw errors.invalid({ reason: `the key does not open ${rootKeys} of the root keys, with ${variables} variables` });
}

const gunzip = (path: string): AsyncIterable<Buffer> =>
  pipeline(
    path === "-" ? process.stdin : createReadStream(path),
    createGunzip({ chunkSize: GUNZIP_CHUNK_BYTES }),
    () => undefined,
  );

async function tryKeys(path: string, keys: readonly KeyObject[], show: ShowProgress) {
  const { inspectArchive } = await import("@steppe/agent");
  const tar = withByteCount(gunzip(path), "Trying the keys", show);
  const { heapBytes, variables, unreadable } = await inspectArchive(tar, keys).catch((error: unknown) => {
    throw errors.file({ path, reason: errorMessage(error) }, error);
  });
  return {
    HeapBytes: heapBytes,
    Variables: variables,
    UnreadableKeys: unreadable.keys,
    UnreadableVariables: unreadable.variables,
  };
}

/** The size in the first tar header, or undefined unless that is the header of the metadata. */
async function metadataSize(head: Buffer): Promise<number | undefined> {
  const { Header } = await import("tar");
  try {
    const { path, size } = new Header(head);
    return path === "metadata.json" || path === "meta.json" ? size : undefined;
  } catch {
    return undefined;
  }
}

/** Reads the whole file, and verifies the checksums as a restore does. */
async function readMetadata(path: string, show: ShowProgress): Promise<SnapshotMetadata> {
  // The server's code takes long to load, so the other commands of this file do not import it.
  const { verifyArchive } = await import("@steppe/agent");
  let head = Buffer.alloc(0);
  async function* keepingHead(): AsyncGenerator<Buffer> {
    for await (const chunk of withByteCount(gunzip(path), "Checking", show)) {
      if (head.length < HEAD_BYTES) head = Buffer.concat([head, chunk]);
      yield chunk;
    }
  }
  try {
    await verifyArchive(keepingHead());
  } catch (error) {
    const isFileError = (error as NodeJS.ErrnoException).syscall !== undefined;
    const problem = (await metadataSize(head)) === undefined ? "it is not a snapshot" : "the snapshot is damaged";
    const reason = isFileError ? fileReason(error) : `${problem} (${errorMessage(error)})`;
    throw errors.file({ path, reason }, error);
  }
  const size = await metadataSize(head);
  if (size === undefined) throw errors.file({ path, reason: "it is not a snapshot" });
  return JSON.parse(head.subarray(TAR_HEADER_BYTES, TAR_HEADER_BYTES + size).toString()) as SnapshotMetadata;
}
