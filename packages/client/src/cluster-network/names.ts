import { allowsConnections, type GroupEntry, qualifiedNames, shortNames } from "@steppe/structs";

import type { Layout } from "./layout.js";
import type { MemberRequest } from "./members.js";

/** Changes when any name does. */
export function namesVersion(layout: Layout): string {
  const namespaces = [...layout.namespaces.values()].map(({ Namespace, AllowedFrom }) => [Namespace, AllowedFrom]);
  const groups = [...layout.groups.values()].flat().map((one) => [one.Assigned, one.JobID, one.TaskGroup, one.Aliases]);
  return JSON.stringify([namespaces, groups]);
}

/**
 * The names that an allocation resolves, each with its address. Where a name has several meanings, the nearest wins:
 * the own job, the search job, the namespace, and then the namespaces that allow connections from it.
 */
export function namesFor(
  { groups, namespaces }: Layout,
  { namespace, jobId, searchJob }: Pick<MemberRequest, "namespace" | "jobId" | "searchJob">,
): Map<string, string> {
  const names = new Map<string, string>();
  const add = (entries: readonly GroupEntry[], namesOf: (entry: GroupEntry) => string[]): void => {
    for (const entry of entries)
      for (const name of namesOf(entry))
        if (!names.has(name.toLowerCase())) names.set(name.toLowerCase(), entry.Assigned);
  };
  const own = groups.get(namespace) ?? [];
  for (const id of [jobId, searchJob])
    add(
      own.filter(({ JobID }) => JobID === id),
      shortNames,
    );
  add(own, (entry) => qualifiedNames(entry, entry.JobID));
  const others = [...namespaces.values()].filter((one) => one.Namespace !== namespace);
  const reachable = others.filter((one) => allowsConnections(one, namespace)).map(({ Namespace }) => Namespace);
  for (const name of [namespace, ...reachable.sort()])
    add(groups.get(name) ?? [], (entry) => qualifiedNames(entry, entry.JobID, name));
  return names;
}
