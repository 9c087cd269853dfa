import type { ReadView } from "@steppe/state";
import { isUnreachableNode, type Job, MESH_DRIVER, type Node, type TaskGroup } from "@steppe/structs";

import { describeConstraint } from "./constraints.js";
import { GroupFeasibility, type NodeFilter } from "./feasibility.js";
import { inPoolAndDatacenters, poolsClosedTo } from "./node-set.js";

/** Bounds the work for one job. Requirements after that many checks of nodes are not reported. */
const CHECKS_MAX = 50_000;
/** Vault has its own diagnosis, which names the settings. */
const EXPLAINED_ELSEWHERE = "${attr.vault.version}";

/**
 * The requirements of a job that no node of its pool and datacenters meets: drivers, networks, volumes, devices and
 * attributes. A cluster without any node is still being set up, and gets no message.
 */
export function missingFeatures(view: ReadView, job: Job): string[] {
  const all = [...view.scan("nodes")].filter((node) => !isUnreachableNode(node));
  if (all.length === 0) return [];
  const closed = poolsClosedTo(view, job.Namespace);
  const nodes = all.filter((node) => inPoolAndDatacenters(node, job, closed));
  const scope = `node pool "${job.NodePool}" and the datacenters ${(job.Datacenters ?? []).join(", ")}`;
  if (nodes.length === 0) return [`the job cannot be placed: there is no node in ${scope}`];
  const subject = nodes.length === all.length ? "no node" : `no node in ${scope}`;
  const messages: string[] = [];
  let checks = 0;
  for (const group of job.TaskGroups)
    for (const filter of checkedFilters(view, job, group)) {
      if (checks > CHECKS_MAX) return messages;
      if (!nodes.some((node) => ++checks > 0 && filter.holds(node, 0)))
        messages.push(`group "${group.Name}" cannot be placed: ${subject} ${describe(filter, nodes)}`);
    }
  return [...new Set(messages)];
}

/** Regular expressions are left to the scheduler, because one match can take long. */
function checkedFilters(view: ReadView, job: Job, group: TaskGroup): NodeFilter[] {
  return new GroupFeasibility(view, job, group).filters.filter(
    ({ constraint }) => constraint?.LTarget !== EXPLAINED_ELSEWHERE && constraint?.Operand !== "regexp",
  );
}

function describe({ kind, constraint, wanted, actual, reason }: NodeFilter, nodes: readonly Node[]): string {
  if (constraint) return `meets the constraint ${describeConstraint(constraint)}`;
  if (!wanted) return `is suitable: ${reason}`;
  const name = wanted(0);
  if (kind === "driver" && name === MESH_DRIVER) {
    const reasons = new Set(nodes.map((node) => actual?.(node, 0) ?? "its agent is too old"));
    return `can run the proxy of a connect block: ${[...reasons].join("; ")}`;
  }
  const isUnknown = kind === "driver" && nodes.every(({ Drivers }) => Drivers?.[name] === undefined);
  const hint = isUnknown ? `; the drivers are ${Object.keys(nodes[0]?.Drivers ?? {}).join(", ")}` : "";
  return `offers the ${kind} "${name}"${hint}`;
}
