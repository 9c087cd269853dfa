// Keeps a namespace from using another's service name: when a job is registered, and again when a node reports what the
// name has become after interpolation.
import type { ServerContext } from "@steppe/server-context";
import { matchesGlob } from "@steppe/shared";
import {
  admitsNamespace,
  isListedService,
  jobKey,
  jobKeyOf,
  type ReadView,
  serviceKey,
  type ServiceOwners,
  serviceOwners,
} from "@steppe/state";
import {
  declaredServiceNames,
  formatErrors,
  isNomadService,
  type Job,
  ownedName,
  serviceNamePattern,
  type ServiceRegistration,
} from "@steppe/structs";

import { errors } from "../../errors.js";

type Context = Pick<ServerContext, "state" | "acl" | "config">;

interface Claim {
  readonly namespace: string;
  writes: number;
}

/** For each server, the names in writes that it has admitted and that are not applied yet. */
const pendingClaims = new WeakMap<ReadView, Map<string, Claim>>();

/** Holds names for a namespace until the returned function is called, so that of two concurrent writes one loses. */
export function claimServiceNames({ state }: Context, namespace: string, names: readonly string[]): () => void {
  const claims = pendingClaims.get(state) ?? new Map<string, Claim>();
  pendingClaims.set(state, claims);
  const releases = names.map((name) => {
    const claim = claims.get(name) ?? { namespace, writes: 0 };
    claims.set(name, claim);
    claim.writes++;
    return () => --claim.writes === 0 && claims.delete(name);
  });
  return () => releases.forEach((release) => release());
}

function ownersOf({ state }: Context, name: string, provider: string): ServiceOwners {
  const owners = serviceOwners(state, name, provider);
  const claim = owners.namespaces.length === 0 ? pendingClaims.get(state)?.get(name) : undefined;
  return claim ? { namespaces: [claim.namespace], by: "job" } : owners;
}

/**
 * Without ACLs, services of Consul's provider share a name as they do with Nomad, unless it is reserved. Nomad keeps
 * those of its own provider apart.
 */
const isExcluded = ({ acl }: Context, owners: ServiceOwners, namespace: string, provider: string): boolean =>
  !admitsNamespace(owners, namespace) && (acl.enabled || provider === "nomad" || owners.by === "reservation");

const WAY_OUT =
  "Rename the service, for example with ${NOMAD_NAMESPACE}, " +
  "or have an operator assign or share the name with capabilities { service_names } of the namespaces";
const REASONS: Readonly<Record<ServiceOwners["by"], string>> = {
  reservation: "which has reserved it",
  job: "until its jobs with that service are purged",
  rollback: "while auto_revert can bring back a version with that service",
  api: "because an instance or a gateway of that name was written through Consul's API",
};

const describe = (namespaces: readonly string[]): string => namespaces.map((one) => `namespace "${one}"`).join(" and ");

const OMITTED = "Consul's API and DNS omit this job's instances";

const ownership = (name: string, { namespaces, by }: ServiceOwners): string =>
  `service "${name}" belongs to ${describe(namespaces)}, ${REASONS[by]}`;
const omission = (name: string, owners: ServiceOwners): string => `${ownership(name, owners)}. ${OMITTED}. ${WAY_OUT}`;
const collision = (name: string, others: readonly string[]): string =>
  `service "${name}" is also used by ${describe(others)}, and callers reach either. ${WAY_OUT}`;

/** Why a registration of the job would be refused, its warnings, and the names that the catalog would omit. */
export function checkServiceNames(context: Context, job: Job): Record<"refusals" | "warnings" | "unlisted", string[]> {
  const [refusals, warnings, unlisted]: [string[], string[], string[]] = [[], [], []];
  for (const [name, provider] of declaredServiceNames(job)) {
    const owners = ownersOf(context, name, provider);
    const others = owners.namespaces.filter((one) => one !== job.Namespace);
    if (others.length === 0) continue;
    const isVisible = provider === "consul" || context.config.consulApiEnabled;
    if (!isExcluded(context, owners, job.Namespace, provider)) {
      if (isVisible && owners.by !== "reservation") warnings.push(collision(name, others));
    } else if (provider === "consul") refusals.push(`${ownership(name, owners)}. ${WAY_OUT}`);
    else {
      unlisted.push(name);
      if (isVisible) warnings.push(omission(name, owners));
    }
  }
  return { refusals, warnings, unlisted };
}

/** Checks the job's service names, sets its `UnlistedServices`, and returns warnings. @throws `invalidJob` */
export function admitServiceNames(context: Context, job: Job): string[] {
  const { refusals, warnings, unlisted } = checkServiceNames(context, job);
  if (refusals.length > 0) throw errors.invalidJob({ text: formatErrors(refusals) });
  if (unlisted.length > 0) job.UnlistedServices = unlisted;
  else if ("UnlistedServices" in job) delete job.UnlistedServices;
  return warnings;
}

/** A node's registration as it is stored. `Unlisted` is decided once, when the registration is new. */
export function admitRegistration(context: Context, { Unlisted: _, ...row }: ServiceRegistration): ServiceRegistration {
  const stored = context.state.get("serviceRegistrations", serviceKey(row));
  return (stored ? stored.Unlisted : isForeignName(context, row)) ? { ...row, Unlisted: true } : row;
}

function isForeignName(context: Context, row: ServiceRegistration): boolean {
  const name = ownedName(row.ServiceName);
  const unlisted = context.state.get("jobs", jobKeyOf(row))?.UnlistedServices ?? [];
  if (unlisted.some((one) => matchesGlob(name, serviceNamePattern(one)))) return true;
  const provider = isNomadService(row) ? "nomad" : "consul";
  return isExcluded(context, ownersOf(context, name, provider), row.Namespace, provider);
}

/** Describes the job's running services that Consul's catalog omits, or that collide with another namespace's. */
export function describeServiceNames(view: ReadView, { Namespace, ID }: Job): string[] {
  const rows = view.byIndex("serviceRegistrations", "byJob", jobKey(Namespace, ID));
  return [...new Map(rows.map((row) => [ownedName(row.ServiceName), row]))].flatMap(([name, row]) => {
    const owners = serviceOwners(view, name, row.Provider);
    const others = owners.namespaces.filter((one) => one !== Namespace);
    if (isListedService(view, row)) return others.length > 0 && owners.by === "job" ? collision(name, others) : [];
    if (others.length > 0) return omission(name, owners);
    return `service "${name}" belonged to another namespace. ${OMITTED} until you run the job again, or replace them`;
  });
}
