import type { Job } from "../objects/jobs/job.js";
import type { Service } from "../objects/jobs/service.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import { canonicalRoute } from "../rules/https.js";
import type { Input } from "../schema/builders.js";

/** Fills in the defaults of a group's or task's service in place. */
export function canonicalService(
  input: Input<Service>,
  service: Service,
  parent: { job: Job; group: TaskGroup; task?: Task },
): void {
  const { job, group, task } = parent;
  service.Name = interpolateName(service.Name, parent);
  service.Namespace =
    service.Provider === "nomad" ? job.Namespace : group.Consul?.Namespace || job.ConsulNamespace || "default";
  if (service.HTTPS) service.HTTPS = [...new Set(service.HTTPS.map(canonicalRoute))];
  if (task) service.TaskName = task.Name;
  for (const [i, check] of (service.Checks ?? []).entries()) {
    check.Name ||= `service: "${service.Name}" check`;
    check.OnUpdate ||= service.OnUpdate;
    const sent = input.Checks?.[i]?.CheckRestart;
    const shared = input.CheckRestart;
    if (sent || shared) {
      check.CheckRestart = {
        Limit: sent?.Limit || shared?.Limit || 0,
        Grace: sent?.Grace ?? shared?.Grace ?? 1e9,
        IgnoreWarnings: (sent?.IgnoreWarnings || shared?.IgnoreWarnings) ?? false,
      };
    }
  }
  delete service.CheckRestart;
  for (const listener of service.Connect?.Gateway?.Ingress?.Listeners ?? []) listener.Protocol ||= "tcp";
  const proxy = service.Connect?.Gateway?.Proxy;
  if (proxy) proxy.ConnectTimeout ??= 5e9;
}

/** Expands `${JOB}`, `${TASKGROUP}`, `${TASK}` and `${BASE}`. An empty name defaults to `job-group-task`. */
function interpolateName(name: string, { job, group, task }: { job: Job; group: TaskGroup; task?: Task }): string {
  const base = task ? `${job.Name}-${group.Name}-${task.Name}` : `${job.Name}-${group.Name}`;
  if (name === "") return base;
  if (!name.includes("$")) return name;
  const values: Record<string, string> = { JOB: job.Name, TASKGROUP: group.Name, TASK: task?.Name ?? "", BASE: base };
  return name.replace(/\$\{(JOB|TASKGROUP|TASK|BASE)\}/g, (_, key: string) => values[key] ?? "");
}
