// `job stop -global`. It stops the job wherever it can, and the other regions read its intention when they return.
import { secretOf } from "@steppe/access";
import { jobEvaluation } from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import { unreleasedField } from "@steppe/scheduler";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, nowNs } from "@steppe/shared";
import { changeKey, jobKey, jobKeyOf, type PayloadOf } from "@steppe/state";
import { EvalTrigger, type Job, type MultiregionChange, needsEvaluation, newChange, regionsOf } from "@steppe/structs";

import { errors } from "../../errors.js";
import { closeQueue } from "./job-queues.js";
import { isCallerGlobal, jobPath, RegionClient } from "./multiregion-calls.js";

/** The intention of a request that stops the job in other regions too. */
export function globalStopOf(context: ServerContext, request: ParsedRequest, job: Job): MultiregionChange | undefined {
  const { state, config, regions, clock, random } = context;
  if (!request.query.bool("global")) return undefined;
  const prepared = state.get("preparedJobs", jobKey(job.Namespace, job.ID));
  const named = [...regionsOf(job), ...regionsOf(prepared?.Job)];
  const Regions = regions.names().filter((name) => name !== config.region && named.includes(name));
  if (Regions.length === 0) return undefined;
  const Status = request.query.bool("purge") ? "purging" : "stopping";
  const IsCallerGlobal = isCallerGlobal(context, request);
  return newChange(job, nowNs(clock), { ID: random.uuid(), Status, Regions, IsCallerGlobal });
}

/** Follows the stop in this region, which has recorded `stop`. @throws 502 unless every region has confirmed it */
export async function stopInOtherRegions(
  context: ServerContext,
  request: ParsedRequest,
  stop: MultiregionChange,
): Promise<void> {
  const client = new RegionClient(context, stop.Namespace, () => secretOf(request));
  const query = {
    purge: stop.Status === "purging",
    no_shutdown_delay: request.query.bool("no_shutdown_delay") ?? false,
  };
  const failures = new Map<string, unknown>();
  await Promise.all(
    stop.Regions.map((region) =>
      client.send(region, "DELETE", jobPath(stop.JobID), query).catch((error: unknown) => failures.set(region, error)),
    ),
  );
  const reasons = [...failures.values()];
  const isDenied = reasons.some((error) => (error as { status?: number }).status === 403);
  const change = context.state.get("multiregionChanges", changeKey(stop));
  if (failures.size === 0) await purgeOwnCopy(context, stop);
  if (change) {
    const Regions = change.Regions.filter((region) => failures.has(region));
    const fields = { Regions, IsCallerGlobal: change.IsCallerGlobal && !isDenied };
    await context.propose("multiregionUpdate", { change, fields: Regions.length > 0 ? fields : null });
  }
  if (failures.size > 0)
    throw errors.stoppedPartly({ region: context.config.region, reasons: reasons.map(errorMessage).join("; ") });
}

/** This region is purged last, because a repeated command needs the job's list of regions. */
export async function purgeOwnCopy(context: ServerContext, stop: MultiregionChange): Promise<void> {
  const job = context.state.get("jobs", jobKeyOf(stop));
  if (stop.Status === "purging" && job?.Stop) await deregisterUnchanged(context, job, true);
}

/** Stops or purges a job, unless it has been changed since it was read, or a change is being prepared. */
export async function deregisterUnchanged(context: ServerContext, job: Job, purge: boolean): Promise<void> {
  if (purge) await closeQueue(context, job);
  const payload: PayloadOf<"jobDeregister"> = {
    namespace: job.Namespace,
    jobID: job.ID,
    purge,
    evaluation: needsEvaluation(job) ? jobEvaluation(context, job, EvalTrigger.jobDeregister) : null,
    submitTimeNs: nowNs(context.clock),
    onlyAtIndex: job.JobModifyIndex,
    ...unreleasedField(context.state, job, { endsCopies: true }),
  };
  await context.propose("jobDeregister", payload);
}
