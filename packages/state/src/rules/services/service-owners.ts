// Which namespaces own a name in Consul's catalog, DNS and the mesh. No table records that. It follows from the jobs
// and registrations that the servers have admitted, so names that collided in an earlier release have several owners.
import { Glob } from "@steppe/shared";
import {
  heldServiceNames,
  isJobService,
  type Job,
  MIRROR_CATALOG_NODE,
  type Namespace,
  ownedName,
  ServiceKind,
  type ServiceRegistration,
} from "@steppe/structs";

import type { ReadView } from "../../schema/read-view.js";
import { configEntryKey, jobKey, jobKeyOf } from "../../schema/rows.js";

export interface ServiceOwners {
  /** Empty if the name is free. */
  readonly namespaces: readonly string[];
  /** A pattern in `service_names`, a job's use of the name, an old version's, or an object of Consul's API. */
  readonly by: "reservation" | "job" | "rollback" | "api";
}

/** The owners of an `ownedName`. `provider` is that of the service that wants the name. */
export function serviceOwners(view: ReadView, name: string, provider = "consul"): ServiceOwners {
  const reserving = reservingNamespaces(withReservations(view), name);
  if (reserving.length > 0) return { namespaces: reserving, by: "reservation" };
  const using = usingNamespaces(view, name);
  if (using.length > 0) return { namespaces: using, by: "job" };
  for (const { Namespace, ID } of view.scanIndex("jobVersions", "byOwnedName", { prefix: `${name}\0` }))
    if (canRollBack(view.get("jobs", jobKey(Namespace, ID)))) return { namespaces: [Namespace], by: "rollback" };
  return { namespaces: isUsedThroughApi(view, name, provider) ? ["default"] : [], by: "api" };
}

/** `auto_revert`, or the revert of a Compose release, brings a stable version back without an admission. */
export const canRollBack = (job: Job | undefined): boolean =>
  job !== undefined &&
  !job.Stable &&
  !job.Stop &&
  (Boolean(job.ComposeRelease) || job.TaskGroups.some(({ Update }) => Update?.AutoRevert));

/** A name of this namespace that another would join, because the change drops the reservation that keeps it out. */
export function findReopenedName(view: ReadView, changed: Namespace): { name: string; other: string } | undefined {
  const before = [...withReservations(view)];
  const others = before.filter(({ Name }) => Name !== changed.Name);
  if (others.length === before.length) return undefined;
  const own = { prefix: jobKey(changed.Name, "") };
  const registered = [...view.scan("serviceRegistrations", own)].map(({ ServiceName }) => ownedName(ServiceName));
  for (const name of new Set([...[...view.scan("jobs", own)].flatMap(heldServiceNames), ...registered])) {
    const using = usingNamespaces(view, name);
    if (using.length < 2 || reservingNamespaces([...others, changed], name).length > 0) continue;
    const reserving = reservingNamespaces(before, name);
    const other = using.find((one) => reserving.length > 0 && !reserving.includes(one));
    if (other !== undefined) return { name, other };
  }
  return undefined;
}

export const admitsNamespace = ({ namespaces }: ServiceOwners, namespace: string): boolean =>
  namespaces.length === 0 || namespaces.includes(namespace);

/** Whether a job's service belongs in the catalog. One that was kept out does not take over when the owner leaves. */
export function isListedService(view: ReadView, row: ServiceRegistration): boolean {
  const name = ownedName(row.ServiceName);
  const reserving = reservingNamespaces(withReservations(view), name);
  if (reserving.length > 0) return reserving.includes(row.Namespace);
  if (!row.Unlisted) return true;
  const job = view.get("jobs", jobKeyOf(row));
  return job !== undefined && heldServiceNames(job).includes(name);
}

const withReservations = (view: ReadView): Iterable<Namespace> => view.scanIndex("namespaces", "withServiceNames");

/** The namespaces that list the most specific pattern that matches the name. */
function reservingNamespaces(namespaces: Iterable<Namespace>, name: string): string[] {
  const found = new Set<string>();
  let best: Glob | undefined;
  for (const { Name, Capabilities } of namespaces)
    for (const pattern of Capabilities?.ServiceNames ?? []) {
      const glob = new Glob(pattern.toLowerCase());
      if (!glob.matches(name) || (best && isMoreSpecific(best, glob))) continue;
      if (glob.text !== best?.text) found.clear();
      best = glob;
      found.add(Name);
    }
  return [...found];
}

const rankOf = ({ text, literalLength }: Glob): number => (text.includes("*") ? literalLength : Infinity);

/** `*` sorts before every character of a name, so between equal ranks `pay-*` wins over `*-api`. */
const isMoreSpecific = (a: Glob, b: Glob): boolean =>
  rankOf(a) === rankOf(b) ? a.text > b.text : rankOf(a) > rankOf(b);

const usingNamespaces = (view: ReadView, name: string): string[] => [
  ...new Set([...namespacesIn(view, "jobs", name), ...namespacesIn(view, "serviceRegistrations", name)]),
];

/** Reads one row of each namespace, however many instances a service has. */
function* namespacesIn(view: ReadView, table: "jobs" | "serviceRegistrations", name: string): Generator<string> {
  const prefix = `${name}\0`;
  for (let from = prefix; ;) {
    const [row] = view.scanIndex(table, "byOwnedName", { prefix, from });
    if (row === undefined) return;
    yield row.Namespace;
    from = `${prefix}${row.Namespace}\x01`;
  }
}

/** A job that moves in joins its own mirrored instances, which are those of Consul's provider. */
function isUsedThroughApi(view: ReadView, name: string, provider: string): boolean {
  const instances = (["byName", "byDestination"] as const).flatMap((by) => view.byIndex("catalogServices", by, name));
  const gateways = view.withPrefix("configEntries", configEntryKey(ServiceKind.ingress, ""));
  return (
    instances.some(({ Node, ServiceID }) =>
      Node === MIRROR_CATALOG_NODE ? provider !== "consul" : !isJobService(ServiceID),
    ) || gateways.some(({ Name, FromJob }) => !FromJob && ownedName(Name) === name)
  );
}
