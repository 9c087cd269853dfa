import { nowNs } from "@steppe/shared";
import { jobKey } from "@steppe/state";
import {
  decode,
  EvalTrigger,
  isComposeRun,
  isParameterized,
  isPeriodic,
  type Job,
  JobDispatchRequestSchema,
  JOB_MAX_PRIORITY,
  needsEvaluation,
} from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import type { ParsedRequest, WriteResult } from "@steppe/pipeline";
import type { Handlers } from "../nomad-context.js";
import { dispatchedChild, jobEvaluation, launchPeriodic, unendedLaunch } from "@steppe/leader";
import { errors } from "../../errors.js";
import { writeResult } from "../response-meta.js";
import { requireRegistrationEnabled } from "./registration.js";

/** The largest payload of a dispatch, decoded. */
const PAYLOAD_BYTES_MAX = 16 * 1024;
const ID_PREFIX = /^[a-zA-Z0-9-_]{0,64}$/;

interface Dispatch {
  readonly payload: string | null;
  readonly meta: Readonly<Record<string, string>>;
  readonly idPrefix: string;
  readonly priority: number;
}

/** Launches of periodic and parameterized jobs. */
export const jobLaunchHandlers = {
  forcePeriodicJob: async (context, { params, namespace }) => {
    const job = context.state.get("jobs", jobKey(namespace, params.id));
    if (!job) throw errors.jobNotFound();
    if (!isPeriodic(job)) throw errors.notPeriodic();
    if (isParameterized(job)) throw errors.forceParameterized();
    const launch = isComposeRun(job) ? unendedLaunch(context.state, job) : undefined;
    if (launch !== undefined) throw errors.launchOverlaps({ launch });
    const { index, evaluation } = await launchPeriodic(context, job, context.clock.nowMs(), { forced: true });
    return writeResult(index, { EvalID: evaluation?.ID ?? "", EvalCreateIndex: evaluation ? index : 0 });
  },

  dispatchJob: (context, request) => {
    const body = decode(JobDispatchRequestSchema, request.body ?? {});
    if (body.JobID !== "" && body.JobID !== request.params.id) throw errors.jobIDMismatch();
    return dispatch(context, request, {
      payload: body.Payload || null,
      meta: body.Meta ?? {},
      idPrefix: body.IdPrefixTemplate,
      priority: body.Priority,
    });
  },

  dispatchJobPayload: (context, request) => {
    const { rawBody } = request;
    const payload = rawBody && rawBody.length > 0 ? rawBody.toString("base64") : null;
    return dispatch(context, request, { payload, meta: {}, idPrefix: "", priority: 0 });
  },
} satisfies Partial<Handlers>;

async function dispatch(context: ServerContext, request: ParsedRequest<"id">, input: Dispatch): Promise<WriteResult> {
  requireRegistrationEnabled(context, request);
  const { params, namespace, query } = request;
  const parent = context.state.get("jobs", jobKey(namespace, params.id));
  if (!parent) throw errors.parameterizedNotFound();
  if (!isParameterized(parent)) throw errors.notParameterized({ jobID: parent.ID });
  checkDispatch(parent, input);
  const job = dispatchedChild(parent, {
    ...input,
    idempotencyToken: query.get("idempotency_token") ?? "",
    suffix: context.random.uuid().slice(0, 8),
    nowNs: nowNs(context.clock),
  });
  // A job that is both parameterized and periodic runs on its schedule once it is dispatched, so it gets no evaluation.
  const evaluation = needsEvaluation(job) ? jobEvaluation(context, job, EvalTrigger.jobRegister) : null;
  const { index, result } = await context.propose("jobLaunch", { job, evaluation });
  const created = result.created && evaluation;
  return writeResult(index, {
    DispatchedJobID: result.jobID,
    EvalID: created ? evaluation.ID : "",
    EvalCreateIndex: created ? index : 0,
    JobCreateIndex: result.jobCreateIndex,
  });
}

/** Validates a dispatch against the job's `parameterized` block. @throws 400 with Nomad's text */
function checkDispatch(parent: Job, { payload, meta, idPrefix, priority }: Dispatch): void {
  const { Payload: rule = "optional", MetaRequired, MetaOptional } = parent.ParameterizedJob ?? {};
  if (payload && rule === "forbidden") throw errors.payloadForbidden();
  if (!payload && rule === "required") throw errors.payloadRequired();
  const bytes = payload ? Buffer.byteLength(payload, "base64") : 0;
  if (bytes > PAYLOAD_BYTES_MAX) throw errors.payloadTooLarge({ max: PAYLOAD_BYTES_MAX, bytes });
  const known = new Set([...(MetaRequired ?? []), ...(MetaOptional ?? [])]);
  const unknown = Object.keys(meta)
    .filter((key) => !known.has(key))
    .sort();
  if (unknown.length > 0) throw errors.metaNotPermitted({ keys: unknown.join(" ") });
  const missing = (MetaRequired ?? []).filter((key) => meta[key] === undefined).sort();
  if (missing.length > 0) throw errors.metaMissing({ keys: missing.join(" ") });
  if (!ID_PREFIX.test(idPrefix)) throw errors.dispatchPrefix();
  if (priority < 0 || priority > JOB_MAX_PRIORITY) throw errors.dispatchPriority({ max: JOB_MAX_PRIORITY });
}
