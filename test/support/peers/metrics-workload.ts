import { until } from "../until.js";
import type { Target } from "./target.js";

export interface Series {
  readonly name: string;
  readonly type: string;
  readonly labels: Record<string, string>;
  readonly value: number;
}

/** Reads `/v1/metrics` in Prometheus' format. `_sum` and `_count` of a timer have no type. */
export async function scrape(target: Target): Promise<Series[]> {
  const text = await (await target.request("GET /v1/metrics?format=prometheus")).text();
  const types = new Map([...text.matchAll(/^# TYPE (\w+) (\w+)$/gm)].map(([, name, type]) => [name, type]));
  return [...text.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)].map(([, name, labels = "", value]) => ({
    name,
    type: types.get(name) ?? "",
    labels: Object.fromEntries([...labels.matchAll(/(\w+)="([^"]*)"/g)].map(([, key, label]) => [key, label])),
    value: Number(value),
  }));
}

/** Leaves a running job, a running and a complete child, a failed job, and two allocations without room. */
export async function runWorkload(target: Target): Promise<void> {
  const register = (ID: string, Type: string, script: string, job = {}, Count = 1, MemoryMB = 32) => {
    const Config = { command: "/bin/sh", args: ["-c", script] };
    const Tasks = [{ Name: "t", Driver: "raw_exec", Config, Resources: { CPU: 20, MemoryMB } }];
    const RestartPolicy = { Attempts: 1, Delay: 1e6, Mode: "fail" };
    const TaskGroups = [
      { Name: "g", Count, Tasks, RestartPolicy, ReschedulePolicy: { Attempts: 0, Unlimited: false } },
    ];
    return target.json("PUT /v1/jobs", { Job: { ID, Type, TaskGroups, ...job } });
  };
  await register("runs", "service", "exec sleep 600");
  await register("fails", "batch", "false");
  await register("large", "service", "true", {}, 2, 9_000_000);
  await register("parent", "batch", "exec sleep $NOMAD_META_s", { ParameterizedJob: { MetaRequired: ["s"] } });
  for (const s of ["0", "600"]) await target.json("PUT /v1/job/parent/dispatch", { Meta: { s } });
  await until(async () => {
    const allocations = await target.json<{ ClientStatus: string }[]>("GET /v1/allocations");
    return String(allocations.map(({ ClientStatus }) => ClientStatus).sort()) === "complete,failed,running,running";
  }, "the allocations to settle");
}
