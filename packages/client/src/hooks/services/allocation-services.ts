import { createHash } from "node:crypto";

import type { TaskHandle } from "@steppe/drivers";
import type { Clock, Random } from "@steppe/shared";
import {
  type Allocation,
  type AllocNetworkStatus,
  connectTaskOf,
  isCanary,
  type Node,
  type RegisteredCheck,
  type Service,
  type ServiceCheck,
  type ServiceKey,
  servicePort,
  type ServiceRegistration,
  type Task,
  type TaskGroup,
  type TaskState,
  TaskStateName,
} from "@steppe/structs";

import { checkDefinition } from "../../consul/definitions.js";
import { destinationRuleOf } from "../../network/confinement.js";
import type { CheckResult } from "../../tasks/check-result.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";
import { probeContainer, type ProbeResult, probeScript } from "./check-probes.js";
import { CheckRunner, type CheckRunnerOptions } from "./check-runner.js";
import { ConsulCheck, type ConsulServices } from "./consul-services.js";
import { meshFields, sidecarFields, sidecarServiceOf } from "./mesh.js";
import { probeNetwork } from "./network-probes.js";

export interface AllocationServicesOptions {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  /** See `AllocationContext`. */
  readonly isRestored: boolean;
  readonly node: () => Node;
  /** The allocation's address in its group's network namespace. Empty if it has none. */
  readonly network: () => AllocNetworkStatus;
  /** A task's environment, for interpolating `${...}` in services. */
  readonly environment: (task: Task) => TaskEnvironment;
  /** False while that environment is incomplete. */
  readonly isKnown?: (task: Task) => boolean;
  readonly handle: (task: string) => TaskHandle | undefined;
  /** Everybody who can read the job sees the output of its checks. */
  readonly redact?: CheckRunnerOptions["redact"];
  readonly wasPausedSince?: CheckRunnerOptions["wasPausedSince"];
  /** Replaces the allocation's registrations on the servers, and removes the `stale` ones of an earlier agent. */
  readonly register: (rows: readonly ServiceRegistration[], stale: readonly ServiceKey[]) => void;
  /** Takes the services with the provider `consul` instead of the servers, if the node has an external Consul. */
  readonly consul: ConsulServices | undefined;
  /** Called when a check's state has changed, which may change the allocation's health. */
  readonly onCheckChange: () => void;
  /** Called when `check_restart` triggers. An undefined task means all long-running tasks. */
  readonly onUnhealthy: (task: string | undefined, check: string) => void;
  readonly clock: Clock;
  readonly random: Random;
}

interface DefinedService {
  readonly service: Service;
  readonly task: Task | undefined;
  /** The service is registered while all of these are running. */
  readonly tasks: readonly string[];
  /** The group declares it, or the service whose sidecar it is. */
  readonly isOfGroup: boolean;
  /** Set if this is the sidecar of another service. */
  readonly sidecarOf?: Service;
}

/** A registered service and its checks. */
interface RegisteredService {
  readonly row: ServiceRegistration;
  readonly checks: readonly CheckRunner[];
  /** The start times of the service's tasks. A restart renews the checks' grace period. */
  starts: string;
}

/**
 * The services of one allocation. A group's service is registered once all main tasks are running, and a task's service
 * once that task is, so that clients are not sent to a port that has no listener yet. A service is deregistered when
 * one of its tasks is about to be stopped or has exited.
 */
export class AllocationServices {
  readonly #options: AllocationServicesOptions;
  readonly #registered = new Map<string, RegisteredService>();
  #group: TaskGroup;
  #withdrawn = false;
  /** The next `observe` must publish the services, even if none is left to register. */
  #outdated = true;
  /** Running tasks that are about to be stopped. */
  readonly #stoppingTasks = new Set<string>();
  /** The rows that this agent has last published, by ID. */
  #published = new Map<string, ServiceRegistration>();
  /** Tasks that started before this were started by an earlier agent, whose rows the servers still have. */
  readonly #createdMs: number;
  /**
   * The rows that an earlier agent may have left, and this one has not removed. One that it publishes stays here,
   * because the registrar sends nothing for a row that is published and withdrawn within one batch.
   */
  #inherited: ServiceKey[] | undefined;
  /** The services of the versions that updates have replaced before `#inherited` was known. */
  readonly #replaced: DefinedService[] = [];

  constructor(options: AllocationServicesOptions) {
    this.#options = options;
    this.#group = options.group;
    this.#createdMs = Math.floor(options.clock.nowMs());
  }

