import { idText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { confirmed } from "./confirmation.js";
import {
  type AllocationStub,
  type DeploymentRow,
  printAllocations,
  printDeployment,
  printDeployments,
} from "./job-status.js";
import { failureLines, type Metric, monitorDeployment } from "./monitor.js";
import { listPage } from "./paging.js";
import { resolveId } from "./resolve.js";

export async function listDeployments(invocation: Invocation): Promise<number> {
  const rows = await listPage<DeploymentRow>(invocation, "/v1/deployments", {
    filter: invocation.flags.text("filter"),
  });
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) invocation.out.line("No deployments found");
  else printDeployments(invocation, rows);
  return 0;
}

export async function showDeployment(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  if (invocation.args.length === 0) return listDeployments(invocation);
  const id = await resolveId(api, "deployment", invocation.arg(0));
  const deployment = await api.get<DeploymentRow>(`/v1/deployment/${id}`);
  if (await invocation.printed(deployment)) return 0;
  printDeployment(invocation, deployment);
  // Whoever watches learns of a failure; that of the watching is the exit code.
  if (flags.switch("monitor")) await monitorDeployment(invocation, id);
  return 0;
}

const DONE: Readonly<Record<string, string>> = {
  fail: "failed",
  pause: "paused",
  resume: "resumed",
  unblock: "unblocked",
  promote: "promoted",
};

/** fail, pause, resume, unblock and promote: one request each, then the deployment is followed. */
export async function changeDeployment(invocation: Invocation): Promise<number> {
  const { api, flags, out, command } = invocation;
  const verb = command.name.split(" ")[1] ?? "";
  const id = await resolveId(api, "deployment", invocation.arg(0));
  const groups = flags.list("group");
  const bodies: Readonly<Record<string, object>> = {
    pause: { DeploymentID: id, Pause: true },
    resume: { DeploymentID: id, Pause: false },
    promote: { DeploymentID: id, ...(groups.length > 0 ? { Groups: groups } : { All: true }) },
    unblock: { DeploymentID: id },
  };
  const path = verb === "resume" ? "pause" : verb;
  const answer = await api.put<{ EvalID: string }>(`/v1/deployment/${path}/${id}`, bodies[verb]);
  if (flags.switch("detach") || verb === "pause") {
    out.line(`Deployment "${id}" ${DONE[verb] ?? verb}`);
    if (answer?.EvalID) out.line(`Evaluation ID: ${answer.EvalID}`);
    return 0;
  }
  const code = await monitorDeployment(invocation, id);
  // A deployment that was told to fail has done what was asked.
  return verb === "fail" ? 0 : code;
}

interface Evaluation {
  ID: string;
  Priority: number;
  TriggeredBy: string;
  Type: string;
  JobID: string;
  Namespace: string;
  NodeID: string;
  DeploymentID: string;
  Status: string;
  StatusDescription: string;
  CreateTime: number;
  ModifyTime: number;
  BlockedEval: string;
  PreviousEval: string;
  NextEval: string;
  FailedTGAllocs: Record<string, Metric> | null;
}

export async function listEvaluations(invocation: Invocation): Promise<number> {
  const { flags, out, verbose } = invocation;
  const rows = await listPage<Evaluation>(invocation, "/v1/evaluations", {
    filter: flags.text("filter"),
    job: flags.text("job"),
    status: flags.text("status"),
  });
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) out.line("No evaluations found");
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
  if (flags.switch("monitor")) return (await import("./monitor.js")).monitorEvaluation(invocation, id);
  const one = await api.get<Evaluation>(`/v1/evaluation/${id}`);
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
  const allocations = await api.get<AllocationStub[]>(`/v1/evaluation/${id}/allocations`);
  out.line();
  out.heading("Allocations");
  printAllocations(invocation, allocations);
  return 0;
}

export async function deleteEvaluations(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const filter = flags.text("filter");
  const EvalIDs = await Promise.all(invocation.args.map((prefix) => resolveId(api, "evaluation", prefix)));
  const what = filter === undefined ? `${EvalIDs.length} evaluation(s)` : "all evaluations that match the filter";
  if (!(await confirmed(invocation, `Delete ${what}?`))) return 1;
  const body = filter === undefined ? { EvalIDs } : { Filter: filter };
  const answer = await api.request<{ Count?: number }>("DELETE", "/v1/evaluations", { body });
  out.line(`Successfully deleted ${answer.data?.Count ?? EvalIDs.length} evaluation(s)`);
  return 0;
}
