import { BACKGROUND, type Clock, type Timer } from "@steppe/shared";
import {
  type CatalogCheck,
  type CatalogNode,
  type CatalogService,
  CheckStatus,
  limitCheckCopies,
  SIDECAR_SUFFIX,
} from "@steppe/structs";

import { NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from "../catalog-names.js";
import { errors } from "../errors.js";
import { listCopiedFields } from "../catalog-rows.js";
import { Waiters } from "../waiters.js";
import type { CheckDefinition } from "./check-definition.js";
import type { CheckRunner, RunningCheck } from "./check-runner.js";
import type { RegistrationFile, StoredRegistrations } from "./registration-file.js";
import { type Registration, type UnconfirmedWrite, UnconfirmedWrites } from "./unconfirmed-writes.js";

export interface LocalService extends CatalogService {
  /** It was registered as a part of another service, and is deregistered with that. */
  readonly IsSidecar?: true;
}

/** A check that is registered with this agent: its definition and its current state. */
export interface LocalCheck {
  row: CatalogCheck;
  /** The version to sync to the catalog. It equals `row`, except while a change of the output is being delayed. */
  reported: CatalogCheck;
  /** Delays the sync of a new output while the status is unchanged. */
  outputTimer: Timer | undefined;
  readonly definition: CheckDefinition;
  running: RunningCheck | undefined;
  /** The monotonic time at which the check turned critical, or undefined while it is not critical. */
  criticalSinceMs: number | undefined;
}

export interface LocalAgentOptions {
  readonly node: () => CatalogNode;
  readonly runner: CheckRunner;
  readonly file: RegistrationFile;
  /** Called when the catalog needs a sync. */
  readonly onChange: () => void;
  readonly clock: Clock;
  /** How long to delay syncing a change of only a check's output. Every sync wakes all watchers of the service. */
  readonly checkUpdateIntervalMs: number;
}

const maintenanceOf = (id: string): string => SERVICE_MAINTENANCE_PREFIX + id;

/**
 * The services and checks that are registered with this agent. The agent runs the checks, and anti-entropy syncs both
 * to the catalog. Registrations and each check's last status are persisted, so that a restart causes no outage.
 */
export class LocalAgent {
  readonly services = new Map<string, LocalService>();
  readonly checks = new Map<string, LocalCheck>();
  /** Services that were registered since their last sync. Their local tags override those in the catalog. */
  readonly newlyRegistered = new Set<string>();
  readonly unconfirmed = new UnconfirmedWrites();
  readonly #options: LocalAgentOptions;
  readonly #waiters: Waiters;

  constructor(options: LocalAgentOptions) {
    this.#options = options;
    this.#waiters = new Waiters(options.clock);
  }

  get node(): CatalogNode {
    return this.#options.node();
  }

  /** Loads the persisted registrations and starts their checks. */
  async load(): Promise<void> {
    const { services, checks, unconfirmed = [] } = await this.#options.file.read();
    for (const write of unconfirmed) this.unconfirmed.add(write);
    for (const service of services) this.services.set(service.ServiceID, service);
    for (const { row, definition } of checks) this.#install(row, definition);
  }

  stop(): void {
    for (const check of this.checks.values()) stopCheck(check);
  }

  registerService(service: LocalService, checks: readonly CheckDefinition[], replaceChecks: boolean): void {
    const id = service.ServiceID;
    const wanted = new Set(checks.map((check) => check.id));
    this.#limitChecks(service, wanted, replaceChecks);
    this.#note("service", id);
    this.services.set(id, service);
    this.newlyRegistered.add(id);
    if (replaceChecks)
      for (const check of this.#checksOf(id))
        if (!wanted.has(check.row.CheckID) && check.row.CheckID !== maintenanceOf(id)) this.#remove(check);
    for (const definition of checks) this.#install(this.#rowOf(definition), definition);
    this.#changed();
  }

  /** @throws `unknownService` */
  deregisterService(id: string): void {
    if (!this.services.has(id)) throw errors.unknownService({ id });
    for (const check of this.#checksOf(id)) this.#remove(check);
    this.#note("service", id);
    this.services.delete(id);
    this.newlyRegistered.delete(id);
    if (this.services.get(id + SIDECAR_SUFFIX)?.IsSidecar) this.deregisterService(id + SIDECAR_SUFFIX);
    this.#changed();
  }

  /** Adopts tags that were changed in the catalog, for a service with EnableTagOverride. */
  adoptTags(service: CatalogService, tags: readonly string[]): void {
    this.services.set(service.ServiceID, { ...service, ServiceTags: [...tags] });
    this.#changed();
  }

  /** @throws `unknownService` */
  registerCheck(definition: CheckDefinition): void {
    const service = this.services.get(definition.serviceID);
    if (service !== undefined) this.#limitChecks(service, [definition.id], false);
    else if (definition.serviceID !== "") throw errors.unknownService({ id: definition.serviceID });
    this.#install(this.#rowOf(definition), definition);
    this.#changed();
  }

  /** @throws `unknownCheck` */
  deregisterCheck(id: string): void {
    this.#remove(this.check(id));
    this.#changed();
  }

  /** @throws `unknownCheck` */
  check(id: string): LocalCheck {
    const check = this.checks.get(id);
    if (check === undefined) throw errors.unknownCheck({ id });
    return check;
  }

  /** Sets the status of a TTL check. @throws `unknownCheck`, `notTtlCheck` */
  reportTtl(id: string, status: string, output: string): void {
    const check = this.check(id);
    if (check.definition.ttlMs === undefined) throw errors.notTtlCheck({ id });
    this.#note("status", id);
    check.running?.report(status, output);
  }

  /**
   * Enables or disables maintenance mode for a service, or for the node if `serviceID` is undefined. Maintenance mode
   * is a check that is always critical.
   */
  setMaintenance(serviceID: string | undefined, enable: boolean, reason: string): void {
    if (serviceID !== undefined && !this.services.has(serviceID)) throw errors.unknownService({ id: serviceID });
    const id = serviceID === undefined ? NODE_MAINTENANCE : maintenanceOf(serviceID);
    const what = serviceID === undefined ? "Node" : "Service";
    if (!enable) {
      const check = this.checks.get(id);
      if (check) this.#remove(check);
    } else if (!this.checks.has(id)) {
      const definition: CheckDefinition = {
        id,
        name: `${what} Maintenance Mode`,
        serviceID: serviceID ?? "",
        status: CheckStatus.critical,
        type: "maintenance",
        notes: reason || `Maintenance mode is enabled for this ${what.toLowerCase()}, but no reason was provided.`,
        successBeforePassing: 0,
        failuresBeforeCritical: 0,
        outputBytesMax: 4096,
      };
      this.#install(this.#rowOf(definition), definition);
    }
    this.#changed();
  }

  /** Deregisters services with a check that has been critical for longer than its limit. Returns their IDs. */
  reapCritical(): string[] {
    const now = this.#options.clock.monotonicMs();
    const reaped: string[] = [];
    for (const { row, definition, criticalSinceMs } of [...this.checks.values()]) {
      const limitMs = definition.deregisterCriticalAfterMs;
      if (limitMs === undefined || criticalSinceMs === undefined || now - criticalSinceMs < limitMs) continue;
      if (!this.services.has(row.ServiceID) || this.unconfirmed.hasStatusOf(row.CheckID)) continue;
      this.deregisterService(row.ServiceID);
      reaped.push(row.ServiceID);
    }
    return reaped;
  }

  /**
   * Ends all unconfirmed writes. Each service and check goes back to its last version whose write `isAllowed`, which
   * gets the versions before and after it. Returns the writes that were undone.
   */
  settle(isAllowed: (token: string, versions: readonly Registration[]) => boolean): UnconfirmedWrite[] {
    const undone: UnconfirmedWrite[] = [];
    for (const writes of this.unconfirmed.takeAll())
      for (const write of writes.toReversed()) {
        const versions = [write.before, this.#registration(write.kind, write.id)].filter((one) => one !== undefined);
        if (isAllowed(write.token, versions)) break;
        this.#undo(write);
        undone.push(write);
      }
    this.#changed();
    return undone;
  }

  #undo({ kind, id, before }: UnconfirmedWrite): void {
    if (before === undefined) {
      if (kind === "service" && this.services.has(id)) this.deregisterService(id);
      if (kind === "check" && this.checks.has(id)) this.deregisterCheck(id);
    } else if ("service" in before) this.services.set(id, before.service);
    else if (kind === "status") this.checks.get(id)?.running?.report(before.row.Status, before.row.Output);
    else if (before.row.ServiceID === "" || this.services.has(before.row.ServiceID))
      this.#install(before.row, before.definition);
  }

  #note(kind: UnconfirmedWrite["kind"], id: string): void {
    this.unconfirmed.note(kind, id, this.#registration(kind, id));
  }

  #registration(kind: UnconfirmedWrite["kind"], id: string): Registration | undefined {
    const [service, check] = [this.services.get(id), this.checks.get(id)];
    return kind === "service" ? service && { service } : check && { row: check.row, definition: check.definition };
  }

  checksOf(serviceID: string): CatalogCheck[] {
    return this.#checksOf(serviceID).map((check) => check.row);
  }

  #checksOf(serviceID: string): LocalCheck[] {
    return [...this.checks.values()].filter((check) => check.row.ServiceID === serviceID);
  }

  /** Enforces the catalog's limit now, while the client can still receive the error. */
  #limitChecks(service: CatalogService, added: Iterable<string>, replaceChecks: boolean): void {
    const existing = replaceChecks ? [] : this.checksOf(service.ServiceID).map(({ CheckID }) => CheckID);
    limitCheckCopies(new Set([...existing, ...added]), () => listCopiedFields(service.Node, service));
  }

  #rowOf(definition: CheckDefinition): CatalogCheck {
    const { id, name, serviceID, notes, type, interval = "", timeout = "" } = definition;
    const service = this.services.get(serviceID);
    const before = this.checks.get(id)?.row;
    return {
      Node: this.node.Node,
      CheckID: id,
      Name: name,
      Notes: notes,
      Type: type,
      Interval: interval,
      Timeout: timeout,
      // Keep the status: services often register again, for example at each start, without a change in health.
      Status: before?.Status ?? definition.status ?? CheckStatus.critical,
      Output: before?.Output ?? "",
      ServiceID: serviceID,
      ServiceName: service?.ServiceName ?? "",
      ServiceTags: service?.ServiceTags ?? [],
      ExposedPort: 0,
      Definition: {},
      CreateIndex: 0,
      ModifyIndex: 0,
    };
  }

  #install(row: CatalogCheck, definition: CheckDefinition): void {
    this.#note("check", row.CheckID);
    const before = this.checks.get(row.CheckID);
    if (before !== undefined) stopCheck(before);
    const check: LocalCheck = {
      row,
      reported: row,
      definition,
      outputTimer: undefined,
      running: undefined,
      criticalSinceMs: undefined,
    };
    this.checks.set(row.CheckID, check);
    this.#trackCriticalSince(check);
    check.running = this.#options.runner.start(definition, row, (status, output) => {
      this.#update(check, status, output);
    });
  }

  #update(check: LocalCheck, status: string, output: string): void {
    const { row, definition } = check;
    if (row.Status === status && row.Output === output) return;
    check.row = { ...row, Status: status, Output: output };
    // The output of a TTL check is written deliberately by the client, so it is synced without delay.
    const urgent = row.Status !== status || definition.type === "ttl";
    const { clock, checkUpdateIntervalMs } = this.#options;
    if (urgent) this.#report(check);
    else check.outputTimer ??= clock.after(checkUpdateIntervalMs, () => this.#report(check), BACKGROUND);
  }

  #report(check: LocalCheck): void {
    check.outputTimer?.clear();
    check.outputTimer = undefined;
    check.reported = check.row;
    this.#trackCriticalSince(check);
    this.#changed();
  }

  #trackCriticalSince(check: LocalCheck): void {
    if (check.row.Status !== CheckStatus.critical) check.criticalSinceMs = undefined;
    else check.criticalSinceMs ??= this.#options.clock.monotonicMs();
  }

  #remove(check: LocalCheck): void {
    this.#note("check", check.row.CheckID);
    if (check.definition.type === "ttl") this.#note("status", check.row.CheckID);
    stopCheck(check);
    this.checks.delete(check.row.CheckID);
  }

  /** Resolves on the next change, on timeout, or when the signal aborts. */
  nextChange(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    return this.#waiters.next(timeoutMs, signal);
  }

  #changed(): void {
    this.#waiters.wake();
    this.#options.file.write(() => this.#stored());
    this.#options.onChange();
  }

  #stored(): StoredRegistrations {
    return {
      services: [...this.services.values()],
      checks: [...this.checks.values()].map(({ row, definition }) => ({ row, definition })),
      ...(!this.unconfirmed.isEmpty && { unconfirmed: this.unconfirmed.all }),
    };
  }
}

function stopCheck({ running, outputTimer }: LocalCheck): void {
  running?.stop();
  outputTimer?.clear();
}
