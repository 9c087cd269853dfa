import type { FullPass, LoopQueue, Pace, Reconciler } from "@steppe/leader";
import { Glob } from "@steppe/shared";
import {
  catalogServiceKey,
  type CatalogDeregistration,
  type CatalogRegistration,
  type Change,
  checkKey,
  configEntryKey,
  isListedService,
  jobKey,
  type ReadView,
  serviceKey,
} from "@steppe/state";
import {
  allocationIDOf,
  type CatalogCheck,
  type CatalogProxy,
  type CatalogService,
  CheckStatus,
  deepEqual,
  isJobService,
  isUnreachableNode,
  type Node,
  NodeStatus,
  ownedName,
  type RegisteredCheck,
  ServiceKind,
  type ServiceRegistration,
  SIDECAR_SUFFIX,
} from "@steppe/structs";

import { aliasResult } from "../../agent/probes.js";
import { JOB_CHECK_PREFIX } from "../../catalog-names.js";
import { ingressEntryOf } from "../../mesh/ingress.js";
import { type CatalogContext, catalogNodeOf } from "./node-presence.js";

/** How long changes are batched before they are proposed. */
const BATCH_DELAY_MS = 5;
/** The number of rows per command. */
const BATCH = 256;

/** A key names a place in the catalog, so that a registration and its copy have the same key even if one is missing. */
const keyOf = (node: string, name: string, id: string): string => JSON.stringify([node, name, id]);
const partsOf = (key: string) => JSON.parse(key) as [node: string, name: string, id: string];
const keyOfCopy = (row: CatalogService | CatalogCheck): string => keyOf(row.Node, row.ServiceName, row.ServiceID);

/** What makes one service in the catalog match its registration. */
interface Difference {
  readonly deregistrations: readonly CatalogDeregistration[];
  readonly registration?: CatalogRegistration;
}

/**
 * A leader loop that copies the service registrations of jobs, with their checks, into the catalog. A change shows at
 * `/v1/health/service/NAME` one Raft round after the node agent has reported it.
 */
export class JobServices implements Reconciler {
  readonly name = "catalog-job-services";
  readonly pace: Pace = { coalesceMs: BATCH_DELAY_MS, batchSize: BATCH };
  readonly fullPass: FullPass = {
    keys: (view) => this.#allKeys(view),
    hasWork: (key) => this.#differenceOf(key) !== undefined,
  };
  readonly #context: CatalogContext;
  /** The namespaces that have registrations, by service name. The catalog does not record the namespace. */
  readonly #namespaces = new Map<string, Set<string>>();
  /** The IDs of the nodes, by name. A reinstalled machine has the name of its old node. */
  readonly #nodeIDs = new Map<string, Set<string>>();
  #isFirstPass = true;

  constructor(context: CatalogContext) {
    this.#context = context;
  }

