// The mirror of services with `provider = "nomad"`.
import { errorMessage } from "@steppe/shared";
import {
  type Allocation,
  EVERY_NODE_POOL,
  type Job,
  MIRROR_NODE_ID,
  namespaceAllows,
  type Service,
  type ServiceRegistration,
} from "@steppe/structs";

import { type ClusterApi, jobPath, mapConcurrently } from "./clusters.js";
import { errors } from "./errors.js";
import { readChecks } from "./job-runs.js";
import { type JobStub, STAND_IN_JOB } from "./nomad-objects.js";

/** How long an allocation that passes all its checks is not asked again. */
const RECHECK_MS = 5000;

interface AllocationHealth {
  /** Whether its services without a check are ready. */
  readonly isReady: boolean;
  /** For each service with checks, whether all pass. */
  readonly passing: ReadonlyMap<string, boolean>;
  readonly atMs: number;
}

/** Reads one cluster's own service instances. Its catalog also lists those that fail or do not listen yet. */
export class HealthyInstances {
  readonly #api: ClusterApi;
  #index: unknown;
  #instances: ServiceRegistration[] = [];
  #health = new Map<string, AllocationHealth>();

  constructor(api: ClusterApi) {
    this.#api = api;
  }

  async read(): Promise<ServiceRegistration[]> {
    await this.readAll();
    const allocations = [...new Map(this.#instances.map(({ AllocID, Namespace }) => [AllocID, Namespace]))];
    this.#health = new Map(
      await mapConcurrently(allocations, async ([id, namespace]) => [id, await this.#healthOf(id, namespace)] as const),
    );
    return this.#instances.filter(({ AllocID, ServiceName }) => {
      const health = this.#health.get(AllocID);
      return health?.passing.get(ServiceName) ?? health?.isReady;
    });
  }

  /** Also the instances that are not healthy. */
  async readAll(): Promise<readonly ServiceRegistration[]> {
    type Services = { Namespace: string; Services: { ServiceName: string }[] }[] | null;
    const path = "/v1/services?namespace=*";
    const { text, headers } = await this.#api.read(path);
    const index = headers["x-nomad-index"];
    if (index !== undefined && index === this.#index) return this.#instances;
    const paths = (this.#api.parse<Services>(text, path) ?? []).flatMap(({ Namespace, Services }) =>
      Services.map(({ ServiceName }) => `/v1/service/${encodeURIComponent(ServiceName)}?namespace=${Namespace}`),
    );
    const all = await mapConcurrently(paths, (one) => this.#api.list<ServiceRegistration>(one));
    this.#instances = all.flat().filter(({ NodeID, JobID }) => NodeID !== MIRROR_NODE_ID && JobID !== STAND_IN_JOB);
    this.#index = index;
    return this.#instances;
  }

  async #healthOf(id: string, namespace: string): Promise<AllocationHealth> {
    const known = this.#health.get(id);
    const isWell = known?.isReady === true && [...known.passing.values()].every(Boolean);
    if (isWell && performance.now() - known.atMs < RECHECK_MS) return known;
    const passing = new Map<string, boolean>();
    for (const { Service, Status } of (await readChecks(this.#api, id, namespace)) ?? [])
      passing.set(Service, Status === "success" && passing.get(Service) !== false);
    // An allocation stays ready when a later deployment updates it in place.
    const isReady = known?.isReady === true || (await this.#isReady(id, namespace));
    return { isReady, passing, atMs: performance.now() };
  }

  async #isReady(id: string, namespace: string): Promise<boolean> {
    const alloc = await this.#api.find<Allocation>(`/v1/allocation/${id}?namespace=${namespace}`);
    return alloc?.ClientStatus === "running" && (!alloc.DeploymentID || alloc.DeploymentStatus?.Healthy === true);
  }
}

/** Makes Steppe list exactly these instances of Nomad. Resolves with their number. */
export async function publishHere(here: ClusterApi, Services: readonly ServiceRegistration[]): Promise<number> {
  await here.send("PUT", "/v1/imports/services", { Services });
  return Services.length;
}

/**
 * Makes Nomad list exactly these instances of Steppe. Its catalog cannot be written, so each namespace gets a job that
 * only sleeps, and has a service with a fixed address for each instance. Nomad updates such a job in place.
 */
export async function publishInNomad(nomad: ClusterApi, instances: readonly ServiceRegistration[]): Promise<number> {
  const stubs = await nomad.list<JobStub>(`/v1/jobs?namespace=*&prefix=${STAND_IN_JOB}`);
  const withStandIn = new Set(stubs.filter(({ ID }) => ID === STAND_IN_JOB).map(({ Namespace }) => Namespace));
  // No caller in Nomad can ask for a namespace that only Steppe has.
  const namespaces = instances.length === 0 ? [] : await nomad.list<NamespaceRules>("/v1/namespaces");
  const rules = new Map<string, NamespaceRules>([...withStandIn].map((Name) => [Name, { Name }]));
  for (const namespace of namespaces) rules.set(namespace.Name, namespace);
  let count = 0;
  const failures: string[] = [];
  for (const namespace of rules.values()) {
    const groups = serviceGroups(instances.filter(({ Namespace }) => Namespace === namespace.Name));
    if (groups.length === 0 && !withStandIn.has(namespace.Name)) continue;
    try {
      await publishInNamespace(nomad, namespace, groups);
      count += groups.flat().length;
    } catch (error) {
      failures.push(`namespace ${namespace.Name}: ${errorMessage(error)}`);
    }
  }
  if (failures.length === 0) return count;
  throw errors.invalid({ reason: `${failures.join("; ")}. Instances listed in other namespaces: ${count}` });
}

async function publishInNamespace(nomad: ClusterApi, rules: NamespaceRules, groups: StandInService[][]): Promise<void> {
  const name = { ID: STAND_IN_JOB, Namespace: rules.Name };
  const existing = await nomad.find<Job>(jobPath(name));
  // The services themselves are compared. A revision in the job's meta would replace the allocation at each change.
  const isCurrent =
    existing?.Stop === false && textOf(existing.TaskGroups.map(({ Services }) => Services ?? [])) === textOf(groups);
  if (groups.length === 0) {
    if (existing) await nomad.send("DELETE", `${jobPath(name)}&purge=true`);
  } else if (!isCurrent)
    await nomad.send("PUT", jobPath(name), { Job: { ...name, ...(await standInJob(nomad, rules, existing, groups)) } });
}

type StandInService = Pick<Service, "Name" | "Provider" | "Address" | "PortLabel" | "Tags">;

const textOf = (groups: readonly (readonly StandInService[])[]): string =>
  JSON.stringify(groups.map((group) => group.map((one) => [one.Name, one.Address, one.PortLabel, one.Tags ?? []])));

/** The services of a group must differ in name or port, so instances with the same static port need several groups. */
function serviceGroups(instances: readonly ServiceRegistration[]): StandInService[][] {
  const groups: StandInService[][] = [];
  const seen = new Map<string, number>();
  for (const { ServiceName, Address, Port, Tags } of instances.toSorted((a, b) => a.CreateIndex - b.CreateIndex)) {
    const position = seen.get(`${ServiceName} ${Port}`) ?? 0;
    seen.set(`${ServiceName} ${Port}`, position + 1);
    const service = { Name: ServiceName, Provider: "nomad", Address, PortLabel: Port > 0 ? String(Port) : "", Tags };
    (groups[position] ??= []).push(service);
  }
  return groups;
}

const SLEEP = { command: "/bin/sleep", args: ["2147483647"] };
/** The task of the stand-in by driver, the cheapest first. */
const SLEEPERS: Readonly<Record<string, object>> = {
  raw_exec: SLEEP,
  exec: SLEEP,
  docker: { ...SLEEP, image: "busybox:1" },
};

interface NamespaceRules {
  readonly Name: string;
  readonly Capabilities?: { EnabledTaskDrivers: string[] | null; DisabledTaskDrivers: string[] | null } | null;
  readonly NodePoolConfiguration?: { Default: string; Allowed: string[] | null; Denied: string[] | null } | null;
}

const allowsDriver = ({ Capabilities }: NamespaceRules, driver: string): boolean =>
  namespaceAllows(driver, Capabilities?.EnabledTaskDrivers, Capabilities?.DisabledTaskDrivers);

const allowsPool = ({ NodePoolConfiguration: pools }: NamespaceRules, pool: string): boolean =>
  pool === pools?.Default || namespaceAllows(pool, pools?.Allowed, pools?.Denied);

async function standInJob(
  nomad: ClusterApi,
  rules: NamespaceRules,
  existing: Job | undefined,
  groups: StandInService[][],
): Promise<object> {
  // An existing job keeps its placement while that is allowed, because a change would replace its allocations.
  const kept = existing && { ...existing, Driver: existing.TaskGroups[0]?.Tasks[0]?.Driver ?? "" };
  const isKept = kept && allowsDriver(rules, kept.Driver) && allowsPool(rules, kept.NodePool);
  const { Datacenters, NodePool, Driver } = isKept ? kept : await placementOf(nomad, rules);
  const Tasks = [{ Name: "sleep", Driver, Config: SLEEPERS[Driver], Resources: { CPU: 1, MemoryMB: 16 } }];
  const TaskGroups = groups.map((Services, position) => ({
    Name: `instances-${position}`,
    Services,
    Tasks,
    // Without deployments, a change is applied at once.
    Update: { MaxParallel: 0 },
  }));
  return { Type: "service", Datacenters, NodePool, TaskGroups };
}

async function placementOf(
  nomad: ClusterApi,
  rules: NamespaceRules,
): Promise<{ Datacenters: string[]; NodePool: string; Driver: string }> {
  type Drivers = Record<string, { Healthy: boolean } | undefined> | null;
  type NodeStub = {
    Status: string;
    SchedulingEligibility: string;
    Datacenter: string;
    NodePool?: string;
    Drivers: Drivers;
  };
  const nodes = (await nomad.list<NodeStub>("/v1/nodes")).filter(
    ({ Status, SchedulingEligibility }) => Status === "ready" && SchedulingEligibility === "eligible",
  );
  const usesAnyPool = allowsPool(rules, EVERY_NODE_POOL);
  const drivers = Object.keys(SLEEPERS).filter((name) => allowsDriver(rules, name));
  const Datacenters = [...new Set(nodes.map(({ Datacenter }) => Datacenter))];
  for (const Driver of drivers) {
    const node = nodes.find(
      ({ Drivers, NodePool = "" }) => Drivers?.[Driver]?.Healthy && (usesAnyPool || allowsPool(rules, NodePool)),
    );
    // A Nomad without node pools reports none.
    if (node)
      return { Datacenters, Driver, NodePool: node.NodePool && usesAnyPool ? EVERY_NODE_POOL : (node.NodePool ?? "") };
  }
  const wanted = Object.keys(SLEEPERS).join(", ");
  throw errors.invalid({
    reason: `no node of Nomad can run "${STAND_IN_JOB}": it needs one of ${wanted} that the namespace allows`,
  });
}
