import type { Clock } from "@steppe/shared";
import { queueState, type ReadView } from "@steppe/state";
import { type MetricName, WorkStatus } from "@steppe/structs";

import type { LabelledGauge } from "./metrics-registry.js";

const STATUS_GAUGES = {
  [WorkStatus.queued]: "steppe.work.queued",
  [WorkStatus.delayed]: "steppe.work.delayed",
  [WorkStatus.leased]: "steppe.work.leased",
  [WorkStatus.failed]: "steppe.work.failed",
} as const satisfies Partial<Record<WorkStatus, MetricName>>;

/**
 * Gauges for the work queues of the Controller API, for scaling and alerts. The cost is independent of their length.
 */
export function queueGauges(view: ReadView, clock: Pick<Clock, "nowMs">): LabelledGauge[] {
  const gauges: LabelledGauge[] = [];
  for (const { ID, Name, Namespace } of view.scan("engines")) {
    const labels = { engine_id: ID, engine: Name, namespace: Namespace };
    const { counts, oldestQueuedAtMs: oldestMs } = queueState(view, ID);
    for (const [status, name] of Object.entries(STATUS_GAUGES))
      gauges.push({ name, labels, value: counts[status as WorkStatus] });
    const seconds = oldestMs === 0 ? 0 : Math.max(0, (clock.nowMs() - oldestMs) / 1000);
    gauges.push({ name: "steppe.work.oldest_queued", labels, value: seconds });
  }
  return gauges;
}
