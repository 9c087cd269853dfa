// One region's part in a registration: it prepares its copy, and registers or drops it as the coordinator decides.
import { secretOf } from "@steppe/access";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { EventLoopSlices, SteppeError } from "@steppe/shared";
import { jobKey, keepCounts, type PreparedJob } from "@steppe/state";
import { heldServiceNames, type JobPrepareResponse, type RegionOutcome, regionsOf } from "@steppe/structs";

import { errors } from "../../errors.js";
import type { Handlers } from "../nomad-context.js";
import { admitServiceNames, claimServiceNames } from "../services/service-ownership.js";
import { changesIn, isCallerGlobal, RegionClient } from "./multiregion-calls.js";
import { type Admission, admitRegistration, readRegistration } from "./registration.js";
import { draftJob } from "./job-draft.js";
import { submitterField } from "./submitter.js";

const CHANGE_ID = /^[\da-f-]{36}$/;

export const isRefusal = (error: unknown): boolean => error instanceof SteppeError && error.status < 499;

/** For the `catch` of a proposal that a region cannot make before all its servers are upgraded. */
export function undefinedIfOlder(error: unknown): undefined {
  if (error instanceof SteppeError && error.code === "olderServer") return undefined;
  throw error;
}

export const multiregionHandlers = {
  listMultiregionChanges: (view, { namespace, query }) => ({
    data: changesIn(view, namespace, query.get("job") ?? ""),
    index: view.tableIndex("multiregionChanges", "preparedJobs"),
  }),

  prepareMultiregionJob: async (context, request) => {
    const [ChangeID, Coordinator] = [request.query.get("change") ?? "", request.query.get("coordinator") ?? ""];
    if (!CHANGE_ID.test(ChangeID)) throw errors.changeIDInvalid();
    requireRegions(context, [Coordinator]);
    const slices = new EventLoopSlices(context.clock);
    slices.begin();
    const { body, input } = await slices.run(readRegistration(context, request));
    const draft = await slices.run(draftJob(context, request.namespace, input));
    const admission = admitRegistration(context, request, body, draft);
    return { data: await prepare(context, request, admission, { ChangeID, Coordinator }) };
  },

  finishMultiregionJob: async (context, request) => {
    const { query, namespace } = request;
    const key = jobKey(namespace, query.get("job") ?? "");
    const prepared = context.state.get("preparedJobs", key);
    if (prepared && prepared.ChangeID === query.get("change")) {
      // The copy was admitted with the permissions of the token that prepared it.
      if (prepared.Submitter !== (submitterField(context, request).submitter ?? "")) throw errors.changeOfOther();
      await finish(context, prepared, query.bool("commit") ?? false);
    }
    return { data: outcomeOf(context, key, query.get("hash") ?? "") };
  },
} satisfies Partial<Handlers>;

/** @throws 400 */
export function requireRegions({ regions }: ServerContext, names: readonly string[]): void {
  const known = regions.names();
  for (const region of names)
    if (!known.includes(region)) throw errors.regionUnknown({ region, known: known.join(", ") });
}

/** @throws what a registration would, and 409 while another change of the job is undecided */
export async function prepare(
  context: ServerContext,
  request: ParsedRequest,
  { payload, warnings }: Admission,
  change: Pick<PreparedJob, "ChangeID" | "Coordinator">,
): Promise<JobPrepareResponse> {
  const { job, evaluation, submission = null, submitter = "", enforceIndex = null, retriedIndex } = payload;
  const key = jobKey(job.Namespace, job.ID);
  const earlier = context.state.get("preparedJobs", key);
  if (earlier) await makeWay(new RegionClient(context, job.Namespace, () => secretOf(request)), earlier);
  const existing = context.state.get("jobs", key);
  if (existing && payload.preserveCounts) keepCounts(job, existing);
  const prepared = {
    ...change,
    Job: job,
    Evaluation: evaluation,
    Submission: submission,
    Submitter: submitter,
    IsCallerGlobal: isCallerGlobal(context, request),
    ...(retriedIndex !== undefined && { RetriedIndex: retriedIndex }),
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  const stored = await context.propose("multiregionPrepare", { prepared, enforceIndex }).catch(undefinedIfOlder);
  const IsPrepared = stored !== undefined;
  return { IsPrepared, Regions: regionsOf(existing), Warnings: warnings, EvalID: evaluation?.ID ?? "" };
}

/** Finishes an earlier change. One that this region can no longer register must not keep out its correction. */
async function makeWay(client: RegionClient, earlier: PreparedJob): Promise<void> {
  const isCommitted = await readDecision(client, earlier).catch(() => undefined);
  if (isCommitted === undefined) return;
  try {
    await finish(client.context, earlier, isCommitted);
  } catch (error) {
    if (!isRefusal(error)) throw error;
    await finish(client.context, earlier, false);
  }
}

/** Whether the change is committed, or undefined if it is undecided. The coordinator keeps no row of an undone one. */
export async function readDecision(client: RegionClient, prepared: PreparedJob): Promise<boolean | undefined> {
  const { Coordinator, ChangeID, Job: job } = prepared;
  const known = client.context.regions.names();
  if (!known.includes(Coordinator)) {
    // The decision has been retired with its region. Another region that has the version proves a commit.
    const others = regionsOf(job).filter((name) => name !== job.Region && known.includes(name));
    const copies = await Promise.all(others.map((name) => client.job(name, job.ID)));
    return copies.some((copy) => copy?.Stop === job.Stop && copy.Multiregion?.Hash === job.Multiregion?.Hash);
  }
  const rows = await client.changes(Coordinator, job.ID);
  const status = rows?.Changes.find(({ ID }) => ID === ChangeID)?.Status;
  return !rows || status === "preparing" ? undefined : status === "committed";
}

/** Registers or drops a prepared copy. @throws 4xx if another job has taken one of its names meanwhile */
export async function finish(context: ServerContext, prepared: PreparedJob, isCommitted: boolean): Promise<void> {
  const job = { ...prepared.Job };
  if (isCommitted) admitServiceNames(context, job);
  const release = claimServiceNames(context, job.Namespace, isCommitted ? heldServiceNames(job) : []);
  const change = { Namespace: job.Namespace, JobID: job.ID, ID: prepared.ChangeID };
  const payload = { change, isCommitted, UnlistedServices: job.UnlistedServices ?? [] };
  const retry = prepared.RetriedIndex !== undefined && { retriedIndex: prepared.RetriedIndex };
  await context.propose("multiregionFinish", { ...payload, ...retry }).finally(release);
}

/** The loop may have registered the copy already, so the outcome is read from the job. */
export function outcomeOf({ state, config }: ServerContext, key: string, hash: string): RegionOutcome {
  const job = state.get("jobs", key);
  const isCurrent = job?.Multiregion?.Hash === hash;
  return {
    Region: config.region,
    EvalID: "",
    JobModifyIndex: isCurrent ? job.JobModifyIndex : 0,
    IsRemoved: false,
    Error: isCurrent ? "" : `The job was changed in region ${config.region} meanwhile: run it again`,
  };
}
