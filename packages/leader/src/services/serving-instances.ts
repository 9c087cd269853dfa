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

/** Whether the canary is one of a Compose release that tries the requests before its promotion. */
const isObservedCanary = (view: ReadView, { DeploymentID = "" }: Allocation): boolean =>
  view.get("deployments", DeploymentID)?.StatusDescription === DeploymentStatusDescription.runningObserved;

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

/**
 * Leaves out each copy whose successor in a Compose release serves, so that a browser gets only one version. Such a
 * copy stands by until the promotion, and is still registered for a moment after it.
 */
function withoutReplaced(view: ReadView, rows: ServiceRegistration[]): ServiceRegistration[] {
  const allocs = rows.map(({ AllocID }) => view.get("allocations", AllocID));
  const newest = new Map<string, number>();
  for (const alloc of allocs)
    if (alloc?.Job.ComposeRelease)
      newest.set(alloc.Name, Math.max(newest.get(alloc.Name) ?? 0, alloc.Job.JobModifyIndex));
  const isReplaced = (alloc: Allocation | undefined): boolean =>
    alloc !== undefined && alloc.Job.JobModifyIndex < (newest.get(alloc.Name) ?? 0);
  return rows.filter((_, at) => !isReplaced(allocs[at]));
}

/** The index of the last change that bears on an allocation's rank, apart from its node and its registration. */
export function rankIndex(view: ReadView, allocID: string): number {
  const alloc = view.get("allocations", allocID);
  const deployment = alloc && isCanary(alloc) ? view.get("deployments", alloc.DeploymentID ?? "") : undefined;
  return Math.max(alloc?.ModifyIndex ?? 0, deployment?.ModifyIndex ?? 0);
}
