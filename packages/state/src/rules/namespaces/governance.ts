import {
  deepEqual,
  findGroup,
  hardMemoryLimitMB,
  type Job,
  MESH_DRIVER,
  type Namespace,
  namespaceAllows,
  type NodePool,
  poolServes,
  PROJECT_META,
  runsContainers,
  type Task,
  type TaskGroup,
  tasksOf,
  UNLIMITED_MEMORY_REFUSAL,
} from "@steppe/structs";
import type { ReadView } from "../../schema/read-view.js";
import { jobKey } from "../../schema/rows.js";

const PROJECT_ADVICE =
  ". A service without a limit cannot get more copies than it has had. `steppe compose up` adds a limit";

type Reader = Pick<ReadView, "get" | "scan">;

interface PoolConfiguration {
  Default?: string;
  Allowed?: string[] | null;
  Denied?: string[] | null;
}

const poolsOf = (namespace: Namespace | undefined): PoolConfiguration =>
  (namespace?.NodePoolConfiguration as PoolConfiguration | null | undefined) ?? {};

/** The namespace's default node pool, or undefined if it has none. */
export function defaultPool(namespace: Namespace | undefined): string | undefined {
  return poolsOf(namespace).Default || undefined;
}

/** The job's violations of the present rules of its namespace, quota and node pool. */
export function governanceErrors(view: Reader, job: Job): string[] {
  const namespace = view.get("namespaces", job.Namespace);
  const errors = namespace
    ? capabilityErrors(job, namespace, view.get("nodePools", job.NodePool))
    : [`job "${job.ID}" is in nonexistent namespace "${job.Namespace}"`];
  return [...errors, ...unlimitedMemoryErrors(view, job)];
}

/** Checks task drivers, network modes and node pools. */
function capabilityErrors(job: Job, namespace: Namespace, pool: NodePool | undefined): string[] {
  const { Capabilities: capabilities } = namespace;
  const found: string[] = [];
  if (pool === undefined) found.push(`job "${job.ID}" is in nonexistent node pool "${job.NodePool}"`);
  else if (!poolServes(pool, namespace.Name))
    found.push(`node pool "${pool.Name}" runs no jobs of namespace "${namespace.Name}"`);
  const check = (what: string, value: string, enabled?: string[] | null, disabled?: string[] | null): void => {
    if (namespaceAllows(value, enabled, disabled)) return;
    found.push(`used ${what} "${value}" is not allowed in namespace "${namespace.Name}"`);
  };
  if (capabilities) {
    const drivers = new Set(tasksOf(job).map(({ Driver }) => Driver));
    const modes = new Set(
      job.TaskGroups.flatMap((group) => [
        ...(group.Networks ?? []).map((network) => network.Mode || "host"),
        ...group.Tasks.flatMap(ownNetwork),
      ]),
    );
    // A job does not choose the driver of its sidecars.
    drivers.delete(MESH_DRIVER);
    for (const driver of drivers)
      check("task driver", driver, capabilities.EnabledTaskDrivers, capabilities.DisabledTaskDrivers);
    for (const mode of modes)
      check("network mode", mode, capabilities.EnabledNetworkModes, capabilities.DisabledNetworkModes);
  }
  const { Allowed: allowed, Denied: denied, Default: byDefault } = poolsOf(namespace);
  if (job.NodePool !== byDefault) check("node pool", job.NodePool, allowed, denied);
  return [...found, ...unwrittenNetworkErrors(job, namespace)];
}

/**
 * A container without a memory limit would defeat a quota on memory, or a pool's ban on oversubscription. So would a
 * limit that the node fills in, or one that the quota does not count because it has no `memory_max`.
 */
