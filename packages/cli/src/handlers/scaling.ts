import { idText, timeText } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { jobPath, resolveId, resolveJob } from "./resolve.js";
import { simple } from "./resources.js";

interface ScalingEvent {
  readonly Time: number;
  readonly Count: number | null;
  readonly PreviousCount: number;
  readonly Error: boolean;
  readonly Message: string;
  readonly EvalID: string | null;
}

interface ScalingPolicy {
  readonly ID: string;
  readonly Enabled: boolean;
  readonly Type: string;
  readonly Target: Readonly<Record<string, string>>;
  readonly Min: number;
  readonly Max: number;
  readonly Policy: Readonly<Record<string, unknown>> | null;
}

/** What has changed the counts of a job's groups, the newest first. */
export async function listScalingEvents(invocation: Invocation): Promise<number> {
  const { api, out, verbose } = invocation;
  const job = await resolveJob(api, invocation.arg(0));
  const { TaskGroups } = await api.get<{ TaskGroups: Record<string, { Events: ScalingEvent[] | null }> }>(
    jobPath(job, "/scale"),
    { namespace: job.Namespace },
  );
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
  const policies = await api.get<ScalingPolicy[]>("/v1/scaling/policies", query);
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
  const policy = await api.get<ScalingPolicy>(`/v1/scaling/policy/${id}`);
  if (await invocation.printed(policy)) return 0;
  out.pairs([
    ["ID", idText(policy.ID, verbose)],
    ["Enabled", policy.Enabled],
    ["Type", policy.Type],
    ["Target", targetText(policy)],
    ["Min", policy.Min],
    ["Max", policy.Max],
    ["Policy", simple(policy.Policy)],
  ]);
  return 0;
}

const targetText = ({ Target }: ScalingPolicy): string =>
  Object.entries(Target)
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([key, value]) => `${key}:${value}`)
    .join(",");