  start(): void {
    for (const row of this.#context.state.scan("serviceRegistrations")) this.#addNamespace(row);
    for (const node of this.#context.state.scan("nodes")) this.#addNode(node);
  }

  stop(): void {
    this.#nodeIDs.clear();
    this.#namespaces.clear();
    this.#isFirstPass = true;
  }

  observe(changes: readonly Change[], queue: LoopQueue): void {
    for (const change of changes) {
      if (change.table === "serviceRegistrations") this.#registrationChanged(change, queue);
      else if (change.table === "jobs") this.#jobChanged(change, queue);
      else if (change.table === "namespaces") this.#namespaceChanged(change, queue);
      else if (change.table === "nodes") this.#nodeChanged(change, queue);
      else if (change.table === "catalogServices" || change.table === "catalogChecks") this.#copyChanged(change, queue);
    }
  }

  #registrationChanged({ before, after }: Change<"serviceRegistrations">, queue: LoopQueue): void {
    if (after) this.#addNamespace(after);
    else if (before) this.#removeUnusedNamespace(before);
    const row = after ?? before;
    this.#enqueue([before, after, row && this.#sidecarOf(row)], queue);
  }

  /** A new version of a job can gain a name that it was denied. */
  #jobChanged({ key, before, after }: Change<"jobs">, queue: LoopQueue): void {
    if (!before || before.Version === after?.Version) return;
    const rows = this.#context.state.byIndex("serviceRegistrations", "byJob", key);
    this.#enqueue(
      rows.filter(({ Unlisted }) => Unlisted),
      queue,
    );
  }

  /** A reservation also applies to the services that run. */
  #namespaceChanged({ before, after }: Change<"namespaces">, queue: LoopQueue): void {
    const patterns = [before, after].map((row) => row?.Capabilities?.ServiceNames ?? []);
    if (deepEqual(patterns[0], patterns[1])) return;
    const globs = patterns.flat().map((pattern) => new Glob(pattern.toLowerCase()));
    for (const [name, namespaces] of this.#namespaces)
      if (globs.some((glob) => glob.matches(ownedName(name))))
        for (const namespace of namespaces)
          this.#enqueue(this.#context.state.byIndex("serviceRegistrations", "byName", jobKey(namespace, name)), queue);
  }

  /** The catalog knows a node by its name. */
  #nodeChanged({ key, before, after }: Change<"nodes">, queue: LoopQueue): void {
    const isSameName = before?.Name === after?.Name;
    if (isSameName && before?.Status === after?.Status) return;
    if (before) this.#removeNode(before);
    if (after) this.#addNode(after);
    const { state } = this.#context;
    const namesakes = [before, after].flatMap((node) => (node ? this.#namesakesOf(node) : []));
    for (const { ID } of namesakes) this.#enqueue(state.byIndex("serviceRegistrations", "byNode", ID), queue);
    if (isSameName && namesakes.length === 0) return;
    for (const row of before ? state.byIndex("catalogServices", "byNode", before.Name) : [])
      if (isJobService(row.ServiceID)) queue.enqueue(keyOfCopy(row));
    this.#enqueue(state.byIndex("serviceRegistrations", "byNode", key), queue);
  }

  /** Any client of the catalog can delete or change the copy of a service whose job still runs. */
  #copyChanged({ before, after }: Change<"catalogServices"> | Change<"catalogChecks">, queue: LoopQueue): void {
    for (const row of [before, after]) {
      const key = row && isJobService(row.ServiceID) ? keyOfCopy(row) : undefined;
      if (key !== undefined && this.#rowOf(key)) queue.enqueue(key);
    }
  }

  /** Only the first pass removes services of unknown allocations: a Nomad agent that uses this API has the same IDs. */
  *#allKeys(view: ReadView): Generator<string | undefined> {
    const isFirstPass = this.#isFirstPass;
    this.#isFirstPass = false;
    const isOwn = (id: string): boolean => isFirstPass || view.get("allocations", allocationIDOf(id)) !== undefined;
    for (const row of view.scan("serviceRegistrations")) yield keyOfRegistration(view, row);
    for (const row of view.scan("catalogServices"))
      yield isJobService(row.ServiceID) && isOwn(row.ServiceID) ? keyOfCopy(row) : undefined;
  }

  #enqueue(rows: readonly (ServiceRegistration | undefined)[], queue: LoopQueue): void {
    for (const row of rows) {
      const key = row && keyOfRegistration(this.#context.state, row);
      if (key !== undefined) queue.enqueue(key);
    }
  }

  #addNamespace({ Namespace, ServiceName }: ServiceRegistration): void {
    this.#namespaces.set(ServiceName, (this.#namespaces.get(ServiceName) ?? new Set<string>()).add(Namespace));
  }

  #removeUnusedNamespace({ Namespace, ServiceName }: ServiceRegistration): void {
    const prefix = serviceKey({ Namespace, ServiceName, ID: "" });
    const [other] = this.#context.state.scan("serviceRegistrations", { prefix });
    const namespaces = this.#namespaces.get(ServiceName);
    if (!other && namespaces?.delete(Namespace) && namespaces.size === 0) this.#namespaces.delete(ServiceName);
  }

  #addNode({ ID, Name }: Node): void {
    this.#nodeIDs.set(Name, (this.#nodeIDs.get(Name) ?? new Set<string>()).add(ID));
  }

  #removeNode({ ID, Name }: Node): void {
    const ids = this.#nodeIDs.get(Name);
    if (ids?.delete(ID) && ids.size === 0) this.#nodeIDs.delete(Name);
  }

  /** The other nodes that have this one's name. */
  #namesakesOf({ ID, Name }: Node): Node[] {
    const others = [...(this.#nodeIDs.get(Name) ?? [])].filter((id) => id !== ID);
    return others.flatMap((id) => this.#context.state.get("nodes", id) ?? []);
  }

  /**
   * A disconnected node keeps its registrations, and only its failing `serfHealth` check keeps callers away from them.
   * That check passes again once another node has the name.
   */
  #isSuperseded(node: Node): boolean {
    return isUnreachableNode(node) && this.#namesakesOf(node).some(({ Status }) => Status === NodeStatus.ready);
  }

  #sidecarOf({ Namespace, ServiceName, ID }: ServiceRegistration): ServiceRegistration | undefined {
    const key = serviceKey({ Namespace, ServiceName: ServiceName + SIDECAR_SUFFIX, ID: ID + SIDECAR_SUFFIX });
    return this.#context.state.get("serviceRegistrations", key);
  }

  /** A sidecar is only as healthy as its service, so it has one more check than its node reports. */
  #checksOf(row: ServiceRegistration): RegisteredCheck[] {
    const { DestinationServiceName: ServiceName, DestinationServiceID: ID } = row.Proxy ?? {};
    if (row.Kind !== ServiceKind.proxy || !ServiceName || !ID) return row.Checks ?? [];
    const service = this.#context.state.get("serviceRegistrations", serviceKey({ ...row, ServiceName, ID }));
    const { status: Status, output: Output } =
      service === undefined
        ? { status: CheckStatus.critical, output: "The service is not registered" }
        : aliasResult(
            (service.Checks ?? []).map((check) => checkOf(check, service, "")),
            ID,
          );
    const alias = { ID: `alias-${row.ID}`, Name: `Connect Sidecar Aliasing ${ID}`, Type: "alias", Status, Output };
    return [...(row.Checks ?? []), alias];
  }

  async reconcile(keys: readonly string[]): Promise<void> {
    const { clock } = this.#context;
    const differences = keys.flatMap((key) => this.#differenceOf(key) ?? []);
    const deregistrations = differences.flatMap((difference) => difference.deregistrations);
    const registrations = differences.flatMap((difference) => difference.registration ?? []);
    const nowMs = clock.nowMs();
    if (deregistrations.length > 0) await this.#context.propose("catalogDeregister", { deregistrations, nowMs });
    for (const { service } of registrations)
      if (service?.ServiceKind === ServiceKind.ingress) await this.#writeIngressEntry(service);
    if (registrations.length > 0) await this.#context.propose("catalogRegister", { registrations, nowMs });
  }

  /** As with Nomad, the entry stays when the job is gone. */
  async #writeIngressEntry({ ServiceName, ServiceProxy = {} }: CatalogService): Promise<void> {
    const entry = ingressEntryOf(ServiceName, ServiceProxy);
    const stored = this.#context.state.get("configEntries", configEntryKey(entry.Kind, entry.Name));
    if (!stored?.FromJob || JSON.stringify(stored.Entry) !== JSON.stringify(entry.Entry))
      await this.#context.propose("configEntrySet", { entry });
  }

  #rowOf(key: string): ServiceRegistration | undefined {
    const { state } = this.#context;
    const [, ServiceName, ID] = partsOf(key);
    return [...(this.#namespaces.get(ServiceName) ?? [])]
      .flatMap((Namespace) => state.get("serviceRegistrations", serviceKey({ Namespace, ServiceName, ID })) ?? [])
      .find((row) => keyOfRegistration(state, row) === key);
  }

  /** Undefined if the catalog is up to date. */
  #differenceOf(key: string): Difference | undefined {
    const { state } = this.#context;
    const [node, ServiceName, ID] = partsOf(key);
    const row = this.#rowOf(key);
    const registration = row && this.#registration(row);
    const copy = state.get("catalogServices", catalogServiceKey(node, ID));
    if (registration?.service === undefined)
      return copy?.ServiceName === ServiceName ? { deregistrations: [{ node, serviceID: ID }] } : undefined;
    const { service, checks = [] } = registration;
    const deregistrations = state
      .byIndex("catalogChecks", "byNode", node)
      .filter(({ ServiceID, CheckID }) => ServiceID === ID && !checks.some((check) => check.CheckID === CheckID))
      .map(({ CheckID }) => ({ node, checkID: CheckID }));
    const isCopied = (check: CatalogCheck): boolean =>
      same(state.get("catalogChecks", checkKey(node, check.CheckID)), check);
    const isCurrent = deregistrations.length === 0 && same(copy, service) && checks.every(isCopied);
    return isCurrent ? undefined : { deregistrations, registration };
  }

  #registration(row: ServiceRegistration): CatalogRegistration | undefined {
    const { state, config } = this.#context;
    const node = state.get("nodes", row.NodeID);
    if (node === undefined || this.#isSuperseded(node) || !isListedService(state, row)) return undefined;
    // With enable_tag_override, the tags that others have set in the catalog stay.
    const known = row.EnableTagOverride
      ? state.get("catalogServices", catalogServiceKey(node.Name, row.ID))
      : undefined;
    const tagged = known ? { ...row, Tags: known.ServiceTags } : row;
    return {
      node: catalogNodeOf(node, config.region),
      skipNodeUpdate: true,
      service: serviceOf(tagged, node.Name),
      checks: this.#checksOf(row).map((check) => checkOf(check, tagged, node.Name)),
    };
  }
}

