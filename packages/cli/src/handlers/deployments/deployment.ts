import type { BodyOf } from "@steppe/api";

import type { Invocation } from "../../invocation.js";
import { listPage } from "../../objects/paging.js";
import { resolveId } from "../../objects/resolve.js";
import { printDeployments } from "../../objects/tables.js";
import { targetId } from "../../objects/target.js";
import { report } from "../../waiting/verdict.js";
import { printDeployment } from "./deployment-output.js";
import { followDeployment } from "./monitor.js";

export async function listDeployments(invocation: Invocation): Promise<number> {
  const rows = await listPage(invocation, "listDeployments", { query: { filter: invocation.flags.text("filter") } });
  if (await invocation.printed(rows)) return 0;
  if (rows.length === 0) invocation.out.line("No deployments found");
  else printDeployments(invocation, rows);
  return 0;
}

export async function showDeployment(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  if (invocation.args.length === 0) return listDeployments(invocation);
  const id = await resolveId(api, "deployment", invocation.arg(0));
  const deployment = await api.request("getDeployment", { id });
  if (await invocation.printed(deployment)) return 0;
  printDeployment(invocation, deployment);
  return flags.switch("monitor") ? report(invocation, await followDeployment(invocation, id)) : 0;
}

const ACTIONS = {
  fail: { endpoint: "failDeployment", done: "failed" },
  pause: { endpoint: "pauseDeployment", done: "paused" },
  resume: { endpoint: "pauseDeployment", done: "resumed" },
  unblock: { endpoint: "unblockDeployment", done: "unblocked" },
  promote: { endpoint: "promoteDeployment", done: "promoted" },
} as const;
type Verb = keyof typeof ACTIONS;

/** Changes a deployment's state, and then monitors it. */
export async function changeDeployment(invocation: Invocation, verb: Verb): Promise<number> {
  const { api, flags, out } = invocation;
  const given = invocation.arg(0);
  const stopsAllocations = verb === "fail" || verb === "promote";
  const id = await (stopsAllocations ? targetId(invocation, "deployment", given) : resolveId(api, "deployment", given));
  const groups = flags.list("group");
  const bodies: Partial<Record<Verb, BodyOf<"promoteDeployment">>> = {
    pause: { DeploymentID: id, Pause: true },
    resume: { DeploymentID: id, Pause: false },
    promote: { DeploymentID: id, ...(groups.length > 0 ? { Groups: [...groups] } : { All: true }) },
    unblock: { DeploymentID: id },
  };
  const { endpoint, done } = ACTIONS[verb];
  const response = await api.request(endpoint, { id, body: bodies[verb] });
  if (flags.switch("detach") || verb === "pause") {
    out.line(`Deployment "${id}" ${done}`);
    if (response.EvalID) out.line(`Evaluation ID: ${response.EvalID}`);
    return 0;
  }
  const verdict = await followDeployment(invocation, id);
  // For `deployment fail`, a failed deployment is the intended outcome.
  return verb === "fail" ? 0 : report(invocation, verdict);
}
