import { hasRootKey } from "@steppe/access";
import { NS_PER_MS } from "@steppe/shared";
import { formatTimestamp, jobsWithDomain, type ReadView } from "@steppe/state";
import { DomainState, type DomainStatus, INGRESS_KEY, type Job, routesOf, splitRoute } from "@steppe/structs";

import { domainRows, dueTimeMs, renewalTimeMs, SHORTEST_DELAY_MS } from "./order-schedule.js";
import { instancesOf, isProxyServing, proxiesOf } from "./routes.js";

/** Orders wait this long for a new proxy, because DNS may send the authority to its node. */
const PROXY_START_MS = 120_000;

const NO_INGRESS = "no ingress runs: an operator starts it with `steppe setup ingress`";

export const isDomainWanted = (view: ReadView, domain: string): boolean =>
  jobsWithDomain(view, domain).some(({ Stop }) => !Stop);

/** Why no domain is served. Undefined if a proxy serves. */
export function ingressProblem(view: ReadView): string | undefined {
  const ingress = view.get("ingress", INGRESS_KEY);
  if (!ingress) return NO_INGRESS;
  if (!hasRootKey(view, ingress))
    return "the keys of the ingress are lost: an operator must run `steppe setup ingress`";
  if (proxiesOf(view).some((alloc) => isProxyServing(view, alloc))) return undefined;
  return "no proxy of the ingress is serving: see `steppe job why -namespace steppe-ingress ingress`";
}

/** Why no order may be validated now. */
export function orderObstacle(view: ReadView, nowMs: number): string | undefined {
  const isStarting = proxiesOf(view).some(
    (alloc) => !isProxyServing(view, alloc) && alloc.CreateTime / NS_PER_MS + PROXY_START_MS > nowMs,
  );
  return ingressProblem(view) ?? (isStarting ? "the order waits for proxies that are starting" : undefined);
}

/** The one account of a job's domains, for the API, the command line and the web interface. */
export function domainStatuses(view: ReadView, job: Job, nowMs: number): DomainStatus[] {
  const domains = Map.groupBy(routesOf(job), (route) => splitRoute(route).domain);
  if (domains.size === 0) return [];
  const directory = view.get("ingress", INGRESS_KEY)?.Directory ?? "";
  const [outage, obstacle] = [ingressProblem(view), orderObstacle(view, nowMs)];
  // A proxy that is starting, or has missed one check, holds an order back only for a moment.
  const hasProxies = directory !== "" && proxiesOf(view).length > 0;
  return [...domains].map(([Domain, routes]) => {
    const rows = domainRows(view, Domain, directory);
    const { certificate, order } = rows;
    const isWanted = isDomainWanted(view, Domain);
    const isDue = renewalTimeMs(rows) <= nowMs;
    const dueMs = dueTimeMs(view, rows);
    // Before it creates an order, the leader stores a short back-off for its successor.
    const isCreating = order.NextAttemptMs > nowMs && order.Step === "creation";
    const isWaiting = dueMs > nowMs && !isCreating;
    const isImminent = !isWaiting || dueMs - nowMs <= SHORTEST_DELAY_MS;
    const orderProblem = (): string => {
      if (!isWanted) return "the job is stopped, so no certificate is ordered";
      if (order.Error !== "") return certificate ? `the renewal has failed: ${order.Error}` : order.Error;
      return obstacle ?? (isWaiting ? "the order waits, to keep to the authority's rate limits" : "");
    };
    const missing = order.Error === "" ? DomainState.pending : DomainState.failed;
    const status = {
      Domain,
      ...(routes.some((route) => route !== Domain) && {
        Paths: routes.map((route) => splitRoute(route).path || "/").sort(),
      }),
      State: !certificate ? missing : certificate.ExpiryTimeMs > nowMs ? DomainState.valid : DomainState.expired,
      Ordering: isWanted && isDue && isImminent && hasProxies,
      ExpiryTimeMs: certificate?.ExpiryTimeMs ?? 0,
      RenewalTimeMs: renewalTimeMs(rows),
      NextAttemptMs: isWanted && isDue && isWaiting ? Math.ceil(dueMs) : 0,
      Instances: new Set(routes.flatMap((route) => instancesOf(view, route, job.Namespace))).size,
      Problem: outage ?? (isDue ? orderProblem() : ""),
    };
    return { ...status, Summary: summaryOf(status) };
  });
}

function summaryOf(status: Omit<DomainStatus, "Summary">): string {
  const { Domain, Paths: [path = "", ...others] = [], State, ExpiryTimeMs, NextAttemptMs, Instances, Problem } = status;
  const timeOf = (ms: number): string => formatTimestamp(Math.ceil(ms / 1000) * 1000);
  const certificate =
    ExpiryTimeMs === 0
      ? `has no certificate${Problem === "" ? " yet: it is being ordered" : ""}`
      : `has a certificate that ${State === DomainState.valid ? "is valid until" : "has expired at"} ${timeOf(ExpiryTimeMs)}`;
  return [
    `https://${Domain}${path}${others.length === 0 ? "" : ` (and ${others.join(", ")})`} ${certificate}${Problem === "" ? "" : `: ${Problem}`}`,
    ...(NextAttemptMs > 0 ? [`The next attempt is at ${timeOf(NextAttemptMs)}`] : []),
    ...(Instances === 0 ? ["No instance serves it"] : []),
  ].join(". ");
}
