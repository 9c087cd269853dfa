// `GROUP.JOB` is in the hosts files of the whole namespace, which win over DNS.
import { clusterNetworkOf, type Job } from "@steppe/structs";

/** The most used of the generic top-level domains. Most others are words that also end ordinary IDs. */
const GENERIC_ENDINGS = "com net org edu gov info biz app dev xyz online site shop store cloud tech blog".split(" ");

const isCountry = (ending: string): boolean =>
  ending.length === 2 &&
  new Intl.DisplayNames("en", { type: "region", fallback: "none" }).of(ending.toUpperCase()) !== undefined;

/** A job that already has such names keeps them, because other jobs may call them. */
export function hiddenDomainProblems(
  { ID, TaskGroups }: Job,
  existing: Job | undefined,
): { errors: string[]; warnings: string[] } {
  const ending = /\.([a-z]{2,})$/.exec(ID.toLowerCase())?.[1];
  const group = TaskGroups.find(clusterNetworkOf);
  if (ending === undefined || group === undefined) return { errors: [], warnings: [] };
  const text =
    `the job's ID looks like a domain: in this namespace's cluster network, ${group.Name}.${ID} leads to the group ` +
    `"${group.Name}", and no longer to a public host of that name. Choose an ID without a dot`;
  const isPublic = GENERIC_ENDINGS.includes(ending) || isCountry(ending);
  const isRefused = isPublic && !existing?.TaskGroups.some(clusterNetworkOf);
  return isRefused ? { errors: [text], warnings: [] } : { errors: [], warnings: [text] };
}
