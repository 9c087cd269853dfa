import type { Clock, Timer } from "@steppe/shared";
import {
  type CatalogCheck,
  type CatalogNode,
  type CatalogService,
  CheckStatus,
  limitCheckCopies,
} from "@steppe/structs";

import { errors } from "../errors.js";
import { listCopiedFields } from "../handlers/catalog-rows.js";
import { Waiters } from "../waiters.js";
import type { CheckDefinition } from "./check-definition.js";
import type { CheckRunner, RunningCheck } from "./check-runner.js";
import type { RegistrationFile, StoredRegistrations } from "./registration-file.js";

/** A check of this agent's: what was asked for and how it stands. */
export interface LocalCheck {
  row: CatalogCheck;
  /** What the catalog is to say of it: `row`, but for an output that has changed only lately. */
  reported: CatalogCheck;
  /** When a new output is told, though the status is the same. */
  outputTimer: Timer | undefined;
  readonly definition: CheckDefinition;
  running: RunningCheck | undefined;
  /** Since when it has been critical, by the monotonic clock; undefined while it is not. */
  criticalSinceMs: number | undefined;
}

export interface LocalAgentOptions {
  readonly node: () => CatalogNode;
  readonly runner: CheckRunner;
  readonly file: RegistrationFile;
  /** Something is to be told to the catalog. */
  readonly onChange: () => void;
  readonly clock: Clock;
  /** How long an output may be new before the catalog is told of it alone; each time wakes all that watch the service. */
  readonly checkUpdateIntervalMs: number;
}

const MAINTENANCE_NODE = "_node_maintenance";
const maintenanceOf = (id: string): string => `_service_maintenance:${id}`;

/**
 * What is registered with this agent: it runs the checks, and anti-entropy makes the catalog say the same. Registrations survive a restart;
 * a check's last status does too, so that a restart is no outage.
 */
export class LocalAgent {
  readonly services = new Map<string, CatalogService>();
  readonly checks = new Map<string, LocalCheck>();
  /** Services that somebody has registered and the catalog was not told of yet: their tags count, whatever it says. */
  readonly registered = new Set<string>();
  readonly #options: LocalAgentOptions;
  readonly #waiters: Waiters;

  constructor(options: LocalAgentOptions) {
    this.#options = options;
    this.#waiters = new Waiters(options.clock);
  }

  get node(): CatalogNode {
    return this.#options.node();
  }

  /** Takes up what was registered before the last stop. */
  async load(): Promise<void> {
    const { services, checks } = await this.#options.file.read();
    for (const service of services) this.services.set(service.ServiceID, service);
    for (const { row, definition } of checks) this.#install(row, definition);
  }

  stop(): void {
    for (const check of this.checks.values()) end(check);
  }

  registerService(service: CatalogService, checks: readonly CheckDefinition[], replaceChecks: boolean): void {
    const id = service.ServiceID;
    const wanted = new Set(checks.map((check) => check.id));
    this.#limitChecks(service, wanted, replaceChecks);
    this.services.set(id, service);
    this.registered.add(id);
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
    this.services.delete(id);
    this.registered.delete(id);
    this.#changed();
  }

  /** Somebody has changed the tags in the catalog, as the service allows. */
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

  /** What a client says of a check with a TTL. @throws `unknownCheck`, `notTtlCheck` */
  reportTtl(id: string, status: string, output: string): void {
    const check = this.check(id);
    if (check.definition.ttlMs === undefined) throw errors.notTtlCheck({ id });
    check.running?.report(status, output);
  }

  /** Ends or begins the maintenance of the node (`serviceID` undefined) or of a service: a check that is critical while it lasts. */
  maintain(serviceID: string | undefined, enable: boolean, reason: string): void {
    if (serviceID !== undefined && !this.services.has(serviceID)) throw errors.unknownService({ id: serviceID });
    const id = serviceID === undefined ? MAINTENANCE_NODE : maintenanceOf(serviceID);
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

  /** Takes away the services whose checks have been critical for longer than they allow. Returns their ids. */
  reapCritical(): string[] {
    const now = this.#options.clock.monotonicMs();
    const reaped: string[] = [];
    for (const { row, definition, criticalSinceMs } of [...this.checks.values()]) {
      const limitMs = definition.deregisterCriticalAfterMs;
      if (limitMs === undefined || criticalSinceMs === undefined || now - criticalSinceMs < limitMs) continue;
      if (!this.services.has(row.ServiceID)) continue;
      this.deregisterService(row.ServiceID);
      reaped.push(row.ServiceID);
    }
    return reaped;
  }

  checksOf(serviceID: string): CatalogCheck[] {
    return this.#checksOf(serviceID).map((check) => check.row);
  }

  #checksOf(serviceID: string): LocalCheck[] {
    return [...this.checks.values()].filter((check) => check.row.ServiceID === serviceID);
  }

  /** Refuses now what the catalog would refuse later, when the client has gone. */
  #limitChecks(service: CatalogService, added: Iterable<string>, replaceChecks: boolean): void {
    const kept = replaceChecks ? [] : this.checksOf(service.ServiceID).map(({ CheckID }) => CheckID);
    limitCheckCopies(new Set([...kept, ...added]), () => listCopiedFields(service.Node, service));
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
      // Services register again and again, some at each start: that says nothing of their health.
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
    const before = this.checks.get(row.CheckID);
    if (before !== undefined) end(before);
    const check: LocalCheck = {
      row,
      reported: row,
      definition,
      outputTimer: undefined,
      running: undefined,
      criticalSinceMs: undefined,
    };
    this.checks.set(row.CheckID, check);
    this.#noteCritical(check);
    check.running = this.#options.runner.start(definition, row.Status, (status, output) => {
      this.#update(check, status, output);
    });
  }

  #update(check: LocalCheck, status: string, output: string): void {
    const { row, definition } = check;
    if (row.Status === status && row.Output === output) return;
    check.row = { ...row, Status: status, Output: output };
    // What somebody says of a check with a TTL is meant to be read.
    const prompt = row.Status !== status || definition.type === "ttl";
    const { clock, checkUpdateIntervalMs } = this.#options;
    if (prompt) this.#report(check);
    else check.outputTimer ??= clock.after(checkUpdateIntervalMs, () => this.#report(check), true);
  }

  #report(check: LocalCheck): void {
    check.outputTimer?.clear();
    check.outputTimer = undefined;
    check.reported = check.row;
    this.#noteCritical(check);
    this.#changed();
  }

  #noteCritical(check: LocalCheck): void {
    if (check.row.Status !== CheckStatus.critical) check.criticalSinceMs = undefined;
    else check.criticalSinceMs ??= this.#options.clock.monotonicMs();
  }

  #remove(check: LocalCheck): void {
    end(check);
    this.checks.delete(check.row.CheckID);
  }

  /** Resolves with the next change, at the end of the time, or when the client has gone. */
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
    };
  }
}

function end({ running, outputTimer }: LocalCheck): void {
  running?.stop();
  outputTimer?.clear();
}
