import { jobKey, type ReadView } from "@steppe/state";
import { type Evaluation, findGroup } from "@steppe/structs";

import type { LabelledGauge } from "./metrics-registry.js";

interface Demand {
  readonly labels: Readonly<Record<string, string>>;
  cpu: number;
  memory: number;
}

/**
 * Gauges for the evaluations that wait for resources: how much each job lacks, and how much each kind of node would
 * have to grow. Autoscalers add nodes by the latter.
 */
export function* blockedGauges(view: ReadView, blocked: readonly Evaluation[]): Generator<void, LabelledGauge[]> {
  const byJob = new Map<string, Demand>();
  const byNodes = new Map<string, Demand>();
  for (const { Namespace, JobID, FailedTGAllocs } of blocked) {
    const job = view.get("jobs", jobKey(Namespace, JobID));
    for (const [name, metric] of Object.entries(FailedTGAllocs ?? {})) {
      const tasks = (job && findGroup(job, name))?.Tasks ?? [];
      if (metric.NodesExhausted === 0) continue;
      const count = metric.CoalescedFailures + 1;
      const cpu = count * tasks.reduce((sum, { Resources }) => sum + Resources.CPU, 0);
      const memory = count * tasks.reduce((sum, { Resources }) => sum + Resources.MemoryMB, 0);
      add(byJob, { labels: { job: JobID, namespace: Namespace }, cpu, memory });
      const classes = metric.ClassExhausted === null ? [""] : Object.keys(metric.ClassExhausted);
      for (const datacenter of Object.keys(metric.NodesAvailable ?? {}))
        for (const node_class of classes)
          add(byNodes, { labels: { datacenter, node_class, node_pool: metric.NodePool }, cpu, memory });
    }
    yield;
  }
  const countOf = (test: (evaluation: Evaluation) => unknown) => ({ labels: {}, value: blocked.filter(test).length });
  return [
    { name: "nomad.nomad.blocked_evals.total_escaped", ...countOf((one) => one.EscapedComputedClass) },
    { name: "nomad.nomad.blocked_evals.total_quota_limit", ...countOf((one) => one.QuotaLimitReached) },
    ...gaugesOf(byJob, "nomad.nomad.blocked_evals.job"),
    ...gaugesOf(byNodes, "nomad.nomad.blocked_evals"),
  ];
}

function add(demands: Map<string, Demand>, demand: Demand): void {
  const key = JSON.stringify(demand.labels);
  const { cpu = 0, memory = 0 } = demands.get(key) ?? {};
  demands.set(key, { labels: demand.labels, cpu: cpu + demand.cpu, memory: memory + demand.memory });
}

const gaugesOf = (demands: Map<string, Demand>, prefix: `nomad.nomad.blocked_evals${"" | ".job"}`): LabelledGauge[] =>
  [...demands.values()].flatMap(({ labels, cpu, memory }) => [
    { name: `${prefix}.cpu`, labels, value: cpu },
    { name: `${prefix}.memory`, labels, value: memory },
  ]);
