import * as path from "node:path";

import type { Endpoint } from "@steppe/api";
import { readTimeMarks } from "@steppe/drivers";
import {
  isRunOf,
  LOG_TYPES,
  type LogQuery,
  type LogSource,
  type LogType,
  NODE_LOGS_PATH,
  type NodeLogFrame,
  parseLogQuery,
  readNodeLogs,
  writeFrames,
} from "@steppe/job-logs";
import { type Clock, errorMessage, type Logger } from "@steppe/shared";

import { LogDirectory } from "../directory/log-directory.js";
import type { AllocationSet } from "../node/allocation-set.js";
import type { DeletedLogs } from "../node/deleted-logs.js";
import type { AllocationRunner } from "../runners/allocation-runner.js";
import { countOf, type NodeRequest, type NodeResponse, streamResponse } from "./message.js";

/** Only servers call this, so it is not in the public endpoint table. */
export const JOB_LOGS_ENDPOINT: Endpoint = {
  method: "GET",
  path: NODE_LOGS_PATH,
  kind: "stream",
  capability: "read-logs|read-fs",
  summary: "A server reads this node's part of the logs of a `job` and its runs.",
};

interface JobLogsOptions {
  readonly allocations: AllocationSet;
  readonly deletedLogs: DeletedLogs;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Streams the lines of all allocations of a job on this node, in order of time. */
export function serveJobLogs(options: JobLogsOptions, request: NodeRequest): NodeResponse {
  const { allocations, deletedLogs, clock, logger } = options;
  const query = parseLogQuery(request.query, clock.nowMs());
  const [namespace, job] = [request.query.get("namespace"), request.query.get("job") ?? ""];
  // A node keeps the files of a purged job, which a later job of the same name must not show.
  const createIndex = countOf(request, "create_index", 0);
  const runners = (): AllocationRunner[] =>
    [...allocations.values()].filter(
      ({ allocation: { Namespace, JobID, Job, TaskGroup, CreateIndex } }) =>
        Namespace === namespace &&
        CreateIndex >= createIndex &&
        (JobID === job || isRunOf(job, Job.ParentID)) &&
        (query.group === "" || TaskGroup === query.group),
    );
  async function* frames(signal: AbortSignal): AsyncGenerator<NodeLogFrame[]> {
    const deletedMs = deletedLogs.endedMs(namespace ?? "", job, createIndex);
    yield [
      {
        Now: new Date(clock.nowMs()).toISOString(),
        Allocations: runners().map(({ id }) => id),
        HasRanges: true,
        ...(deletedMs !== undefined && { DeletedThrough: new Date(deletedMs).toISOString() }),
      },
    ];
    const sources = (): LogSource[] => runners().flatMap((runner) => sourcesOf(runner, query, clock));
    yield* readNodeLogs({ sources, query, namespace, clock, signal });
  }
  const onError = (error: unknown): void =>
    logger.warn("cannot read a job's logs", { job, error: errorMessage(error) });
  return streamResponse("application/json", writeFrames(frames, clock, request.signal, onError));
}

function sourcesOf(runner: AllocationRunner, query: LogQuery, clock: Clock): LogSource[] {
  const types = LOG_TYPES.filter((type) => query.type === "" || type === query.type);
  return [...runner.tasks.keys()]
    .filter((name) => query.task === "" || name === query.task)
    .flatMap((task) => types.map((type) => logSource(runner, task, type, clock)));
}

/** No file stays open between two reads, so a slow client cannot keep removed logs on the disk. */
function logSource(runner: AllocationRunner, name: string, type: LogType, clock: Clock): LogSource {
  const { allocation, directory } = runner;
  async function inLogs<T>(use: (logs: LogDirectory) => Promise<T>): Promise<T | undefined> {
    const logs = await LogDirectory.open(directory);
    return logs && (await use(logs).finally(() => logs.close()));
  }
  return {
    origin: { JobID: allocation.JobID, AllocID: allocation.ID, AllocName: allocation.Name, Task: name, Type: type },
    files: async (fromIndex) => (await inLogs((logs) => logs.files(name, type, fromIndex, clock))) ?? [],
    read: async (index, start, length) =>
      (await inLogs((logs) => logs.read(name, type, index, start, length))) ?? Buffer.alloc(0),
    marks: (index, isReached) => readTimeMarks(path.join(directory.logTimesDirectory(name), type), index, isReached),
    isRunning: () => runner.tasks.get(name)?.running === true || runner.tasks.get(name)?.recovering === true,
    // A restart of the whole allocation also starts the tasks that have ended.
    hasEnded: () => runner.terminal && runner.tasks.get(name)?.dead !== false,
  };
}
