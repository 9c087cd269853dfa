// What a node may do in a repository: read it, add files, and delete its own locks. All bodies are streamed.
import { createHash, createHmac } from "node:crypto";
import { Readable } from "node:stream";
import { finished } from "node:stream/promises";

import { type ParsedRequest, sameSecret, type StreamResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { defineErrors, errorMessage, SteppeError } from "@steppe/shared";
import { REPOSITORY_HEADERS, type RepositoryAction } from "@steppe/structs";

import { type Grant, hasEnded, openGrant } from "./grants.js";
import { S3Store } from "./s3-store.js";
import { FILE_BYTES_MAX, restStore, type Store } from "./store.js";

const errors = defineErrors({
  grantUnknown: { message: "this server cannot read the node's grant for the repository", status: 401 },
  repositoryDenied: { message: "Permission denied: {reason}", status: 403 },
  grantEnded: { message: "Permission denied: the node's work has ended", status: 403 },
  uploadInvalid: { message: "a file needs a Content-Length, and its name must be its SHA-256", status: 400 },
  // 404 means that the server does not know the node.
  fileMissing: { message: "the repository has no such file", status: 410 },
  fileTooShort: { message: "the stored file is too short", status: 416 },
  storeFailed: { message: "server {server} cannot use the repository: {reason}", status: 424 },
});

interface Call {
  readonly context: ServerContext;
  readonly store: Store;
  readonly grant: Grant;
  readonly file: string;
  readonly request: ParsedRequest;
}

const READABLE = /^(config|(data|index|keys|locks|snapshots)\/[\da-f]{64})$/;
const ADDABLE = /^(data|index|locks|snapshots)\/[\da-f]{64}$/;

const ACTIONS: Record<RepositoryAction, { files: RegExp; run: (call: Call) => Promise<StreamResult | string> }> = {
  list: { files: /^(index|keys|locks|snapshots)$/, run: ({ store, file }) => store.list(file) },
  size: { files: READABLE, run: async (call) => String((await sizeOf(call)) ?? "") },
  read: { files: READABLE, run: read },
  // Only its author knows a file's name before the file exists. A receipt for the upload itself could get lost.
  claim: { files: ADDABLE, run: async (call) => ((await sizeOf(call)) === undefined ? receiptOf(call) : "") },
  add: { files: ADDABLE, run: add },
  unlock: { files: /^locks\/[\da-f]{64}$/, run: unlock },
};

/** The caller has authenticated the node. */
export async function serveRepository(
  context: ServerContext,
  nodeID: string,
  request: ParsedRequest,
): Promise<StreamResult> {
  const [name, file] = [request.query.get("action") ?? "", request.query.get("file") ?? ""];
  const { signal, bodyStream } = request.source;
  const grant = openGrant(context, nodeID, request.header(REPOSITORY_HEADERS.grant));
  if (!grant) throw errors.grantUnknown();
  const action = Object.hasOwn(ACTIONS, name) ? ACTIONS[name as RepositoryAction] : undefined;
  if (!action?.files.test(file)) throw errors.repositoryDenied({ reason: "a node can only read and add backups" });
  // Work that is cancelled still removes its lock.
  if (name !== "unlock" && hasEnded(context, grant)) throw errors.grantEnded();
  try {
    const store = grant.Location.startsWith("s3:") ? new S3Store(grant, signal) : restStore(grant, signal);
    const result = await action.run({ context, store, grant, file, request });
    return typeof result === "string" ? { stream: Readable.from([result]), contentType: "text/plain" } : result;
  } catch (error) {
    if (error instanceof SteppeError) throw error;
    const isRefused = (error as NodeJS.ErrnoException).code === "ECONNREFUSED";
    const reason = isRefused ? "connection refused" : errorMessage(error);
    throw errors.storeFailed({ server: context.config.name, reason });
  } finally {
    bodyStream?.resume();
  }
}

const receiptOf = ({ grant, file }: Call): string => createHmac("sha256", grant.lockKey).update(file).digest("hex");

async function sizeOf({ store, file }: Call): Promise<number | undefined> {
  const { status, headers, body } = await store.send(file, { method: "HEAD" });
  await finished(body.resume());
  if (status === 404) return undefined;
  if (status !== 200 || headers["content-length"] === undefined) throw new Error("it does not report a file's size");
  return Number(headers["content-length"]);
}

async function read({ store, file, request }: Call): Promise<StreamResult> {
  const range = request.query.get("range");
  const { status, headers, body } = await store.send(file, { method: "GET", headers: range ? { Range: range } : {} });
  if (status >= 400) {
    body.destroy();
    throw status === 404 ? errors.fileMissing() : errors.fileTooShort();
  }
  const length = headers["content-length"];
  return { stream: body, contentType: "application/octet-stream", headers: length ? { "Content-Length": length } : {} };
}

/** A file that exists is never written again, because some stores lose it if that upload is interrupted. */
async function add(call: Call): Promise<string> {
  const { store, grant, file, request } = call;
  if (!grant.canAdd) throw errors.repositoryDenied({ reason: "this work only reads" });
  const bytes = Number(request.header("content-length"));
  if (!(bytes > 0 && bytes <= FILE_BYTES_MAX)) throw errors.uploadInvalid();
  const storedBytes = await sizeOf(call);
  const body = Readable.from(verifiedBody(call, bytes), { objectMode: false });
  if (storedBytes === undefined) {
    const headers = { "Content-Length": String(bytes), "Content-Type": "application/octet-stream" };
    const response = await store.send(file, { method: "PUT", headers, body }).finally(() => body.destroy());
    await finished(response.body.resume());
    return "";
  }
  await finished(body.resume());
  if (storedBytes === bytes) return "";
  // The node has shown the true content, so the stored file is the rest of an interrupted upload. restic tries again.
  await remove(call);
  throw new Error("it had kept a part of an earlier upload");
}

/** Withholds the last chunk of a body that does not match its name, so the store never gets a complete request. */
async function* verifiedBody(
  { context, grant, file, request: { source } }: Call,
  bytes: number,
): AsyncGenerator<Buffer> {
  const hash = createHash("sha256");
  const stream = source.bodyStream ?? Readable.from(source.body ? [source.body] : []);
  let missing = bytes;
  try {
    // Destroying the request would close its socket, and the node would not see the error.
    for await (const chunk of stream.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      hash.update(chunk);
      missing -= chunk.length;
      if (missing < 0 || (missing === 0 && !file.endsWith(hash.digest("hex")))) throw errors.uploadInvalid();
      if (hasEnded(context, grant)) throw errors.grantEnded();
      yield chunk;
    }
  } finally {
    stream.resume();
  }
  if (missing > 0) throw errors.uploadInvalid();
}

async function unlock(call: Call): Promise<string> {
  if (!sameSecret(receiptOf(call), call.request.header(REPOSITORY_HEADERS.receipt)))
    throw errors.repositoryDenied({ reason: "the lock is not this node's" });
  await remove(call);
  return "";
}

async function remove({ store, file }: Call): Promise<void> {
  await finished((await store.send(file, { method: "DELETE" })).body.resume());
}
