import type { ServerContext } from "@steppe/server-context";
import { errorMessage, inBackground, sleep, type Timer } from "@steppe/shared";
import {
  catalogServiceKey,
  type CatalogDeregistration,
  type CatalogRegistration,
  type Change,
  configEntryKey,
  serviceKey,
} from "@steppe/state";
import {
  type CatalogCheck,
  type CatalogProxy,
  type CatalogService,
  CheckStatus,
  type RegisteredCheck,
  ServiceKind,
  type ServiceRegistration,
  SIDECAR_SUFFIX,
} from "@steppe/structs";

import { JOB_CHECK_PREFIX, isJobService } from "../catalog-names.js";
import { aliasResult } from "../agent/probes.js";
import { ingressEntryOf } from "../mesh/ingress.js";
import { catalogNodeOf } from "./node-presence.js";

/** How long changes are batched before they are proposed. */
const BATCH_DELAY_MS = 5;
const RETRY_MS = 500;
/** The number of rows per command, and per time slice of a full comparison. */
const BATCH = 256;

/**
 * A leader loop that copies the service registrations of jobs, with their checks, into the catalog. A change shows at
 * `/v1/health/service/NAME` one Raft round after the node agent has reported it. A new leader compares everything once,
 * and then follows the changes of the state.
 */
export class JobServices {
  readonly #context: ServerContext;
  /** Registrations to sync. Each value is the earlier row, which locates a deleted registration in the catalog. */
  #changed = new Map<string, ServiceRegistration>();
  #timer: Timer | undefined;
  #unsubscribe: () => void = () => undefined;
  #busy = false;
  /**
   * Identifies the current period of leadership, to detect outdated async work. 0 while this server is not the leader.
   */
  #epoch = 0;
  #epochCount = 0;

  constructor(context: ServerContext) {
    this.#context = context;
  }

