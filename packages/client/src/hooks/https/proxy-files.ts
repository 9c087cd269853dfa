import { isIP } from "node:net";

import { domainProblem, type IngressCertificates, type IngressRoutes } from "@steppe/structs";

import { FILES } from "./caddy-configuration.js";

/** Most small numbers of instances divide this, and so get equal shares. */
const SLOTS_MIN = 24;
const SLOTS_MAX = 192;

/** A domain becomes a path, a pattern and a part of placeholders, so the node does not rely on the servers' check. */
const withSafeDomains = <Row extends { Domain: string }>(rows: readonly Row[]): Row[] =>
  rows.filter(({ Domain }) => domainProblem(Domain) === undefined);

/** The slots for these routes. Every change is a reload, so they are returned as they are while they suffice. */
export function slotsFor({ Routes }: IngressRoutes, before: Readonly<Record<string, number>>): typeof before {
  const needed = withSafeDomains(Routes).map(({ Domain, Instances }) => {
    let slots = before[Domain] ?? SLOTS_MIN;
    while (slots < Math.min(Instances.length, SLOTS_MAX)) slots *= 2;
    return [Domain, slots] as const;
  });
  return needed.every(([domain, slots]) => before[domain] === slots) ? before : Object.fromEntries(needed);
}

/**
 * The files that Caddy reads while it serves, by path. A domain that no job names any more has an empty list and no
 * certificate. Each node begins at its own `offset`, so that uneven shares level out across the nodes.
 */
export function servedFiles(
  { Routes }: IngressRoutes,
  { Thumbprint, Certificates }: IngressCertificates,
  slots: Readonly<Record<string, number>>,
  offset: number,
): Map<string, string> {
  const files = new Map<string, string>([[FILES.thumbprint, Thumbprint]]);
  const routes = new Map(withSafeDomains(Routes).map(({ Domain, Instances }) => [Domain, Instances]));
  for (const domain of Object.keys(slots)) {
    const addresses = (routes.get(domain) ?? [])
      .filter(({ Address, Port }) => isIP(Address) !== 0 && !Address.includes("%") && Port > 0 && Port < 65536)
      .map(({ Address, Port }) => (isIP(Address) === 6 ? `[${Address}]:${Port}` : `${Address}:${Port}`));
    const length = addresses.length === 0 ? 0 : (slots[domain] ?? 0);
    const list = Array.from({ length }, (_, slot) => addresses[(offset + slot) % addresses.length]);
    files.set(FILES.instances(domain), list.join(" "));
  }
  for (const { Domain, Chain, PrivateKeyPEM } of Certificates)
    if (routes.has(Domain)) files.set(FILES.certificate(Domain), `${Chain}${PrivateKeyPEM}`);
  return files;
}
