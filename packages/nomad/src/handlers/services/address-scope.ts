// Tells the author of a job about services whose address works only on their own node.
import type { ReadView } from "@steppe/state";
import {
  type Job,
  JobType,
  localSubnetsOf,
  LOOPBACK_NETWORK,
  type Service,
  servicesOf,
  sharesMachine,
  type TaskGroup,
} from "@steppe/structs";

/**
 * A domain is refused, because the proxies of all other nodes would respond with 502 while the job is healthy. That
 * does not happen with a system job, or while the cluster is one machine.
 */
export function addressScopeProblems(view: ReadView, job: Job): { errors: string[]; warnings: string[] } {
  const found = { errors: [] as string[], warnings: [] as string[] };
  if (job.Type === JobType.system) return found;
  for (const group of job.TaskGroups)
    for (const service of servicesOf(group)) {
      const cause = localCause(group, service);
      if (cause === undefined || !hasMachinesThatShare(view, cause)) continue;
      const text = `Service ${service.Name}: other nodes cannot reach its address, ${CAUSES[cause]}`;
      if (service.HTTPS?.length) found.errors.push(`${text}. https needs that`);
      else found.warnings.push(text);
    }
  return found;
}

const CAUSES = {
  bridge:
    'because every node has the same bridge addresses: use mode "cluster", or a port\'s label without address_mode',
  loopback: `because its port has host_network "${LOOPBACK_NETWORK}": use mode "cluster" with address_mode "alloc", or another port`,
} as const;

function localCause(group: TaskGroup, { Address, AddressMode, PortLabel }: Service): keyof typeof CAUSES | undefined {
  if (Address !== "") return undefined;
  const [network] = group.Networks ?? [];
  const mode = network?.Mode || "host";
  if (mode !== "host" && /^(alloc|driver)/.test(AddressMode)) return mode === "bridge" ? "bridge" : undefined;
  const ports = [...(network?.ReservedPorts ?? []), ...(network?.DynamicPorts ?? [])];
  return ports.find(({ Label }) => Label === PortLabel)?.HostNetwork === LOOPBACK_NETWORK ? "loopback" : undefined;
}

/** Whether two machines of the cluster have such addresses in common. */
function hasMachinesThatShare(view: ReadView, cause: keyof typeof CAUSES): boolean {
  const seen = new Set<string>();
  for (const node of view.scan("nodes")) {
    if (sharesMachine(node)) continue;
    const [subnet] = cause === "bridge" ? localSubnetsOf(node) : [cause];
    if (subnet === undefined) continue;
    if (seen.has(subnet)) return true;
    seen.add(subnet);
  }
  return false;
}
