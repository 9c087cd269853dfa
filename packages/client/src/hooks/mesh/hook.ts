import { connectKind, connectTaskOf, hasProxyTask, isMeshSidecar, MESH_DRIVER, type Service } from "@steppe/structs";

import { taskPhase } from "../../tasks/task-order.js";
import type { AllocationContext, AllocationHook, HookProvider, TaskContext, TaskHook } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { MeshWatch } from "./mesh-watch.js";
import { NativeHook } from "./native-hook.js";
import { ProxyHook } from "./proxy-hook.js";

/**
 * Keeps the sidecars and gateways of an allocation informed, and gives native services Consul's API. A change of a
 * `connect` block replaces the allocation, so the hooks read the blocks once.
 */
export function meshHook(node: NodeContext): HookProvider {
  const watch = new MeshWatch(node);
  return {
    forAllocation: (context) =>
      context.group.Services?.some(connectKind) ? new MeshHook(node, watch, context) : undefined,
  };
}

class MeshHook implements AllocationHook {
  readonly name = "mesh";
  readonly #node: NodeContext;
  readonly #watch: MeshWatch;
  readonly #context: AllocationContext;
  readonly #proxies = new Map<string, ProxyHook>();
  /** Tasks that wait for the sidecars. */
  readonly #waiting = new Set<() => void>();

  constructor(node: NodeContext, watch: MeshWatch, context: AllocationContext) {
    this.#node = node;
    this.#watch = watch;
    this.#context = context;
    watch.allocations.add(context);
  }

  get healthy(): boolean {
    return [...this.#proxies.values()].every(({ ready }) => ready);
  }

  forTask(task: TaskContext): TaskHook | undefined {
    const { group } = this.#context;
    const services = (group.Services ?? []).filter(connectKind);
    const proxied = services.find((one) => hasProxyTask(one) && connectTaskOf(group, one)?.Name === task.task.Name);
    if (proxied && task.task.Driver === MESH_DRIVER) return this.#proxyHook(proxied, task);
    const awaitSidecars = (): Promise<void> => this.#awaitSidecars(task);
    if (!services.some((one) => !hasProxyTask(one) && one.TaskName === task.task.Name) || this.#node.consul)
      return { name: "mesh", ensure: awaitSidecars };
    return new NativeHook(this.#node, task, awaitSidecars);
  }

  stop(): void {
    this.#watch.allocations.delete(this.#context);
  }

  #proxyHook(service: Service, task: TaskContext): ProxyHook {
    const hook = new ProxyHook(this.#node, this.#watch, this.#context, task, service, () => {
      for (const wake of this.#waiting) wake();
      this.#context.onHealthChange();
    });
    this.#proxies.set(task.task.Name, hook);
    return hook;
  }

  /** A task can call its upstreams from its first moment. If a sidecar fails for good, the task is killed. */
  async #awaitSidecars({ task, signal, running }: TaskContext): Promise<void> {
    const sidecars = this.#context.group.Tasks.filter(isMeshSidecar);
    const areReady = (): boolean => sidecars.every(({ Name }) => this.#proxies.get(Name)?.ready);
    if (running || taskPhase(task) === "poststop") return;
    while (!areReady()) {
      signal.throwIfAborted();
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          this.#waiting.delete(wake);
          signal.removeEventListener("abort", wake);
          resolve();
        };
        this.#waiting.add(wake);
        signal.addEventListener("abort", wake);
      });
    }
  }
}
