import type { RowOf } from "@steppe/api";

import { idText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { toCell } from "../../objects/object-output.js";
import { noteJobElsewhere } from "../../objects/other-namespaces.js";
import { resolveId, resolveJob } from "../../objects/resolve.js";
import { byId } from "../../request.js";

/** Prints the scaling events of a job's groups, newest first. */
export async function listScalingEvents(invocation: Invocation): Promise<number> {
  const { api, out, verbose } = invocation;
  const job = await resolveJob(api, invocation.arg(0));
  const { TaskGroups } = await api.request("getJobScale", byId(job));
  if (await invocation.printed(TaskGroups)) return 0;
  const events = Object.entries(TaskGroups ?? {}).flatMap(([group, { Events }]) =>
    (Events ?? []).map((event) => ({ group, ...event })),
  );
  if (events.length === 0) {
    out.line("No events found");
    return 0;
  }
  events.sort((left, right) => right.Time - left.Time);
  out.table(
    ["Task Group", "Count", "PrevCount", ...(verbose ? ["Error", "Message", "Eval ID"] : []), "Date"],
    events.map((event) => [
      event.group,
      event.Count ?? 0,
      event.PreviousCount,
      ...(verbose ? [event.Error, event.Message, event.EvalID] : []),
      timeText(event.Time),
    ]),
  );
  return 0;
}

export async function listScalingPolicies(invocation: Invocation): Promise<number> {
  const { api, flags, out, verbose } = invocation;
  const query = { job: flags.text("job"), type: flags.text("type") };
  const policies = await api.request("listScalingPolicies", { query });
  if (policies.length === 0) await noteJobElsewhere(invocation);
  if (await invocation.printed(policies)) return 0;
  if (policies.length === 0) out.line("No policies found");
  else
    out.table(
      ["ID", "Enabled", "Type", "Target"],
      policies.map((one) => [idText(one.ID, verbose), one.Enabled, one.Type, targetText(one)]),
    );
  return 0;
}

export async function showScalingPolicy(invocation: Invocation): Promise<number> {
  const { api, out, verbose } = invocation;
  const id = await resolveId(api, "scalingPolicy", invocation.arg(0));
  const policy = await api.request("getScalingPolicy", { id });
  if (await invocation.printed(policy)) return 0;
  out.pairs([
    ["ID", idText(policy.ID, verbose)],
    ["Enabled", policy.Enabled],
    ["Type", policy.Type],
    ["Target", targetText(policy)],
    ["Min", policy.Min],
    ["Max", policy.Max],
    ["Policy", toCell(policy.Policy)],
  ]);
  return 0;
}

const targetText = ({ Target }: RowOf<"listScalingPolicies">): string =>
  Object.entries(Target ?? {})
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, value]) => `${key}:${value}`)
    .join(",");
