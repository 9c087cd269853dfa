import { createHash } from "node:crypto";

import type { TaskHandle } from "@steppe/drivers";
import { probeGrpc, probeHttp, probeTcp } from "@steppe/probes";
import type { Clock, Random } from "@steppe/shared";
import {
  type Allocation,
  type AllocNetworkStatus,
  type Node,
  type Service,
  type ServiceCheck,
  type ServiceRegistration,
  type Task,
  type TaskGroup,
  type TaskState,
  TaskStateName,
} from "@steppe/structs";

import type { CheckResult } from "../../tasks/check-result.js";
import type { TaskEnvironment } from "../../tasks/task-environment.js";
import { type ProbeResult, probeResult, probeScript } from "./check-probes.js";
import { CheckRunner } from "./check-runner.js";

export interface AllocationServicesOptions {
  readonly allocation: Allocation;
  readonly group: TaskGroup;
  readonly node: () => Node;
  /** Where the allocation is inside of its group's own network; empty where it has none. */
  readonly network: () => AllocNetworkStatus;
  /** The environment of a task, for what services say in `${...}`. */
  readonly environment: (task: Task) => TaskEnvironment;
  readonly handle: (task: string) => TaskHandle | undefined;
  /** Tells the servers what is offered now. */
  readonly register: (rows: readonly ServiceRegistration[]) => void;
  /** A check has changed: the allocation's health may have. */
  readonly onCheckChange: () => void;
  /** A check asks for the restart of a task; undefined means all lasting ones. */
  readonly onUnhealthy: (task: string | undefined, check: string) => void;
  readonly clock: Clock;
  readonly random: Random;
}

/** A service that is offered at the moment, and what watches it. */
interface Offered {
  readonly row: ServiceRegistration;
  readonly checks: readonly CheckRunner[];
  /** Start times of the tasks behind it: a restart gives the checks their grace again. */
  starts: string;
}

/**
 * The services of one allocation. A service of the group is offered from the moment when all main tasks have been started, one of a task
 * from that task's start on, so that nobody is sent to where nothing listens yet; each until its tasks are asked to end or have ended.
 */
export class AllocationServices {
  readonly #options: AllocationServicesOptions;
  readonly #offered = new Map<string, Offered>();
  #group: TaskGroup;
  #withdrawn = false;
  /** Tasks that run but are about to be ended. */
  readonly #leaving = new Set<string>();

  constructor(options: AllocationServicesOptions) {
    this.#options = options;
    this.#group = options.group;
  }

  /** The job changed without replacing the allocation. */
  update(group: TaskGroup): void {
    this.#group = group;
    for (const [key, offered] of this.#offered) this.#end(key, offered);
  }

  /** To be called after every change of a task's state. */
  observe(states: ReadonlyMap<string, TaskState>): void {
    if (this.#withdrawn) return;
    let changed = false;
    for (const name of this.#leaving) if (states.get(name)?.State !== TaskStateName.running) this.#leaving.delete(name);
    for (const { service, task, tasks } of this.#services()) {
      const key = `${task?.Name ?? ""}/${service.Name}/${service.PortLabel}`;
      const running = tasks.every(
        (name) => states.get(name)?.State === TaskStateName.running && !this.#leaving.has(name),
      );
      const known = this.#offered.get(key);
      const starts = tasks.map((name) => states.get(name)?.StartedAt ?? "").join();
      if (running && !known) {
        this.#offered.set(key, this.#offer(service, task, starts));
        changed = true;
      } else if (!running && known) {
        this.#end(key, known);
        changed = true;
      } else if (known && running && starts !== known.starts) {
        known.starts = starts;
        for (const check of known.checks) check.renewGrace();
      }
    }
    if (changed) this.#register();
  }

  /** One running task is about to be ended, and may begin again: nobody is to be sent to it until then. */
  leave(task: string, states: ReadonlyMap<string, TaskState>): void {
    this.#leaving.add(task);
    this.observe(states);
  }

  /** The tasks are about to be ended: nobody is to be sent here any more. */
  withdraw(): void {
    if (this.#withdrawn) return;
    this.#withdrawn = true;
    const any = this.#offered.size > 0;
    for (const [key, offered] of this.#offered) this.#end(key, offered);
    if (any) this.#options.register([]);
  }

  /** The agent lets go of the allocation: checks end, registrations stay. */
  detach(): void {
    this.#withdrawn = true;
    for (const { checks } of this.#offered.values()) for (const check of checks) check.stop();
  }

  /** Every check of every service passes, as far as it counts. */
  get healthy(): boolean {
    const expected = this.#services().filter(({ service }) =>
      (service.Checks ?? []).some((check) => check.OnUpdate !== "ignore"),
    );
    if (expected.length > 0 && this.#offered.size === 0) return false;
    return [...this.#offered.values()].every(({ checks }) => checks.every((check) => check.healthy));
  }

  /** By the checks' ids; null where there are none. */
  results(): Record<string, CheckResult> | null {
    const all = [...this.#offered.values()].flatMap(({ checks }) =>
      checks.map(({ result }) => [result.ID, result] as const),
    );
    return all.length === 0 ? null : Object.fromEntries(all);
  }

  #services(): { service: Service; task: Task | undefined; tasks: string[] }[] {
    const mains = this.#group.Tasks.filter((task) => !task.Lifecycle).map((task) => task.Name);
    const ofGroup = (this.#group.Services ?? []).map((service) => ({
      service,
      task: this.#group.Tasks.find((task) => task.Name === service.TaskName),
      tasks: mains,
    }));
    const ofTasks = this.#group.Tasks.flatMap((task) =>
      (task.Services ?? []).map((service) => ({ service, task, tasks: [task.Name] })),
    );
    return [...ofGroup, ...ofTasks];
  }

  #register(): void {
    const rows = [...this.#offered.values()].map(({ row, checks }) => ({
      ...row,
      Checks: checks.map((check) => ({
        ID: check.id,
        Name: check.check.Name,
        Type: check.check.Type,
        Status: check.state,
        // Of a healthy check there is nothing to read, and a text that changes would be written at every look.
        Output: check.state === "passing" ? "" : check.output.slice(0, 512),
        ...(check.check.Notes ? { Notes: check.check.Notes } : {}),
      })),
    }));
    this.#options.register(rows);
  }