  /** Applies an in-place update. The next `observe` registers the services again. */
  update(group: TaskGroup): void {
    if (!this.#inherited) this.#replaced.push(...this.#services());
    this.#group = group;
    this.#outdated = true;
    for (const [key, registered] of this.#registered) this.#stopService(key, registered);
  }

  /** Call this after every change of a task's state. */
  observe(states: ReadonlyMap<string, TaskState>): void {
    if (this.#withdrawn || this.#services().some((defined) => this.#lacksValues(defined))) return;
    this.#inherit(states);
    let changed = this.#outdated;
    this.#outdated = false;
    for (const name of this.#stoppingTasks)
      if (states.get(name)?.State !== TaskStateName.running) this.#stoppingTasks.delete(name);
    for (const defined of this.#services()) {
      const { service, task, tasks } = defined;
      const key = `${task?.Name ?? ""}/${service.Name}/${service.PortLabel}`;
      const running = tasks.every(
        (name) => states.get(name)?.State === TaskStateName.running && !this.#stoppingTasks.has(name),
      );
      const known = this.#registered.get(key);
      const starts = tasks.map((name) => states.get(name)?.StartedAt ?? "").join();
      if (running && !known) {
        this.#registered.set(key, this.#startService(defined, starts));
        changed = true;
      } else if (!running && known) {
        this.#stopService(key, known);
        changed = true;
      } else if (known && running && starts !== known.starts) {
        known.starts = starts;
        for (const check of known.checks) check.renewGrace();
      }
    }
    if (changed) this.#register();
  }

  /** Deregisters the services of a task that is about to be stopped, until it has started again. */
  leave(task: string, states: ReadonlyMap<string, TaskState>): void {
    this.#stoppingTasks.add(task);
    this.observe(states);
  }

  /** Deregisters all services for good, because the allocation is stopping. */
  withdraw(states: ReadonlyMap<string, TaskState>): void {
    if (this.#withdrawn) return;
    this.#inherit(states);
    this.#withdrawn = true;
    for (const [key, registered] of this.#registered) this.#stopService(key, registered);
    this.#register();
  }

  /** Called when the agent exits: stops the checks and keeps the registrations. */
  detach(): void {
    this.#withdrawn = true;
    this.#options.consul?.detach();
    for (const { checks } of this.#registered.values()) for (const check of checks) check.stop();
  }

  /** Whether every check passes, apart from those that `on_update` ignores. */
  get healthy(): boolean {
    const expected = this.#services().filter(({ service }) =>
      (service.Checks ?? []).some((check) => check.OnUpdate !== "ignore"),
    );
    if (expected.length > 0 && this.#registered.size === 0) return false;
    if (this.#options.consul?.registered === false) return false;
    return [...this.#registered.values()].every(({ checks }) => checks.every((check) => check.healthy));
  }

  /** The latest results by check ID. Null if no check is running. */
  results(): Record<string, CheckResult> | null {
    const all = [...this.#registered.values()].flatMap(({ checks }) =>
      checks.map(({ result }) => [result.ID, result] as const),
    );
    return all.length === 0 ? null : Object.fromEntries(all);
  }

  #services(): DefinedService[] {
    const mains = this.#group.Tasks.filter((task) => !task.Lifecycle).map((task) => task.Name);
    const ofGroup = (this.#group.Services ?? []).map((service) => ({
      service,
      task: this.#group.Tasks.find((task) => task.Name === service.TaskName),
      tasks: mains,
      isOfGroup: true,
    }));
    const ofTasks = this.#group.Tasks.flatMap((task) =>
      (task.Services ?? []).map((service) => ({ service, task, tasks: [task.Name], isOfGroup: false })),
    );
    const sidecars = ofGroup.flatMap(({ service, task }) => {
      const sidecar = sidecarServiceOf(service);
      const proxy = sidecar && connectTaskOf(this.#group, service);
      return proxy
        ? [{ service: sidecar, task, tasks: [...mains, proxy.Name], isOfGroup: true, sidecarOf: service }]
        : [];
    });
    return [...ofGroup, ...sidecars, ...ofTasks];
  }

  #register(): void {
    const all = [...this.#registered.values()];
    this.#options.consul?.set(all.filter(({ row }) => this.#consulOf(row)));
    // A check that starts again, after an update or a restart of the agent, keeps its last status until it has a new
    // one. Otherwise a healthy instance would get no traffic for a moment.
    const awaitsResult = ({ row, checks, starts }: RegisteredService): boolean =>
      !this.#published.has(row.ID) &&
      checks.some(({ state }) => state === "pending") &&
      starts.split(",").every((time) => Date.parse(time) < this.#createdMs);
    // The ingress reads the built-in catalog, so its instances are there also with an external Consul.
    const rows = all
      .filter((service) => (!this.#consulOf(service.row) || service.row.HTTPS) && !awaitsResult(service))
      .map(({ row, checks }) => {
        const last = this.#published.get(row.ID)?.Checks ?? [];
        const kept = (check: CheckRunner) =>
          check.state === "pending" ? last.find(({ ID }) => ID === check.id) : undefined;
        return { ...row, Checks: checks.map((check) => kept(check) ?? registeredCheck(check)) };
      });
    this.#published = new Map(rows.map((row) => [row.ID, row]));
    const stale = (this.#inherited ?? []).filter(({ ID }) => !all.some(({ row }) => row.ID === ID));
    this.#inherited &&= this.#inherited.filter((key) => !stale.includes(key));
    this.#options.register(rows, stale);
  }

  #inherit(states: ReadonlyMap<string, TaskState>): void {
    // Only the servers know of an earlier start if the node has lost its journal.
    const { isRestored, allocation } = this.#options;
    const mayHaveStarted = (name: string): boolean => isRestored || Boolean(allocation.TaskStates?.[name]?.StartedAt);
    // The servers remove the services of an allocation that has ended.
    const hasEnded = (): boolean => [...states.values()].every(({ State }) => State === TaskStateName.dead);
    this.#inherited ??= [...this.#replaced, ...this.#services()]
      .filter(({ tasks }) => tasks.every(mayHaveStarted) && !hasEnded())
      .map((defined) => this.#keyOf(defined, defined.service));
  }

  /** Whether the service would be registered with `${...}` in place of a value that is still being read. */
  #lacksValues(defined: DefinedService): boolean {
    const { environment, isKnown = () => true } = this.#options;
    const task = this.#taskOf(defined);
    return !isKnown(task) && JSON.stringify(environment(task).interpolateValue(defined.service)).includes("${");
  }

  /** The task whose environment a service is interpolated with. */
  #taskOf({ task }: DefinedService): Task {
    return task ?? (this.#group.Tasks[0] as Task);
  }

  /** The key of `defined` itself, or of the service whose sidecar it is. */
  #keyOf(defined: DefinedService, { Name, PortLabel }: Service): ServiceKey {
    const { allocation, environment } = this.#options;
    const ServiceName = environment(this.#taskOf(defined)).interpolate(Name);
    const part = defined.isOfGroup ? `group-${this.#group.Name}` : (defined.task?.Name ?? "");
    return {
      ID: `_nomad-task-${allocation.ID}-${part}-${ServiceName}-${PortLabel}`,
      ServiceName,
      Namespace: allocation.Namespace,
    };
  }

  /** Undefined if the service belongs in the built-in catalog. */
  #consulOf(row: ServiceRegistration): ConsulServices | undefined {
    return row.Provider === "consul" ? this.#options.consul : undefined;
  }

  #stopService(key: string, { checks }: RegisteredService): void {
    for (const check of checks) check.stop();
    this.#registered.delete(key);
  }

  #startService(defined: DefinedService, starts: string): RegisteredService {
    const { service, sidecarOf } = defined;
    const { allocation, node, environment } = this.#options;
    const env = environment(this.#taskOf(defined));
    const canary = isCanary(allocation);
    const tags = (canary && service.CanaryTags?.length ? service.CanaryTags : service.Tags) ?? [];
    const meta = canary && service.CanaryMeta ? service.CanaryMeta : service.Meta;
    const { address, port } = this.#resolveAddress(service, service.PortLabel, service.AddressMode, env);
    // If the allocation has no address of its own, a number is a port of the node, which the ingress must not publish.
    const isOwnPort = !/^\d+$/.test(service.PortLabel) || Object.values(this.#options.network()).includes(address);
    const row: ServiceRegistration = {
      ...this.#keyOf(defined, service),
      NodeID: node().ID,
      Datacenter: node().Datacenter,
      JobID: allocation.JobID,
      AllocID: allocation.ID,
      Tags: tags.map((tag) => env.interpolate(tag)),
      Address: address,
      Port: port,
      CreateIndex: 0,
      ModifyIndex: 0,
      Provider: service.Provider,
      Meta: meta && Object.fromEntries(Object.entries(meta).map(([key, value]) => [key, env.interpolate(value)])),
      ...(service.Weights && { Weights: service.Weights }),
      ...(service.TaggedAddresses && {
        TaggedAddresses: env.interpolateValue(service.TaggedAddresses) as Record<string, string>,
      }),
      ...(service.EnableTagOverride && { EnableTagOverride: true }),
      ...(service.HTTPS?.length && isOwnPort && !sidecarOf ? { HTTPS: service.HTTPS } : {}),
      ...(defined.isOfGroup && !sidecarOf && meshFields(service, env)),
      ...(sidecarOf && sidecarFields(sidecarOf, this.#keyOf(defined, sidecarOf).ID, allocation, env)),
    };
    const checks = (service.Checks ?? []).map((check) => this.#check(service, check, row, env));
    for (const check of checks) check.start();
    return { row, checks, starts };
  }

  /** Resolves a port label or number to an address and port, according to the address mode. */
  #resolveAddress(
    service: Service,
    label: string,
    mode: string,
    env: TaskEnvironment,
  ): { address: string; port: number } {
    const { allocation, node } = this.#options;
    const { Shared: shared, Tasks: tasks } = allocation.AllocatedResources;
    const outside = node().Attributes["unique.network.ip-address"] ?? "127.0.0.1";
    const inside = ["driver", "alloc", "alloc_ipv6"].includes(mode);
    const { Address: ipv4, AddressIPv6: ipv6 } = this.#options.network();
    // A container can have an address in its engine's network even if the group has no network.
    const ofDriver = mode === "driver" ? (this.#options.handle(service.TaskName)?.address ?? "") : "";
    const own = inside && ((mode === "alloc_ipv6" ? ipv6 : ipv4) || ofDriver);
    const mapped = (shared.Ports ?? []).find((port) => port.Label === label);
    // Two tasks can have the same label, so the service's own task comes first.
    const fromTasks = [tasks?.[service.TaskName], ...Object.values(tasks ?? {})]
      .flatMap((task) => task?.Networks ?? [])
      .flatMap((network) =>
        [...(network.ReservedPorts ?? []), ...(network.DynamicPorts ?? [])].map((port) => ({
          Label: port.Label,
          HostIP: network.IP ?? outside,
          Value: port.Value ?? 0,
          To: port.To ?? 0,
        })),
      )
      .find((port) => port.Label === label);
    const found = mapped ?? fromTasks;
    const port = servicePort(found, label, inside);
    const address = service.Address === "" ? own || (found?.HostIP ?? outside) : env.interpolate(service.Address);
    return { address, port };
  }

  #check(service: Service, raw: ServiceCheck, row: ServiceRegistration, env: TaskEnvironment): CheckRunner {
    const { allocation, clock, random, onUnhealthy, onCheckChange } = this.#options;
    const check = env.interpolateValue(raw) as ServiceCheck;
    const task = check.TaskName || service.TaskName;
    const identity = JSON.stringify([
      allocation.ID,
      row.ID,
      check.Name,
      check.Type,
      check.Path,
      check.Command,
      check.Args,
    ]);
    const target = this.#resolveAddress(
      service,
      check.PortLabel || service.PortLabel,
      check.AddressMode || "host",
      env,
    );
    const options: CheckRunnerOptions = {
      id: createHash("md5").update(identity).digest("hex"),
      check,
      service: row.ServiceName,
      group: `${allocation.JobID}.${allocation.TaskGroup}[${/\[(\d+)\]$/.exec(allocation.Name)?.[1] ?? 0}]`,
      task,
      probe: (timeoutMs, signal) => this.#probe(check, task, target, timeoutMs, signal),
      onChange: () => {
        this.#register();
        onCheckChange();
      },
      redact: this.#options.redact,
      wasPausedSince: this.#options.wasPausedSince,
      isObserved: isCanary(allocation) && Boolean(allocation.Job.ComposeRelease),
      onLimit: () => onUnhealthy(task || undefined, check.Name),
      clock,
      random,
    };
    const consul = this.#consulOf(row);
    if (!consul) return new CheckRunner(options);
    return new ConsulCheck(consul.registrar, checkDefinition(row.ID, check, target), {
      ...options,
      // A script must not fail only because its task is restarting.
      probe: async (timeoutMs, signal) =>
        this.#options.handle(task) ? await options.probe(timeoutMs, signal) : undefined,
      onChange: row.HTTPS ? options.onChange : onCheckChange,
    });
  }

  #probe(
    check: ServiceCheck,
    task: string,
    target: { address: string; port: number },
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<ProbeResult> {
    const { allocation, network, handle } = this.#options;
    if (check.Type === "script") {
      const probe = check.ContainerHealthcheck ? probeContainer : probeScript;
      return probe(handle(task), [check.Command, ...(check.Args ?? [])], timeoutMs);
    }
    const rule = destinationRuleOf(allocation, network().Address);
    return probeNetwork(check, { host: target.address, port: target.port, rule }, timeoutMs, signal);
  }
}

function registeredCheck({ id, check, state, report }: CheckRunner): RegisteredCheck {
  return {
    ID: id,
    Name: check.Name,
    Type: check.Type,
    Status: state,
    // A passing check's output is omitted: it is of no interest, and a changing text would cause needless writes.
    Output: state === "passing" ? "" : report.slice(0, 512),
    ...(check.Notes ? { Notes: check.Notes } : {}),
  };
}