export function unlimitedMemoryErrors(view: Reader, job: Job): string[] {
  if (!tasksOf(job).some(hasOwnLimit)) return [];
  const quota = view.get("quotas", view.get("namespaces", job.Namespace)?.Quota ?? "");
  const limit = quota?.Limits.find(({ Region }) => Region === job.Region)?.RegionLimit;
  const byQuota = `the quota of namespace "${job.Namespace}" limits memory`;
  const isBanned = view.get("nodePools", job.NodePool)?.SchedulerConfiguration?.MemoryOversubscriptionEnabled === false;
  if (!limit?.MemoryMB && !limit?.MemoryMaxMB && !isBanned) return [];
  const reason =
    limit?.MemoryMB || limit?.MemoryMaxMB ? byQuota : `node pool "${job.NodePool}" forbids oversubscription`;
  const tasks = job.TaskGroups.flatMap((group) =>
    group.Tasks.filter((task) => hasOwnLimit(task) && !wasAdmitted(view, job, group, task)),
  );
  const found = tasks.flatMap((task) => {
    const hardMB = hardMemoryLimitMB(task);
    if (hardMB === -1) return `${UNLIMITED_MEMORY_REFUSAL}: ${reason}${job.Meta?.[PROJECT_META] ? PROJECT_ADVICE : ""}`;
    if (!Number.isSafeInteger(hardMB))
      return `task "${task.Name}": write memory_hard_limit as a whole number, because ${reason}`;
    const isUncounted = limit?.MemoryMB && !limit.MemoryMaxMB && hardMB > task.Resources.MemoryMB;
    return isUncounted
      ? `task "${task.Name}": memory_hard_limit is above its memory, and ${byQuota}: raise memory instead`
      : [];
  });
  return [...new Set(found)];
}

const hasOwnLimit = (task: Task): boolean => hardMemoryLimitMB(task) !== 0;

/**
 * A new rule on memory stops nothing that runs, and must not take away the way back from a bad release. So a job may
 * return to the container of a kept version, with as many copies as its group has had. To add a limit instead would
 * restart the databases, and could kill the release that is known to work.
 */
function wasAdmitted(view: Reader, job: Job, { Name, Count }: TaskGroup, task: Task): boolean {
  const key = jobKey(job.Namespace, job.ID);
  const groups = [view.get("jobs", key), ...view.scan("jobVersions", { prefix: `${key}\0` })]
    .filter((version) => version?.NodePool === job.NodePool)
    .flatMap((version) => findGroup(version, Name) ?? []);
  const isSame = ({ Name, Resources, Config }: Task): boolean =>
    Name === task.Name && Resources.MemoryMB === task.Resources.MemoryMB && deepEqual(Config, task.Config);
  return groups.some((each) => each.Count >= Count) && groups.some(({ Tasks }) => Tasks.some(isSame));
}

/** Checks the networks that a job gets without naming them: by leaving the block out, or through a variable. */
function unwrittenNetworkErrors(job: Job, { Name, Capabilities }: Namespace): string[] {
  const enabled = Capabilities?.EnabledNetworkModes ?? [];
  const disabled = Capabilities?.DisabledNetworkModes ?? [];
  if (enabled.length + disabled.length === 0) return [];
  const found: string[] = [];
  for (const group of job.TaskGroups) {
    if (defaultsToHostNetwork(group) && !namespaceAllows("host", enabled, disabled))
      found.push(
        `used network mode "host" is not allowed in namespace "${Name}": ` +
          `group "${group.Name}" runs in the node's network unless it has a network block with another mode`,
      );
    // The node interpolates the value, and does not know the rules of namespaces.
    for (const mode of group.Tasks.flatMap(ownNetwork).filter((written) => written.includes("${")))
      found.push(`namespace "${Name}" limits network modes: write network_mode "${mode}" without a variable`);
  }
  return found;
}

/** Without a network block, a container is on its engine's bridge, and any other task in the node's network. */
const defaultsToHostNetwork = ({ Networks, Tasks }: TaskGroup): boolean =>
  !Networks?.length && Tasks.some(({ Driver }) => !runsContainers(Driver));

/** A container can have its own network mode instead of its group's, which the namespace must allow too. */
function ownNetwork({ Driver: driver, Config: config }: Task): string[] {
  const mode = runsContainers(driver) ? config?.["network_mode"] : undefined;
  return typeof mode === "string" && mode !== "" && !mode.startsWith("task:") ? [mode] : [];
}