  #end(key: string, { checks }: Offered): void {
    for (const check of checks) check.stop();
    this.#offered.delete(key);
  }

  #offer(service: Service, task: Task | undefined, starts: string): Offered {
    const { allocation, node, environment } = this.#options;
    const env = environment(task ?? (this.#group.Tasks[0] as Task));
    const name = env.interpolate(service.Name);
    const canary = allocation.DeploymentStatus?.Canary === true;
    const tags = (canary && service.CanaryTags?.length ? service.CanaryTags : service.Tags) ?? [];
    const meta = canary && service.CanaryMeta ? service.CanaryMeta : service.Meta;
    const { address, port } = this.#place(service, service.PortLabel, service.AddressMode, env);
    const own = (this.#group.Services ?? []).includes(service);
    const part = own ? `group-${this.#group.Name}` : (task?.Name ?? "");
    const row: ServiceRegistration = {
      ID: `_nomad-task-${allocation.ID}-${part}-${name}-${service.PortLabel}`,
      ServiceName: name,
      Namespace: allocation.Namespace,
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
    };
    const checks = (service.Checks ?? []).map((check) => this.#check(service, check, row, env));
    for (const check of checks) check.start();
    return { row, checks, starts };
  }

  /** Where a port is: one of the allocation's by its label, or a number. */
  #place(service: Service, label: string, mode: string, env: TaskEnvironment): { address: string; port: number } {
    const { allocation, node } = this.#options;
    const { Shared: shared, Tasks: tasks } = allocation.AllocatedResources;
    const outside = node().Attributes["unique.network.ip-address"] ?? "127.0.0.1";
    const inside = ["driver", "alloc", "alloc_ipv6"].includes(mode);
    const { Address: ipv4, AddressIPv6: ipv6 } = this.#options.network();
    // A container may have a network of its engine's, where the group has none.
    const ofDriver = mode === "driver" ? (this.#options.handle(service.TaskName)?.address ?? "") : "";
    const own = inside && ((mode === "alloc_ipv6" ? ipv6 : ipv4) || ofDriver);
    const mapped = (shared.Ports ?? []).find((port) => port.Label === label);
    const fromTasks = Object.values(tasks ?? {})
      .flatMap((task) => task.Networks ?? [])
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
    const number = /^\d+$/.test(label) ? Number(label) : 0;
    const port = found ? (inside && (found.To ?? 0) > 0 ? (found.To ?? 0) : found.Value) : number;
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
    const place = this.#place(service, check.PortLabel || service.PortLabel, check.AddressMode || "host", env);
    return new CheckRunner({
      id: createHash("md5").update(identity).digest("hex"),
      check,
      service: row.ServiceName,
      group: `${allocation.JobID}.${allocation.TaskGroup}[${/\[(\d+)\]$/.exec(allocation.Name)?.[1] ?? 0}]`,
      task,
      probe: (timeoutMs, signal) => this.#probe(check, task, place, timeoutMs, signal),
      onChange: () => {
        this.#register();
        onCheckChange();
      },
      onLimit: () => onUnhealthy(task || undefined, check.Name),
      clock,
      random,
    });
  }

  async #probe(
    check: ServiceCheck,
    task: string,
    place: { address: string; port: number },
    timeoutMs: number,
    signal: AbortSignal,
  ): Promise<ProbeResult> {
    const host = place.address.includes(":") ? `[${place.address}]` : place.address;
    const { TLSServerName: tlsServerName, TLSSkipVerify: tlsSkipVerify } = check;
    switch (check.Type) {
      case "http":
        return probeResult(
          "http",
          await probeHttp(
            {
              url: `${check.Protocol || "http"}://${host}:${place.port}${check.Path.startsWith("/") ? "" : "/"}${check.Path}`,
              method: check.Method || "GET",
              headers: check.Header ?? {},
              body: check.Body,
              tlsServerName,
              tlsSkipVerify,
            },
            timeoutMs,
            signal,
          ),
        );
      case "tcp":
        return probeResult("tcp", await probeTcp(place.address, place.port, timeoutMs, signal));
      case "script":
        return probeScript(this.#options.handle(task), [check.Command, ...(check.Args ?? [])], timeoutMs);
      case "grpc":
        return probeResult(
          "grpc",
          await probeGrpc(
            {
              address: `${host}:${place.port}`,
              service: check.GRPCService,
              tls: check.GRPCUseTLS,
              tlsSkipVerify,
              tlsServerName,
            },
            timeoutMs,
          ),
        );
      default:
        return Promise.resolve({ status: "critical", output: `nomad: no check of type ${check.Type}`, code: 0 });
    }
  }
}
