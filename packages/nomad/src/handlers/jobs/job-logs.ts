import { LOG_RANGES_HEADER, parseLogQuery, writeFrames } from "@steppe/job-logs";
import { errorMessage, NS_PER_MS } from "@steppe/shared";
import { jobKey, rememberedRuns } from "@steppe/state";

import { errors } from "../../errors.js";
import { MergedLogs } from "../../logs/merged-logs.js";
import type { Handlers } from "../nomad-context.js";

/** The logs of all tasks of a job, merged into one stream in order of time. */
export const jobLogHandlers = {
  streamJobLogs: (context, { namespace, params, source, query: parameters }) => {
    const { clock, logger } = context;
    const asked = parseLogQuery(parameters, clock.nowMs());
    const key = jobKey(namespace, params.id);
    const job = context.state.get("jobs", key);
    const runs = job ? [] : rememberedRuns(context.state, key);
    if (!job && runs.length === 0) throw errors.unknownJob({ jobID: params.id });
    // A collected job has no index left, so its first run tells it from a purged job of the same name.
    const firstRunMs = runs.reduce((ms, { SubmitTime }) => Math.min(ms, SubmitTime / NS_PER_MS), Infinity);
    const query = job ? asked : { ...asked, sinceMs: Math.max(asked.sinceMs ?? 0, Math.floor(firstRunMs)) };
    const request = { context, source, namespace, jobId: params.id, createIndex: job?.CreateIndex ?? 0, query };
    const stream = writeFrames(
      (signal) => new MergedLogs(request, signal).batches(),
      clock,
      source.signal,
      (error) => logger.error(`reading the logs of job ${params.id}: ${errorMessage(error)}`),
    );
    return {
      stream,
      contentType: "application/json",
      headers: { "Cache-Control": "no-cache", [LOG_RANGES_HEADER]: "true" },
    };
  },
} satisfies Partial<Handlers>;
