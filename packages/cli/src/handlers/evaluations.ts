import { errors } from "../errors.js";
import { idText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { askForConfirmation } from "../objects/confirmation.js";
import { noteJobElsewhere } from "../objects/other-namespaces.js";
import { listPage } from "../objects/paging.js";
import { resolveId } from "../objects/resolve.js";
import { printAllocations } from "../objects/tables.js";
import { targetId } from "../objects/target.js";
import { failureLines } from "./deployments/monitor.js";

export async function listEvaluations(invocation: Invocation): Promise<number> {
  const { flags, out, verbose } = invocation;
  const rows = await listPage(invocation, "listEvaluations", {
    query: { filter: flags.text("filter"), job: flags.text("job"), status: flags.text("status") },
  });
  if (rows.length === 0) await noteJobElsewhere(invocation);
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) out.line("No evals found");
  else
    out.table(
      ["ID", "Priority", "Triggered By", "Job ID", "Namespace", "Node ID", "Status", "Placement Failures"],
      rows.map((row) => [
        idText(row.ID, verbose),
        row.Priority,
        row.TriggeredBy,
        row.JobID,
        row.Namespace,
        idText(row.NodeID, verbose),
        row.Status,
        row.Status === "blocked" ? "N/A - In Progress" : Object.keys(row.FailedTGAllocs ?? {}).length > 0,
      ]),
    );
  return 0;
}

export async function showEvaluation(invocation: Invocation): Promise<number> {
  const { api, flags, out, verbose } = invocation;
  if (invocation.args.length === 0) return listEvaluations(invocation);
  const id = await resolveId(api, "evaluation", invocation.arg(0));
  if (flags.switch("monitor")) return (await import("./deployments/monitor.js")).monitorRelease(invocation, id);
  const one = await api.request("getEvaluation", { id });
  if (await invocation.printed(one)) return 0;
  const failures = Object.entries(one.FailedTGAllocs ?? {});
  out.pairs([
    ["ID", idText(one.ID, verbose)],
    ["Create Time", timeText(one.CreateTime)],
    ["Modify Time", timeText(one.ModifyTime)],
    ["Status", one.Status],
    ["Status Description", one.StatusDescription || one.Status],
    ["Type", one.Type],
    ["TriggeredBy", one.TriggeredBy],
    ["Job ID", one.JobID],
    ["Namespace", one.Namespace],
    ["Node ID", idText(one.NodeID, verbose)],
    ["Priority", one.Priority],
    ["Placement Failures", failures.length > 0],
    ["Previous Eval", idText(one.PreviousEval, verbose)],
    ["Next Eval", idText(one.NextEval, verbose)],
    ["Blocked Eval", idText(one.BlockedEval, verbose)],
  ]);
  for (const [group, metric] of failures) {
    out.line(`\nTask Group "${group}":`);
    for (const line of failureLines(metric)) out.line(`  * ${line}`);
  }
  const allocations = await api.request("listEvaluationAllocations", { id });
  out.line();
  out.heading("Allocations");
  printAllocations(invocation, allocations);
  return 0;
}

export async function deleteEvaluations(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const filter = flags.text("filter");
  if (filter !== undefined && invocation.args.length > 0)
    throw errors.invalid({ reason: "give either evaluations or -filter" });
  const EvalIDs: string[] = [];
  for (const given of invocation.args) EvalIDs.push(await targetId(invocation, "evaluation", given));
  const what = filter === undefined ? `${EvalIDs.length} evaluation(s)` : "all evaluations that match the filter";
  if (!(await askForConfirmation(invocation, `Delete ${what}?`))) return 1;
  const body = filter === undefined ? { EvalIDs } : { Filter: filter };
  const { Count } = await api.request("deleteEvaluations", { body });
  out.line(`Successfully deleted ${Count} evaluation(s)`);
  return 0;
}
