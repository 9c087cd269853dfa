import { Readable } from "node:stream";

import {
  LOG_TYPES,
  type LogFile,
  type LogOrigin,
  type LogQuery,
  logQueryParameters,
  type LogSource,
  NODE_LOGS_ATTRIBUTE,
  NODE_LOGS_PATH,
  type NodeLogFrame,
  readFrames,
  readNodeLogs,
} from "@steppe/job-logs";
import { type ApiRequest, withChanges, withUrl } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { BACKGROUND, StatusError } from "@steppe/shared";
import { type Allocation, clientTerminal, type Node, TaskStateName } from "@steppe/structs";

/** Each look at an older node costs a request for each output. */
const OLDER_NODE_POLL_MS = 1000;
const NOT_FOUND = 404;

/** One client's request for a job's logs. */
export interface JobLogsRequest {
  readonly context: ServerContext;
  readonly source: ApiRequest;
  readonly namespace: string;
  readonly jobId: string;
  /** Allocations from before this index belong to an earlier job of the same name. */
  readonly createIndex: number;
  readonly query: LogQuery;
  /** The job's allocations on a node, as of the last look at the state. */
  readonly allocationsOn: (nodeId: string) => readonly Allocation[];
}

export interface NodeConnection {
  readonly request: JobLogsRequest;
  readonly node: Node;
  readonly query: LogQuery;
  readonly signal: AbortSignal;
  /** Called for a sign of life that brings no batch. */
  readonly onResponse: () => void;
}

interface OlderConnection extends NodeConnection {
  openRequests: number;
}

export const mergesLogs = (node: Node | undefined): boolean => node?.Attributes[NODE_LOGS_ATTRIBUTE] === "true";

/** The frames of one node. */
export async function* connectToNode(connection: NodeConnection): AsyncGenerator<NodeLogFrame[]> {
  const { request, node, query, signal } = connection;
  if (mergesLogs(node)) {
    const { namespace, jobId: job, createIndex } = request;
    const parameters = { ...logQueryParameters(query), namespace, job, create_index: String(createIndex) };
    yield* readFrames(await get(connection, NODE_LOGS_PATH, parameters));
    return;
  }
  // An older agent serves only files. The server reads them as a node would, and so applies the pattern itself.
  const { clock, state } = request.context;
  const older: OlderConnection = { ...connection, openRequests: 0 };
  const sources = (): LogSource[] => request.allocationsOn(node.ID).flatMap((alloc) => sourcesOf(older, alloc));
  // The time that the server spends on a pattern is no silence of the node.
  const beat = (): void => void (older.openRequests === 0 && connection.onResponse());
  const heartbeat = clock.every(OLDER_NODE_POLL_MS, beat, BACKGROUND);
  try {
    const options = { sources, query, namespace: request.namespace, clock, signal, pollMs: OLDER_NODE_POLL_MS };
    for await (const frames of readNodeLogs(options)) {
      yield frames;
      // An upgraded agent serves files too, so nothing else would end this connection. The next one gets exact times.
      if (frames.some((frame) => "Through" in frame) && mergesLogs(state.get("nodes", node.ID))) return;
    }
  } finally {
    heartbeat.clear();
  }
}

/** @throws `StatusError`, and the errors of `NodeAgents.serve` */
async function get(
  { request, node, signal, onResponse }: NodeConnection,
  path: string,
  parameters: Record<string, string>,
): Promise<Readable> {
  const url = `${path}?${new URLSearchParams(parameters).toString()}`;
  const changes = { signal, headers: { "accept-encoding": undefined } };
  const { status, body } = await request.context.nodeAgents.serve(
    node,
    withChanges(withUrl(request.source, url), changes),
  );
  const stream = body instanceof Readable ? body : Readable.from(typeof body === "string" ? Buffer.from(body) : body);
  if (status === 200 || status === NOT_FOUND) onResponse();
  if (status !== 200) throw new StatusError(status, (await readAll(stream)).toString().slice(0, 200));
  return stream;
}

async function readAll(stream: Readable): Promise<Buffer> {
  return Buffer.concat((await stream.toArray()) as Buffer[]);
}

function sourcesOf(connection: OlderConnection, alloc: Allocation): LogSource[] {
  const { task, type } = connection.query;
  const types = LOG_TYPES.filter((each) => type === "" || each === type);
  const about = { JobID: alloc.JobID, AllocID: alloc.ID, AllocName: alloc.Name };
  return Object.keys(alloc.TaskStates ?? {})
    .filter((name) => task === "" || name === task)
    .flatMap((Task) => types.map((Type) => olderNodeSource(connection, { ...about, Task, Type })));
}

interface FileInfo {
  readonly Name: string;
  readonly Size: number;
  readonly FileMode: string;
  readonly ModTime: string;
}

/** An output behind the file routes of an older node. It has no marks, so its lines get the times of their files. */
function olderNodeSource(connection: OlderConnection, origin: LogOrigin): LogSource {
  const { state, clock } = connection.request.context;
  const prefix = `${origin.Task}.${origin.Type}.`;
  const fetchIfExists = async (route: string, parameters: Record<string, string>): Promise<Buffer | undefined> => {
    connection.openRequests++;
    try {
      return await readAll(await get(connection, `/v1/client/fs/${route}/${origin.AllocID}`, parameters));
    } catch (error) {
      if (error instanceof StatusError && error.statusCode === NOT_FOUND) return undefined;
      throw error;
    } finally {
      connection.openRequests--;
    }
  };
  const taskState = (): string => {
    const alloc = state.get("allocations", origin.AllocID);
    return alloc && !clientTerminal(alloc) ? (alloc.TaskStates?.[origin.Task]?.State ?? "") : TaskStateName.dead;
  };
  const toFile = ({ Name, Size, ModTime }: FileInfo): LogFile => {
    const modifiedMs = Math.max(0, Math.min(Date.parse(ModTime) || 0, Math.floor(clock.nowMs())));
    return { index: Number(Name.slice(prefix.length)), size: Size, modifiedMs, createdMs: 0 };
  };
  return {
    origin,
    files: async (fromIndex = 0) =>
      (JSON.parse((await fetchIfExists("ls", { path: "alloc/logs" }))?.toString() ?? "[]") as FileInfo[])
        .filter(({ Name }) => Name.startsWith(prefix) && /^\d{1,15}$/.test(Name.slice(prefix.length)))
        .filter(({ FileMode }) => FileMode.startsWith("-"))
        .map(toFile)
        .filter(({ index }) => index >= fromIndex)
        .sort((a, b) => a.index - b.index),
    read: async (index, start, length) => {
      const range = { path: `alloc/logs/${prefix}${index}`, offset: String(start), limit: String(length) };
      // The limit 0 would mean the whole file.
      return (length > 0 ? await fetchIfExists("readat", range) : undefined) ?? Buffer.alloc(0);
    },
    marks: () => Promise.resolve([]),
    isRunning: () => taskState() === TaskStateName.running,
    hasEnded: () => taskState() === TaskStateName.dead,
  };
}
