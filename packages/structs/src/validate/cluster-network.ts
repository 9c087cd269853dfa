import { servicesOf } from "../objects/jobs/job-parts.js";
import type { Job } from "../objects/jobs/job.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import { CLUSTER_MODE } from "../objects/cluster-network.js";
import type { NetworkResource } from "../objects/network.js";
import { clusterNetworkOf, isHostName } from "../rules/cluster-network.js";

const ALIASES_MAX = 32;
const JOB_ID_LENGTH_MAX = 256;

const hasClusterFields = ({ Mode, Aliases, SearchJob }: NetworkResource): boolean =>
  Mode === CLUSTER_MODE || Boolean(Aliases?.length) || Boolean(SearchJob);

export function* clusterNetworkProblems(group: TaskGroup): Generator<string> {
  const own = clusterNetworkOf(group);
  const all = [group, ...group.Tasks.map(({ Resources }) => Resources)].flatMap(({ Networks }) => Networks ?? []);
  if (all.some((network) => network !== own && hasClusterFields(network)))
    yield 'aliases, search_job and mode "cluster" belong into the first network block of a group, with mode = "cluster"';
  if (!own) return;
  // The plugin `static` would take an address from these arguments.
  if (own.CNI) yield 'mode "cluster" takes no cni block';
  const services = servicesOf(group);
  if (services.flatMap((one) => [one, ...(one.Checks ?? [])]).some(({ AddressMode }) => AddressMode === "alloc_ipv6"))
    yield 'The cluster network has no IPv6 addresses: use address_mode = "alloc"';
  const aliases = own.Aliases ?? [];
  if ((own.SearchJob ?? "").length > JOB_ID_LENGTH_MAX) yield "search_job is too long for the ID of a job";
  if (aliases.length > ALIASES_MAX) yield `A group can have at most ${ALIASES_MAX} aliases`;
  for (const alias of aliases.slice(0, ALIASES_MAX))
    if (!isHostName(alias))
      yield `The alias ${JSON.stringify(alias)} is no host name: use letters, digits, "_", "-" and "."`;
}

/** Each name belongs to one group of a job. Resolvers ignore the case. */
export function* sharedNameProblems({ TaskGroups }: Job): Generator<string> {
  const owners = new Map<string, string>();
  for (const group of TaskGroups.filter(clusterNetworkOf))
    for (const name of lowerCaseNames(group)) {
      const owner = owners.get(name) ?? group.Name;
      owners.set(name, owner);
      if (owner !== group.Name)
        yield `The name ${JSON.stringify(name)} of group ${JSON.stringify(group.Name)} belongs to the group ${JSON.stringify(owner)} already`;
    }
}

const lowerCaseNames = (group: TaskGroup): string[] =>
  [group.Name, ...(clusterNetworkOf(group)?.Aliases ?? []).slice(0, ALIASES_MAX)].map((name) => name.toLowerCase());

export function clusterNetworkWarnings(group: TaskGroup): string[] {
  const network = clusterNetworkOf(group);
  if (!network || isHostName(group.Name) || network.Aliases?.length) return [];
  return ["the group's name is no host name, so other groups cannot call it: rename it, or give it aliases"];
}
