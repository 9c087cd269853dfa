// Which instances of a service get requests. The ingress and templates share this choice.
import { availability, isKnownToServe, staysRegistered } from "@steppe/scheduler";
import type { ReadView } from "@steppe/state";
import { passesChecks, type ServiceRegistration } from "@steppe/structs";

/** From the best to the worst. Requests go to the best rank that has an instance. */
const RANKS = ["serving", "canary", "unconfirmed"] as const;

/**
 * A canary gets no requests before its promotion. An instance whose own checks pass, while its node is silent or its
 * allocation's health is unknown, is better than none.
 */
function rankOf(view: ReadView, { AllocID, Checks }: ServiceRegistration): (typeof RANKS)[number] | undefined {
  // A migration mirrors the healthy instances of the old cluster, which have no allocation in this one.
  if (AllocID === "") return "serving";
  const alloc = view.get("allocations", AllocID);
  if (!alloc || (availability(alloc, Infinity) === "down" && !staysRegistered(view, alloc))) return undefined;
  if (!passesChecks({ Checks })) return undefined;
  if (!isKnownToServe(view, alloc, Infinity)) return "unconfirmed";
  return alloc.DeploymentStatus?.Canary === true ? "canary" : "serving";
}

/** The instances that get requests. Empty if every one is known not to serve. */
export function servingInstances(view: ReadView, rows: readonly ServiceRegistration[]): ServiceRegistration[] {
  const ranks = rows.map((row) => rankOf(view, row));
  const best = RANKS.find((rank) => ranks.includes(rank));
  return best === undefined ? [] : rows.filter((_, at) => ranks[at] === best);
}
