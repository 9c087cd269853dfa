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
import { createArchive } from "../snapshot/archive.js";
import { restoreArchive } from "../snapshot/restore.js";

/** Set on a request that another server of the region took this one to lead for: it is not passed on again. */
const TO_LEADER_HEADER = "x-steppe-to-leader";
const LEADER_WAIT_MS = 5000;
const RETRY_MS = 50;

/** The whole state, from the leader unless `stale`. */
export async function saveSnapshot(
  context: ServerContext,
  request: ParsedRequest,
): Promise<StreamResult | ApiResponse> {
  const { raft, state, clock, random, operations } = context;
  if (request.mode !== "stale") {
    const elsewhere = await passedToLeader(context, request.source);
    if (elsewhere !== undefined) return elsewhere;
    await raft.readIndex();
  }
  const chunks = state.snapshotChunks();
  const term = raft.term();
  const archive = await createArchive({
    directory: operations.archiveDirectory,
    id: random.uuid(),
    chunks,
    metadata: {
      Version: 1,
      ID: `${term}-${chunks.index}-${clock.nowMs()}`,
      Index: chunks.index,
      Term: term,
      Configuration: {
        Servers: raft.configuration().map(({ id, address, voter }) => ({
          Suffrage: voter ? "Voter" : "Nonvoter",
          ID: id,
          Address: address,
        })),
      },
    },
    nowMs: clock.nowMs(),
  });
  const { knownLeader, lastContactMs } = staleMeta(raft);
  return {
    stream: archive.stream,
    contentType: "application/x-gzip",
    headers: {
      Digest: `sha-256=${archive.digest}`,
      "Content-Length": String(archive.sizeBytes),
      "X-Nomad-Index": String(chunks.index),
      "X-Nomad-Knownleader": String(knownLeader),
      "X-Nomad-Lastcontact": String(lastContactMs),
    },
  };
}

/** Replaces the whole state, on the leader. */
export async function restoreSnapshot(context: ServerContext, { source }: ParsedRequest): Promise<ApiResponse> {
  const elsewhere = await passedToLeader(context, source);
  if (elsewhere !== undefined) return elsewhere;
  const body = source.bodyStream ?? Readable.from(source.body === undefined ? [] : [source.body]);
  const { index } = await restoreArchive(context, body, context.operations.archiveDirectory);
  return bodyResponse(200, Buffer.alloc(0), "", { "X-Nomad-Index": String(index) });
}

/** The leader's answer; undefined where this server leads. @throws `noLeader` */
async function passedToLeader(context: ServerContext, source: ApiRequest): Promise<ApiResponse | undefined> {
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