  start(): void {
    const { state } = this.#context;
    this.#epoch = ++this.#epochCount;
    const subscriptions = [
      state.subscribe((changes) => this.#observe(changes)),
      state.onRestore(() => inBackground(this.#compare())),
    ];
    this.#unsubscribe = () => subscriptions.forEach((unsubscribe) => unsubscribe());
    inBackground(this.#compare());
  }

  stop(): void {
    this.#epoch = 0;
    this.#unsubscribe();
    this.#unsubscribe = () => undefined;
    this.#timer?.clear();
    this.#timer = undefined;
    this.#changed.clear();
  }

  #observe(changes: readonly Change[]): void {
    for (const change of changes) {
      if (change.table !== "serviceRegistrations") continue;
      const row = change.before ?? change.after;
      // Keep the oldest version since the last sync, because that is the one in the catalog.
      if (row !== undefined && !this.#changed.has(change.key)) this.#changed.set(change.key, row);
      const sidecar = row && this.#sidecarOf(row);
      if (sidecar !== undefined) this.#mark(sidecar);
    }
    if (this.#changed.size > 0) this.#schedule(BATCH_DELAY_MS);
    // Deleting a catalog node also deletes its services, whose jobs may still be running.
    if (changes.some(({ table, after }) => table === "catalogNodes" && after === undefined))
      inBackground(this.#compare());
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

  #schedule(delayMs: number): void {
    if (this.#busy || this.#epoch === 0) return;
    this.#timer ??= this.#context.clock.after(delayMs, () => inBackground(this.#run()), true);
  }

  async #run(): Promise<void> {
    const epoch = this.#epoch;
    this.#timer = undefined;
    this.#busy = true;
    const batch = new Map([...this.#changed].slice(0, BATCH));
    for (const key of batch.keys()) this.#changed.delete(key);
    let delayMs = BATCH_DELAY_MS;
    try {
      await this.#sync(batch);
    } catch (error) {
      this.#context.logger.debug(`consul: jobs' services are not in the catalog yet: ${errorMessage(error)}`);
      if (epoch === this.#epoch) for (const [key, row] of batch) this.#changed.set(key, row);
      delayMs = RETRY_MS;
    }
    this.#busy = false;
    if (this.#changed.size > 0) this.#schedule(delayMs);
  }

  async #sync(batch: ReadonlyMap<string, ServiceRegistration>): Promise<void> {
    const { state, clock } = this.#context;
    const registrations: CatalogRegistration[] = [];
    const deregistrations: CatalogDeregistration[] = [];
    for (const [key, before] of batch) {
      const now = state.get("serviceRegistrations", key);
      for (const each of this.#deregistrations(before, now)) deregistrations.push(each);
      const registration = now && this.#registration(now);
      if (registration) registrations.push(registration);
    }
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
    if (JSON.stringify(stored?.Entry) !== JSON.stringify(entry.Entry))
      await this.#context.propose("configEntrySet", { entry });
  }

  /** What to deregister after a registration has changed: the whole service, or the checks that were removed. */
  #deregistrations(before: ServiceRegistration, now: ServiceRegistration | undefined): CatalogDeregistration[] {
    const { state } = this.#context;
    const node = state.get("nodes", before.NodeID)?.Name;
    // The services of a deleted node leave the catalog together with the node.
    if (node === undefined) return [];
    if (now === undefined || now.NodeID !== before.NodeID) return [{ node, serviceID: before.ID }];
    const remaining = new Set(this.#checksOf(now).map(checkID));
    return state
      .byIndex("catalogChecks", "byNode", node)
      .filter((check) => check.ServiceID === before.ID && !remaining.has(check.CheckID))
      .map((check) => ({ node, checkID: check.CheckID }));
  }

  #registration(row: ServiceRegistration): CatalogRegistration | undefined {
    const { state, config } = this.#context;
    const node = state.get("nodes", row.NodeID);
    if (node === undefined) return undefined;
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

  /** A full comparison: queues registrations that the catalog lacks or has outdated, and removes orphans. */
  async #compare(): Promise<void> {
    const epoch = this.#epoch;
    const { state, clock } = this.#context;
    let compared = 0;
    for (const row of [...state.scan("serviceRegistrations")]) {
      if (!this.#isInCatalog(row)) this.#mark(row);
      if (++compared % BATCH === 0) await sleep(clock, 0);
      if (epoch !== this.#epoch) return;
    }
    await this.#removeOrphans();
    if (this.#changed.size > 0) this.#schedule(BATCH_DELAY_MS);
  }

  #mark(row: ServiceRegistration): void {
    const key = serviceKey(row);
    if (!this.#changed.has(key)) this.#changed.set(key, row);
  }

  #isInCatalog(row: ServiceRegistration): boolean {
    const { state } = this.#context;
    const wanted = this.#registration(row);
    if (wanted?.service === undefined) return true;
    const { Node, ServiceID } = wanted.service;
    if (!same(state.get("catalogServices", catalogServiceKey(Node, ServiceID)), wanted.service)) return false;
    const checks = state.byIndex("catalogChecks", "byNode", Node).filter((check) => check.ServiceID === ServiceID);
    const known = new Map(checks.map((check) => [check.CheckID, check.Status]));
    const now = wanted.checks ?? [];
    return known.size === now.length && now.every((check) => known.get(check.CheckID) === check.Status);
  }

  /** Deregisters job services whose registration no longer exists. */
  async #removeOrphans(): Promise<void> {
    const { state, clock, logger } = this.#context;
    const ids = new Set<string>();
    for (const row of state.scan("serviceRegistrations")) ids.add(row.ID);
    const deregistrations: CatalogDeregistration[] = [];
    for (const row of state.scan("catalogServices"))
      if (isJobService(row.ServiceID) && !ids.has(row.ServiceID))
        deregistrations.push({ node: row.Node, serviceID: row.ServiceID });
    if (deregistrations.length === 0) return;
    await this.#context
      .propose("catalogDeregister", { deregistrations, nowMs: clock.nowMs() })
      .catch((error: unknown) =>
        logger.debug(`consul: cannot deregister orphaned services yet: ${errorMessage(error)}`),
      );
  }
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

/** An address without a port has the service's. */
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

/** Compares two services, ignoring their indexes. Both must have their fields in the same order. */
function same(before: CatalogService | undefined, after: CatalogService): boolean {
  const text = (row: CatalogService): string => JSON.stringify({ ...row, CreateIndex: 0, ModifyIndex: 0 });
  return before !== undefined && text(before) === text(after);
}
