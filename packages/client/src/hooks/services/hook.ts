import { must } from "@steppe/shared";
import { type TaskState, TaskStateName } from "@steppe/structs";

import type { CheckResult } from "../../tasks/check-result.js";
import type { AllocationContext, AllocationHook, HookChange, HookProvider, StopReason, TaskView } from "../hook.js";
import type { PortableContext } from "../node-context.js";
import { AllocationServices } from "./allocation-services.js";
import { ConsulServices } from "./consul-services.js";

/** Registers an allocation's services while their tasks run, and runs their health checks. */
export function servicesHook(node: PortableContext): HookProvider {
  // Also for a group without services, because an in-place update can add the first one.
  return { forAllocation: (context) => new ServicesHook(node, context) };
}

const revisionOf = ({ allocation, group }: AllocationContext): string =>
  JSON.stringify([
    allocation.DeploymentStatus?.Canary === true,
    allocation.Job.JobModifyIndex,
    group.Services,
    group.Tasks.map(({ Services }) => Services),
  ]);

class ServicesHook implements AllocationHook {
  readonly name = "services";
  readonly #context: AllocationContext;
  readonly #services: AllocationServices;
  #revision: string;

  constructor({ node, registerServices, consul, pauses, clock, random }: PortableContext, context: AllocationContext) {
    this.#context = context;
    this.#revision = revisionOf(context);
    const { allocation, group } = context;
    this.#services = new AllocationServices({
      // The promotion of a canary changes its tags.
      get allocation() {
        return context.allocation;
      },
      group,
      isRestored: context.isRestored,
      node,
      network: () => context.networkStatus,
      environment: (task) => must(context.tasks.get(task.Name), "every task has a runner").environment,
      isKnown: (task) => context.tasks.get(task.Name)?.environmentKnown === true,
      handle: (task) => context.tasks.get(task)?.handle,
      redact: (output) => [...context.tasks.values()].reduce((text, task) => task.redact(text), output),
      wasPausedSince: (monotonicMs) => pauses?.wasPausedSince(allocation.ID, monotonicMs) === true,
      register: (rows, stale) => registerServices(allocation.ID, rows, stale),
      consul: consul && new ConsulServices(consul.registrar, context),
      onCheckChange: () => context.onHealthChange(),
      onUnhealthy: (task, check) => this.#failUnhealthy(task, check),
      clock,
      random,
    });
  }

  get healthy(): boolean {
    return this.#services.healthy;
  }

  get checkResults(): Record<string, CheckResult> | null {
    return this.#services.results();
  }

  update(change: HookChange): void {
    switch (change.kind) {
      case "job":
        // Registering again restarts the checks, so it is skipped if the services cannot have changed.
        if (this.#revision === revisionOf(this.#context)) return;
        this.#revision = revisionOf(this.#context);
        this.#services.update(this.#context.group);
        return this.#observe();
      case "nodeAddress":
        // A service without a port of the allocation has the node's address.
        this.#services.update(this.#context.group);
        return this.#observe();
      case "taskState":
        return this.#observe();
      case "taskStopping":
        return this.#services.leave(change.task, this.#states());
      case "stopping":
        // Deregister before `shutdown_delay` begins: the delay gives clients time to move to other instances.
        return this.#services.withdraw(this.#states());
      case "awaited":
        return;
    }
  }

  stop(reason: StopReason): void {
    if (reason === "detached") this.#services.detach();
    else this.#services.withdraw(this.#states());
  }

  /** The registrations of an earlier agent stay as they are until it is known which tasks still run. */
  #observe(): void {
    const isInDoubt = ({ recovering, state }: TaskView): boolean => recovering && state.State === TaskStateName.running;
    if (![...this.#context.tasks.values()].some(isInDoubt)) this.#services.observe(this.#states());
  }

  /** A check that names no task fails all long-running tasks: the main tasks and the sidecars. */
  #failUnhealthy(name: string | undefined, check: string): void {
    const { group, tasks } = this.#context;
    for (const { Name, Lifecycle } of group.Tasks) {
      const isAffected = name === undefined ? !Lifecycle || Lifecycle.Sidecar : Name === name;
      if (isAffected) tasks.get(Name)?.fail(`healthcheck: check "${check}" unhealthy`);
    }
  }

  #states(): Map<string, TaskState> {
    return new Map([...this.#context.tasks].map(([name, task]) => [name, task.state]));
  }
}
