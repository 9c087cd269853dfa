import { changedJob, explain, type Explanation, SchedulerCache, type WhatIf } from "@steppe/scheduler";
import { approvedCount, jobKey, jobKeyOf, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  any,
  type Constraint,
  decodeInput,
  EvalTrigger,
  formatErrors,
  int,
  type Job,
  list,
  ConstraintSchema,
  ptr,
  str,
  struct,
  validateJob,
} from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import type { Handlers } from "../nomad-context.js";
import type { ParsedRequest } from "@steppe/pipeline";
import { errorMessage, EventLoopSlices } from "@steppe/shared";
import { errors } from "../../errors.js";
import { allocationProblems, PROBLEMS_MAX } from "../allocations/allocation-problems.js";
import { requireNamespace } from "../authorization.js";
import { parseID } from "../ids.js";
import { consulWarnings } from "../services/consul-checks.js";
import { checkVaultUse } from "../vault.js";
import { problemFacts } from "./job-statuses.js";
import { describeStrandedVolumes } from "./stranded-volumes.js";
import { describeMoves, describeRollingRestarts, domainStatuses, jobEvaluation } from "@steppe/leader";
import { describeServiceNames } from "../services/service-ownership.js";

/** The default and the maximum of `?nodes=`: the number of near misses and placements to list. */
const DEFAULT_NODES = 5;
const MAX_NODES = 50;
const MAX_WHAT_IF_LENGTH = 16_384;

const WhatIfSchema = struct("WhatIf", {
  Group: str(),
  Task: str(),
  Count: ptr(int()),
  Resources: any<WhatIf["Resources"] | null>(),
  Datacenters: list(str()),
  NodePool: str(),
  AddConstraints: list(ConstraintSchema),
  RemoveConstraints: list(ConstraintSchema),
});

/** Explains placements and placement failures. The receiving server does the work, which spares the leader. */
export const whyHandlers = {
  explainJob: async (context, request) => {
    const view = context.state.snapshotView();
    const job = view.get("jobs", jobKey(request.namespace, request.params.id));
    if (!job) throw errors.jobNotFound();
    return { data: await explainPlacement(context, request, view, job, undefined) };
  },

  explainEvaluation: async (context, request) => {
    const id = parseID("eval", request.params.id);
    const view = context.state.snapshotView();
    const evaluation = view.get("evaluations", id);
    if (!evaluation) throw errors.evaluationNotFound();
    requireNamespace(request, evaluation);
    const recorded = {
      EvalID: id,
      Status: evaluation.Status,
      TriggeredBy: evaluation.TriggeredBy,
      BlockedEval: evaluation.BlockedEval ?? "",
      FailedTGAllocs: evaluation.FailedTGAllocs ?? null,
      AwaitedJobs: evaluation.AwaitedJobs ?? null,
      QueuedAllocations: evaluation.QueuedAllocations ?? null,
    };
    const job = view.get("jobs", jobKeyOf(evaluation));
    const now = job ? await explainPlacement(context, request, view, job, id) : purgedJobExplanation(view, evaluation);
    return { data: { ...recorded, ...now } };
  },
} satisfies Partial<Handlers>;

/** The explanation for a purged job, of which only the evaluation's own record is left. */
function purgedJobExplanation(view: ReadView, { JobID, Namespace }: { JobID: string; Namespace: string }): Explanation {
  const Notes = ["the job is gone"];
  return { JobID, Namespace, JobVersion: 0, SnapshotIndex: view.index, WhatIf: null, Notes, Groups: [] };
}

