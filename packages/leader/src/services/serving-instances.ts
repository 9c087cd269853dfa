// Which instances of a service get requests. The ingress and templates share this choice.
import { availability, isKnownToServe, staysRegistered } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import {
  type Allocation,
  DeploymentStatusDescription,
  isCanary,
  passesChecks,
  type ServiceRegistration,
} from "@steppe/structs";

/** From the best to the worst. Requests go to the best rank that has an instance. */
const RANKS = ["serving", "standby", "unconfirmed"] as const;
type Rank = (typeof RANKS)[number];

/** Whether the allocation is a canary of a Compose release that tries the requests of the copy with its name. */
const isObservedCanary = (view: ReadView, alloc: Allocation | undefined): alloc is Allocation =>
  alloc !== undefined &&
  isCanary(alloc) &&
  view.get("deployments", alloc.DeploymentID ?? "")?.StatusDescription === DeploymentStatusDescription.runningObserved;

/**
 * Any other canary gets no requests before its promotion. An instance whose own checks pass, while its node is silent
 * or its allocation's health is unknown, is better than none.
 */
function rankOf(view: ReadView, { AllocID, Checks }: ServiceRegistration): Rank | undefined {
  // A migration mirrors the healthy instances of the old cluster, which have no allocation in this one.
  if (AllocID === "") return "serving";
  const alloc = view.get("allocations", AllocID);
  if (!alloc || (availability(alloc, Infinity) === "down" && !staysRegistered(view, alloc))) return undefined;
  if (!passesChecks({ Checks })) return undefined;
  if (!isKnownToServe(view, alloc, Infinity)) return "unconfirmed";
  return isCanary(alloc) && !isObservedCanary(view, alloc) ? "standby" : "serving";
}

/** The instances that get requests. Empty if every one is known not to serve. */
export function servingInstances(view: ReadView, rows: readonly ServiceRegistration[]): ServiceRegistration[] {
  const ranks = rows.map((row) => rankOf(view, row));
  const best = RANKS.find((rank) => ranks.includes(rank));
  const chosen = best === undefined ? [] : rows.filter((_, at) => ranks[at] === best);
  return best === "serving" ? withoutReplaced(view, chosen) : chosen;
}

/** Leaves out the copies that the promotion of these canaries would stop, so that a browser gets only one version. */
function withoutReplaced(view: ReadView, rows: ServiceRegistration[]): ServiceRegistration[] {
  const allocs = rows.map(({ AllocID }) => view.get("allocations", AllocID));
  const replaced = new Set(allocs.flatMap((alloc) => (isObservedCanary(view, alloc) ? alloc.Name : [])));
  if (replaced.size === 0) return rows;
  return rows.filter((_, at) => !replaced.has(allocs[at]?.Name ?? "") || isObservedCanary(view, allocs[at]));
}

/** The index of the last change that bears on an allocation's rank, apart from its node and its registration. */
export function rankIndex(view: ReadView, allocID: string): number {
  const alloc = view.get("allocations", allocID);
  const deployment = alloc && isCanary(alloc) ? view.get("deployments", alloc.DeploymentID ?? "") : undefined;
  return Math.max(alloc?.ModifyIndex ?? 0, deployment?.ModifyIndex ?? 0);
}
