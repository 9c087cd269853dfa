import type { ServerContext } from "@steppe/access";
import { errorMessage, sleep, type Timer } from "@steppe/shared";
import {
  catalogServiceKey,
  type CatalogDeregistration,
  type CatalogRegistration,
  type Change,
  serviceKey,
} from "@steppe/state";
import {
  type CatalogCheck,
  type CatalogService,
  CheckStatus,
  type RegisteredCheck,
  type ServiceRegistration,
} from "@steppe/structs";

import { JOB_CHECK_PREFIX, ofJob } from "../catalog-names.js";
import { catalogNodeOf } from "./node-presence.js";

/** How long changes gather before they are proposed. */
const GATHER_MS = 5;
const RETRY_MS = 500;
/** Rows in one command, and rows compared in one turn of the event loop. */
const BATCH = 256;

/**
 * Puts, on the leader, what node agents register for jobs into the catalog, with the checks: a deployment is seen at
 * `/v1/health/service/web?passing` a round of Raft after the node agent has said so. Everything is compared once on election; from then
 * on the log says what has changed.
 */
export class JobServices {
  readonly #context: ServerContext;
  /** Registrations to look at, with where they were when they are gone. */
  #changed = new Map<string, ServiceRegistration>();
  #timer: Timer | undefined;
  #unsubscribe: () => void = () => undefined;
  #busy = false;
  /** Which of the times that this server has led it is; 0 while it does not. */
  #reign = 0;
  #reigns = 0;

  constructor(context: ServerContext) {
    this.#context = context;
  }

  start(): void {
    const { state } = this.#context;
    this.#reign = ++this.#reigns;
    const ends = [state.subscribe((changes) => this.#observe(changes)), state.onRestore(() => void this.#compare())];
    this.#unsubscribe = () => ends.forEach((end) => end());
    void this.#compare();
  }

  stop(): void {
    this.#reign = 0;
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
      // The first place that it had since the last look is the one that the catalog knows.
      if (row !== undefined && !this.#changed.has(change.key)) this.#changed.set(change.key, row);
    }
    if (this.#changed.size > 0) this.#wind(GATHER_MS);
    // With a node its services have left the catalog, and their jobs may still run.
    if (changes.some(({ table, after }) => table === "catalogNodes" && after === undefined)) void this.#compare();
  }

  #wind(delayMs: number): void {
    if (this.#busy || this.#reign === 0) return;
    this.#timer ??= this.#context.clock.after(delayMs, () => void this.#run(), true);
  }

  async #run(): Promise<void> {
    const reign = this.#reign;
    this.#timer = undefined;
    this.#busy = true;
    const batch = new Map([...this.#changed].slice(0, BATCH));
    for (const key of batch.keys()) this.#changed.delete(key);
    let delayMs = GATHER_MS;
    try {
      await this.#tell(batch);
    } catch (error) {
      this.#context.logger.debug(`consul: jobs' services are not in the catalog yet: ${errorMessage(error)}`);
      if (reign === this.#reign) for (const [key, row] of batch) this.#changed.set(key, row);
      delayMs = RETRY_MS;
    }
    this.#busy = false;
    if (this.#changed.size > 0) this.#wind(delayMs);
  }

  async #tell(batch: ReadonlyMap<string, ServiceRegistration>): Promise<void> {
    const { state, clock } = this.#context;
    const registrations: CatalogRegistration[] = [];
    const deregistrations: CatalogDeregistration[] = [];
    for (const [key, before] of batch) {
      const now = state.get("serviceRegistrations", key);
      for (const each of this.#gone(before, now)) deregistrations.push(each);
      const registration = now && this.#registration(now);
      if (registration) registrations.push(registration);
    }
    const nowMs = clock.nowMs();
    if (deregistrations.length > 0) await this.#context.propose("catalogDeregister", { deregistrations, nowMs });
    if (registrations.length > 0) await this.#context.propose("catalogRegister", { registrations, nowMs });
  }

  /** What the catalog must forget of a registration: all of it, or checks that it has no more. */
  #gone(before: ServiceRegistration, now: ServiceRegistration | undefined): CatalogDeregistration[] {
    const { state } = this.#context;
    const node = state.get("nodes", before.NodeID)?.Name;
    // With a node that is gone its services have gone too.
    if (node === undefined) return [];
    if (now === undefined || now.NodeID !== before.NodeID) return [{ node, serviceID: before.ID }];
    const kept = new Set((now.Checks ?? []).map(checkID));
    return state
      .byIndex("catalogChecks", "byNode", node)
      .filter((check) => check.ServiceID === before.ID && !kept.has(check.CheckID))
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
      checks: (row.Checks ?? []).map((check) => checkOf(check, tagged, node.Name)),
    };
  }

  /** Marks what the catalog has and should not have, and what it has not as it should. */
  async #compare(): Promise<void> {
    const reign = this.#reign;
    const { state, clock } = this.#context;
    let looked = 0;
    for (const row of [...state.scan("serviceRegistrations")]) {
      if (!this.#isThere(row)) this.#mark(row);
      if (++looked % BATCH === 0) await sleep(clock, 0);
      if (reign !== this.#reign) return;
    }
    await this.#forgetStrays();
    if (this.#changed.size > 0) this.#wind(GATHER_MS);
  }

  #mark(row: ServiceRegistration): void {
    const key = serviceKey(row);
    if (!this.#changed.has(key)) this.#changed.set(key, row);
  }

  #isThere(row: ServiceRegistration): boolean {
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

  /** Takes away what jobs registered once and what no registration stands for any more. */
  async #forgetStrays(): Promise<void> {
    const { state, clock, logger } = this.#context;
    const ids = new Set<string>();
    for (const row of state.scan("serviceRegistrations")) ids.add(row.ID);
    const deregistrations: CatalogDeregistration[] = [];
    for (const row of state.scan("catalogServices"))
      if (ofJob(row.ServiceID) && !ids.has(row.ServiceID))
        deregistrations.push({ node: row.Node, serviceID: row.ServiceID });
    if (deregistrations.length === 0) return;
    await this.#context
      .propose("catalogDeregister", { deregistrations, nowMs: clock.nowMs() })
      .catch((error: unknown) => logger.debug(`consul: services that are gone stay for now: ${errorMessage(error)}`));
  }
}

const checkID = (check: RegisteredCheck): string => JOB_CHECK_PREFIX + check.ID;

function serviceOf(row: ServiceRegistration, node: string): CatalogService {
  return {
    Node: node,
    ServiceID: row.ID,
    ServiceName: row.ServiceName,
    ServiceKind: "",
    ServiceTags: row.Tags ?? [],
    ServiceAddress: row.Address,
    ServiceTaggedAddresses: taggedAddressesOf(row),
    ServiceWeights: { Passing: weightOf(row.Weights?.Passing, 1), Warning: weightOf(row.Weights?.Warning, 0) },
    ServiceMeta: { ...row.Meta, "external-source": "nomad" },
    ServicePort: row.Port,
    ServiceSocketPath: "",
    ServiceEnableTagOverride: row.EnableTagOverride ?? false,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
}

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

/** A check that has not been made yet does not pass. */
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

/** Equal but for the indexes; both have their fields in one order. */
function same(before: CatalogService | undefined, after: CatalogService): boolean {
  const text = (row: CatalogService): string => JSON.stringify({ ...row, CreateIndex: 0, ModifyIndex: 0 });
  return before !== undefined && text(before) === text(after);
}