async function explainPlacement(
  context: ServerContext,
  request: ParsedRequest,
  view: ReadView,
  job: Job,
  evalID: string | undefined,
): Promise<Explanation> {
  const { clock, random } = context;
  const whatIf = whatIfOf(request.query.get("what_if"), job);
  const maxNodes = Math.min(Math.max(request.query.integer("nodes") ?? DEFAULT_NODES, 1), MAX_NODES);
  // A caller without `node:read` sees only how many nodes fail and why, not which ones.
  const namesNodes = request.identity.allows("node:read");
  const config = view.get("schedulerConfig", SCHEDULER_CONFIG_KEY);
  const scope = { nowMs: clock.nowMs(), random, config, cache: new SchedulerCache() };
  const evaluation = jobEvaluation(context, job, EvalTrigger.jobRegister);
  const slices = new EventLoopSlices(clock);
  const explanation = await slices.run(explain(view, job, evaluation, scope, { maxNodes, whatIf, evalID, namesNodes }));
  const allocs = view.byIndex("allocations", "byJob", jobKey(job.Namespace, job.ID));
  const vault = checkVaultUse(context, job);
  const problems = allocationProblems(problemFacts(view, job, scope.nowMs));
  const stranded = new Map<string, string>();
  for (const { Name, Missing, Fitting } of explanation.Groups) {
    const text = Missing > 0 && Fitting === 0 && !whatIf ? describeStrandedVolumes(view, job, Name) : undefined;
    if (text !== undefined) stranded.set(Name, text);
  }
  return {
    ...explanation,
    Groups: explanation.Groups.map((group) => ({
      ...group,
      // What the other nodes lack is beside the point, and a change that suits one of them would leave the data behind.
      ...(stranded.has(group.Name) && {
        Summary: stranded.get(group.Name) ?? "",
        Filters: [],
        NearestMisses: [],
        SmallestChange: null,
      }),
      Problems: problems.filter(({ Group }) => Group === group.Name).slice(0, PROBLEMS_MAX),
    })),
    Notes: [
      ...stranded.values(),
      ...explanation.Notes,
      ...describeRollingRestarts(job, allocs, (group) => approvedCount(view, job, group)),
      ...describeMoves(allocs),
      ...vault.errors,
      ...vault.warnings,
      ...consulWarnings(context, job),
      ...describeServiceNames(view, job),
      ...domainStatuses(view, job, scope.nowMs).map(({ Summary }) => Summary),
    ],
  };
}

/** Parses `?what_if=`. @throws 400 if it is not JSON, names something unknown, or makes the job invalid */
function whatIfOf(text: string | undefined, job: Job): WhatIf | undefined {
  if (!text) return undefined;
  if (text.length > MAX_WHAT_IF_LENGTH) throw errors.whatIf({ reason: `longer than ${MAX_WHAT_IF_LENGTH} characters` });
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw errors.whatIf({ reason: errorMessage(error) }, error);
  }
  const given = decodeInput(WhatIfSchema, parsed) as Record<string, unknown>;
  const whatIf = Object.fromEntries(
    Object.entries(given).filter(([, value]) => value !== null && value !== undefined && value !== ""),
  ) as WhatIf;
  if (Object.keys(whatIf).length === 0) throw errors.whatIf({ reason: `it changes none of ${WHAT_IF_KEYS}` });
  checkAmounts(whatIf);
  const change = {
    ...whatIf,
    ...(whatIf.AddConstraints ? { AddConstraints: whatIf.AddConstraints.map(canonicalConstraint) } : {}),
    ...(whatIf.RemoveConstraints ? { RemoveConstraints: whatIf.RemoveConstraints.map(canonicalConstraint) } : {}),
  };
  const verdict = validateJob(changedJob(job, change));
  if (verdict.errors.length > 0) throw errors.whatIf({ reason: formatErrors(verdict.errors) });
  return change;
}

/** Fills in a constraint's defaults, as for a stored job. */
function canonicalConstraint({ LTarget, RTarget, Operand }: Partial<Constraint>): Constraint {
  return { LTarget: LTarget ?? "", RTarget: RTarget ?? "", Operand: Operand ?? "=" };
}

const WHAT_IF_KEYS = "Count, Resources, Datacenters, NodePool, AddConstraints, RemoveConstraints";
const AMOUNTS: readonly string[] = ["CPU", "Cores", "MemoryMB", "MemoryMaxMB", "DiskMB"];

function checkAmounts({ Count, Resources }: WhatIf): void {
  if (Count !== undefined && Count < 0) throw errors.whatIf({ reason: "Count is negative" });
  if (Resources !== undefined && (typeof Resources !== "object" || Array.isArray(Resources)))
    throw errors.whatIf({ reason: "Resources must be an object" });
  for (const [key, value] of Object.entries(Resources ?? {})) {
    if (!AMOUNTS.includes(key)) throw errors.whatIf({ reason: `Resources accepts ${AMOUNTS.join(", ")}, not ${key}` });
    if (!Number.isInteger(value)) throw errors.whatIf({ reason: `${key} must be a whole number` });
  }
}
