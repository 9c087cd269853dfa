import { parseLogQuery, writeFrames } from "@steppe/job-logs";
import { errorMessage } from "@steppe/shared";
import { jobKey } from "@steppe/state";

import { errors } from "../../errors.js";
import { MergedLogs } from "../../logs/merged-logs.js";
import type { Handlers } from "../nomad-context.js";

/** The logs of all tasks of a job, merged into one stream in order of time. */
export const jobLogHandlers = {
  streamJobLogs: async (context, { namespace, params, source, query: parameters }) => {
    const { clock, logger } = context;
    const query = parseLogQuery(parameters, clock.nowMs());
    // Any server may receive this request, so catch up with the leader first.
    await context.raft.readIndex();
    const job = context.state.get("jobs", jobKey(namespace, params.id));
    if (!job) throw errors.unknownJob({ jobID: params.id });
    const request = { context, source, namespace, jobId: job.ID, createIndex: job.CreateIndex, query };
    const stream = writeFrames(
      (signal) => new MergedLogs(request, signal).batches(),
      clock,
      source.signal,
      (error) => logger.error(`reading the logs of job ${params.id}: ${errorMessage(error)}`),
    );
    return { stream, contentType: "application/json", headers: { "Cache-Control": "no-cache" } };
  },
} satisfies Partial<Handlers>;
