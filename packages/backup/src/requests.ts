import { createPrivateKey, type KeyObject } from "node:crypto";
import { Readable } from "node:stream";

import { sleep } from "@steppe/shared";

import type { ServerContext } from "@steppe/server-context";
import {
  type ApiRequest,
  type ApiResponse,
  bodyResponse,
  httpErrors,
  type ParsedRequest,
  staleMeta,
  type StreamResult,
  withChanges,
} from "@steppe/pipeline";
import type { Envelope } from "./archive.js";
import { archiveErrors } from "./errors.js";
import { withProgress } from "./progress.js";
import { restoreArchive } from "./restore.js";
import { saveState } from "./save.js";

/** Private keys for a restore, separated by commas. The leader uses them once and never stores them. */
const KEYS_HEADER = "x-steppe-keys";
/** Marks a request that a follower has forwarded, so that it is not forwarded again. */
const TO_LEADER_HEADER = "x-steppe-to-leader";
const LEADER_WAIT_MS = 5000;
const RETRY_MS = 50;

/** Responds with a snapshot: the leader's, or this server's own if the request is `stale`. */
export async function saveSnapshot(
  context: ServerContext,
  request: ParsedRequest,
  envelope: Envelope = "steppe",
): Promise<StreamResult | ApiResponse> {
  const { raft } = context;
  if (request.mode !== "stale") {
    const forwarded = await forwardUnlessLeader(context, request.source);
    if (forwarded !== undefined) return forwarded;
    await raft.readIndex();
  }
  const saved = await withProgress(context.clock, request.source, (progress) => saveState(context, progress, envelope));
  const { stream, digest, sizeBytes, index, recoveryKey = "none" } = saved;
  const { knownLeader, lastContactMs } = staleMeta(raft);
  return {
    stream,
    contentType: "application/x-gzip",
    headers: {
      Digest: `sha-256=${digest}`,
      "Content-Length": String(sizeBytes),
      "X-Nomad-Index": String(index),
      "X-Nomad-Knownleader": String(knownLeader),
      "X-Nomad-Lastcontact": String(lastContactMs),
      "X-Steppe-Recovery-Key": recoveryKey,
    },
  };
}

/** Replaces the whole state by the snapshot in the request's body. */
export async function restoreSnapshot(context: ServerContext, { source, query }: ParsedRequest): Promise<ApiResponse> {
  const forwarded = await forwardUnlessLeader(context, source);
  if (forwarded !== undefined) return forwarded;
  const body = source.bodyStream ?? Readable.from(source.body === undefined ? [] : [source.body]);
  const options = {
    keys: parseKeys(source.header(KEYS_HEADER) ?? ""),
    force: query.bool("force") ?? false,
    requiresKeys: query.bool("require_keys") ?? false,
    isDrill: query.bool("drill") ?? false,
  };
  const { index, unreadable } = await withProgress(context.clock, source, (progress) =>
    restoreArchive(context, body, { ...options, progress }),
  );
  return bodyResponse(200, Buffer.alloc(0), "", {
    "X-Nomad-Index": String(index),
    "X-Steppe-Unreadable-Keys": String(unreadable.keys),
    "X-Steppe-Unreadable-Variables": String(unreadable.variables),
  });
}

function parseKeys(header: string): KeyObject[] {
  const parse = (text: string): KeyObject =>
    createPrivateKey({ key: Buffer.from(text, "base64"), type: "pkcs8", format: "der" });
  try {
    return header === "" ? [] : header.split(",").map(parse);
  } catch {
    // Without the cause, which could quote the key.
    throw archiveErrors.keyInvalid();
  }
}

/** Returns the leader's response, or undefined if this server is the leader. @throws `noLeader` */
async function forwardUnlessLeader(context: ServerContext, source: ApiRequest): Promise<ApiResponse | undefined> {
  const { raft, clock, operations } = context;
  const deadlineMs = clock.monotonicMs() + LEADER_WAIT_MS;
  while (!raft.isLeader()) {
    if (source.header(TO_LEADER_HEADER) !== undefined) throw httpErrors.noLeader();
    if (raft.leader() !== undefined)
      return operations.forwardToLeader(withChanges(source, { headers: { [TO_LEADER_HEADER]: "1" } }));
    if (clock.monotonicMs() > deadlineMs) throw httpErrors.noLeader();
    await sleep(clock, RETRY_MS);
  }
  return undefined;
}
