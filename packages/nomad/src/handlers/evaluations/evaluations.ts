import { compileFilter, filterRowSchemas } from "@steppe/api";
import { appendTo } from "@steppe/shared";
import { jobKeyOf, type ReadView, SCHEDULER_CONFIG_KEY } from "@steppe/state";
import {
  decode,
  EvalDeleteRequestSchema,
  type Evaluation,
  type EvaluationStub,
  evaluationStub,
  terminalStatus,
} from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { listSource, type ParsedRequest } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { allocationsOf } from "../allocations/allocations.js";
import { requireNamespace } from "../authorization.js";
import { checkIDPrefix, parseID } from "../ids.js";
import { readMeta } from "../response-meta.js";

/** The maximum number of related evaluations in a response. */
const RELATED_MAX = 500;
/** The maximum number of evaluations that one log entry deletes. */
const DELETED_PER_ENTRY = 5000;

/** Evaluations: listing, counting and reading them. */
export const evaluationHandlers = {
  listEvaluations: (_view, { query }) => {
    const job = query.get("job") ?? "";
    const status = query.get("status") ?? "";
    if (query.get("filter") && (job || status)) throw errors.filterAlone();
    checkIDPrefix("eval", query.get("prefix"));
    const where = (row: Evaluation) => (!job || row.JobID === job) && (!status || row.Status === status);
    return listSource({
      table: "evaluations",
      order: "created",
      stub: (row) => row,
      ...(job || status ? { where } : {}),
      variant: JSON.stringify([job, status]),
    });
  },

  deleteEvaluations: async (context, request) => {
    const { EvalIDs, Filter: filter } = decode(EvalDeleteRequestSchema, request.body ?? {});
    const ids = EvalIDs ?? [];
    if (ids.length === 0 && filter === "") throw errors.evalDeleteNothing();
    if (ids.length > 0 && filter !== "") throw errors.evalDeleteBoth();
    const { state } = context;
    if (state.get("schedulerConfig", SCHEDULER_CONFIG_KEY)?.PauseEvalBroker !== true)
      throw errors.evalDeleteNotPaused();
    const toDelete = filter === "" ? ids.map((id) => deletable(state, id)) : matching(state, filter, request);
    let [count, index] = [0, 0];
    for (let start = 0; start < toDelete.length; start += DELETED_PER_ENTRY) {
      const evalIDs = toDelete.slice(start, start + DELETED_PER_ENTRY);
      const written = await context.propose("evalDelete", { evalIDs, allocIDs: [] });
      count += written.result.count;
      index = written.index;
    }
    return { data: { Count: count, Index: index }, ...(index > 0 ? { index } : {}) };
  },

  countEvaluations: (view, request) => {
    const index = view.tableIndex("evaluations");
    return { data: { Count: count(view, request), ...readMeta(index) }, index };
  },

  getEvaluation: (view, request) => {
    const id = parseID("eval", request.params.id);
    const row = view.get("evaluations", id);
    if (!row) return { missing: "eval not found", index: view.rowIndex("evaluations", id) };
    requireNamespace(request, row);
    if (!request.query.bool("related")) return { row, index: row.ModifyIndex };
    const relatives = related(view, row);
    const data = relatives.length === 0 ? row : withRelated(row, relatives);
    // The related evaluations can change while the row itself does not.
    const index = relatives
      .map((other) => other.ModifyIndex)
      .reduce((most, each) => Math.max(most, each), row.ModifyIndex);
    return { data, index };
  },

  listEvaluationAllocations: (view, request) => {
    const id = parseID("eval", request.params.id);
    return allocationsOf(view, request, "byEval", id, view.get("evaluations", id));
  },
} satisfies Partial<Handlers>;

/** Returns the ID if the evaluation may be deleted. @throws 400, 404, 409 */
function deletable(view: ReadView, text: string): string {
  const id = parseID("eval", text);
  if (!view.get("evaluations", id)) throw errors.evalDeleteUnknown({ id });
  if (!isUnused(view, id)) throw errors.evalDeleteInUse({ id });
  return id;
}

/** An evaluation is in use while one of its allocations is not terminal. */
const isUnused = (view: ReadView, id: string): boolean =>
  view.byIndex("allocations", "byEval", id).every(terminalStatus);

/** The IDs of the evaluations that match a filter, except for those that are in use. */
function matching(view: ReadView, text: string, { namespace }: ParsedRequest): string[] {
  const filter = compileFilter(text, filterRowSchemas["evaluations"]);
  const everywhere = namespace === "*";
  const found: string[] = [];
  for (const row of view.scan("evaluations")) {
    if ((everywhere || row.Namespace === namespace) && filter.matches(row) && isUnused(view, row.ID))
      found.push(row.ID);
  }
  return found;
}

function count(view: ReadView, { query, namespace, identity, endpoint }: ParsedRequest): number {
  const text = query.get("filter");
  const filter = text ? compileFilter(text, filterRowSchemas["evaluations"]) : undefined;
  const everywhere = namespace === "*";
  const allowed = everywhere && identity.allowsEverywhere(endpoint.capability);
  if (allowed && !filter) return view.count("evaluations");
  let total = 0;
  for (const row of view.scan("evaluations")) {
    if (everywhere ? !allowed && !identity.allows(endpoint.capability, row.Namespace) : row.Namespace !== namespace) {
      continue;
    }
    if (!filter || filter.matches(row)) total++;
  }
  return total;
}

/** All evaluations that precede or follow this one, directly or transitively. */
function related(view: ReadView, start: Evaluation): EvaluationStub[] {
  const ofJob = view.byIndex("evaluations", "byJob", jobKeyOf(start));
  const byId = new Map(ofJob.map((row) => [row.ID, row]));
  const successors = new Map<string, string[]>();
  for (const row of ofJob) {
    if (row.PreviousEval) appendTo(successors, row.PreviousEval, row.ID);
  }
  const seen = new Set([start.ID]);
  const found: EvaluationStub[] = [];
  const queue: Evaluation[] = [start];
  for (let row = queue.shift(); row && found.length < RELATED_MAX; row = queue.shift()) {
    const links = [row.NextEval, row.PreviousEval, row.BlockedEval, ...(successors.get(row.ID) ?? [])];
    for (const id of links) {
      const next = id ? byId.get(id) : undefined;
      if (!next || seen.has(next.ID)) continue;
      seen.add(next.ID);
      found.push(evaluationStub(next));
      queue.push(next);
    }
  }
  return found;
}

const withRelated = (row: Evaluation, relatives: EvaluationStub[]): Evaluation => ({ ...row, RelatedEvals: relatives });
