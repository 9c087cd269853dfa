import { domainStatuses, ingressProblem, instancesOf } from "@steppe/leader";
import type { Change, ReadView } from "@steppe/state";
import { routesOf } from "@steppe/structs";

import type { SimulatedAuthority } from "../cluster/authority.js";
import type { Problem } from "../model/observations.js";
import type { Nodes } from "../nodes/nodes.js";

/** Checked at every entry of the log. An order that a leader has begun must be finished, and not made again. */
export function wastedCertificate(change: Change, { orders }: SimulatedAuthority): Problem | undefined {
  if (change.table !== "certificateOrders" || !change.before?.URL || change.after?.URL === change.before.URL) return;
  const isWasted = orders[Number(change.before.URL)]?.certificate && change.after?.Error !== "";
  // A leader that was away for the certificate's whole life has no use for it.
  if (!isWasted || change.after?.Error.includes("has expired")) return undefined;
  return { rule: "no certificate is ordered twice", text: `the one of ${change.before.Domain} was given up` };
}

/** What the proxies must get once the faults have ended. */
export function* wrongDomains(view: ReadView, nodes: Nodes, authority: SimulatedAuthority, nowMs: number) {
  if (ingressProblem(view) !== undefined) return;
  for (const job of view.scan("jobs")) {
    for (const { Domain, State, Summary } of job.Stop ? [] : domainStatuses(view, job, nowMs)) {
      if (State !== "valid" && !authority.misdirected.has(Domain))
        yield { rule: "every domain has a certificate", text: Summary, job: job.ID } satisfies Problem;
    }
    for (const route of job.Stop ? [] : routesOf(job)) {
      const rule = "a domain leads to copies that serve";
      const serving = nodes.running.filter(({ jobID, isServing }) => jobID === job.ID && isServing);
      const instances = instancesOf(view, route, job.Namespace);
      const stray = instances.find(({ AllocID }) => !serving.some(({ allocationId }) => allocationId === AllocID));
      if (stray) yield { rule, text: `${route} leads to ${stray.ID}`, job: job.ID };
      const isRegistered = ({ allocationId }: (typeof serving)[number]): boolean =>
        view.byIndex("serviceRegistrations", "byAlloc", allocationId).some(({ HTTPS }) => HTTPS?.includes(route));
      if (instances.length === 0 && serving.some(isRegistered))
        yield { rule, text: `${route} leads nowhere`, job: job.ID };
    }
  }
}
