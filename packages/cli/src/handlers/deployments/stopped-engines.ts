// The scheduler reports "missing drivers" both for a driver that no node has, and for an engine that has stopped.
import type { AllocMetric, Evaluation } from "@steppe/structs";
import { describeStoppedEngine, unusableEngines } from "@steppe/structs/container-engines";
import { isUnreachableNode } from "@steppe/structs/status";

import type { Invocation } from "../../invocation.js";
import { byId, jobOf } from "../../request.js";

const lacksDriver = (metric: AllocMetric | undefined): boolean =>
  Boolean(metric?.ConstraintFiltered?.["missing drivers"]);

/** A sentence for each container engine that a group without a node needs, and that does not respond on some nodes. */
export async function stoppedEngineLines(
  { api }: Invocation,
  evaluation: Evaluation,
  group: string,
): Promise<string[]> {
  if (!lacksDriver(evaluation.FailedTGAllocs?.[group])) return [];
  // The outcome does not depend on the explanation, and the token may be unable to read nodes.
  const job = await api.request("getJob", byId(jobOf(evaluation))).catch(() => undefined);
  const allNodes = await api.request("listNodes").catch(() => []);
  const tasks = job?.TaskGroups.find(({ Name }) => Name === group)?.Tasks ?? [];
  const nodes = allNodes.filter(
    (node) => !isUnreachableNode(node) && ["all", node.NodePool].includes(job?.NodePool ?? ""),
  );
  const lines: string[] = [];
  for (const driver of new Set(tasks.map(({ Driver }) => Driver))) {
    const stopped = nodes.filter((node) => unusableEngines(node).includes(driver));
    if (stopped.length > 0) lines.push(describeStoppedEngine(driver, stopped.map(({ Name }) => Name).sort()));
  }
  return lines;
}