/** Undefined if the registration's node has been deleted. */
function keyOfRegistration(view: ReadView, { NodeID, ServiceName, ID }: ServiceRegistration): string | undefined {
  const node = view.get("nodes", NodeID);
  return node && keyOf(node.Name, ServiceName, ID);
}

const checkID = (check: RegisteredCheck): string => JOB_CHECK_PREFIX + check.ID;

function serviceOf(row: ServiceRegistration, node: string): CatalogService {
  return {
    Node: node,
    ServiceID: row.ID,
    ServiceName: row.ServiceName,
    ServiceKind: row.Kind ?? "",
    ServiceTags: row.Tags ?? [],
    ServiceAddress: row.Address,
    ServiceTaggedAddresses: taggedAddressesOf(row),
    ServiceWeights: { Passing: weightOf(row.Weights?.Passing, 1), Warning: weightOf(row.Weights?.Warning, 0) },
    ServiceMeta: { ...row.Meta, "external-source": "nomad" },
    ServicePort: row.Port,
    ServiceSocketPath: "",
    ServiceEnableTagOverride: row.EnableTagOverride ?? false,
    ...(row.Proxy && { ServiceProxy: proxyOf(row.Proxy) }),
    ...(row.Native === true && { ServiceNative: true }),
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

const proxyOf = ({ Upstreams, ...proxy }: NonNullable<ServiceRegistration["Proxy"]>): CatalogProxy => ({
  ...proxy,
  Upstreams: (Upstreams ?? []).map((upstream) => ({ DestinationType: "service", ...upstream })),
});

/** A weight goes into DNS answers as 16 bits. */
const weightOf = (weight: number | undefined, least: number): number => Math.min(Math.max(weight ?? 1, least), 65_535);

/** An address without a port gets the service's port. */
function taggedAddressesOf({ TaggedAddresses, Port }: ServiceRegistration): CatalogService["ServiceTaggedAddresses"] {
  const entries = Object.entries(TaggedAddresses ?? {}).map(([tag, text]) => {
    const [, bracketed, plain, port] = /^(?:\[(.+)\]|([^:]+)):(\d{1,5})$/.exec(text) ?? [];
    const hasPort = Number(port) <= 65_535;
    return [
      tag,
      hasPort ? { Address: bracketed ?? plain ?? "", Port: Number(port) } : { Address: text, Port },
    ] as const;
  });
  return Object.fromEntries(entries);
}

/** A check that has not run yet is critical. */
function checkOf(check: RegisteredCheck, row: ServiceRegistration, node: string): CatalogCheck {
  const known = (Object.values(CheckStatus) as string[]).includes(check.Status);
  return {
    Node: node,
    CheckID: checkID(check),
    Name: check.Name,
    Notes: check.Notes ?? "",
    Output: check.Output,
    Type: check.Type,
    Status: known ? check.Status : CheckStatus.critical,
    ServiceID: row.ID,
    ServiceName: row.ServiceName,
    ServiceTags: row.Tags ?? [],
    Interval: "",
    Timeout: "",
    ExposedPort: 0,
    Definition: {},
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

/** Compares two rows, ignoring their indexes. Both must have their fields in the same order. */
function same<Row extends CatalogService | CatalogCheck>(before: Row | undefined, after: Row): boolean {
  const text = (row: Row): string => JSON.stringify({ ...row, CreateIndex: 0, ModifyIndex: 0 });
  return before !== undefined && text(before) === text(after);
}
