import type { NetworkResource } from "@steppe/structs";

import { waitUnlessAborted } from "../../tasks/abortable-wait.js";
import type { TaskChange } from "../../tasks/task-change.js";
import * as events from "../../tasks/task-events.js";
import type { AllocationContext, AllocationHook, HookProvider, TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { AllocationNetwork, ownNetwork, reviewNetworks } from "./allocation-network.js";
import { writeResolver } from "./resolver.js";

const NETWORK_LOST: TaskChange = {
  mode: "restart",
  signal: "",
  script: null,
  reason: "The group's network was lost, and is created again",
};

/**
 * Gives a group its own network namespace. The first task to start creates it, so that a failure is retried under that
 * task's restart policy. It is removed when all tasks have exited.
 */
export function networkHook(node: NodeContext): HookProvider {
  return {
    forAllocation: (context) => allocationHook(node, context),
    sweep: (isLive) => reviewNetworks(node, isLive),
  };
}

function allocationHook(
  node: NodeContext,
  { allocation, group, directory }: AllocationContext,
): AllocationHook | undefined {
  const resource = ownNetwork(group);
  const { resolverFile } = directory;
  if (!resource) return resolverHook(group.Networks?.[0]?.DNS, resolverFile);
  const tasks = new Map<string, TaskContext>();
  const onLost = (): void => {
    for (const task of tasks.values()) task.applyChangeMode(NETWORK_LOST);
  };
  const network = new AllocationNetwork({ ...node, allocation, group, network: resource, resolverFile, onLost });
  return {
    name: "network",
    get networkStatus() {
      return network.status;
    },
    forTask: (context) => {
      tasks.set(context.task.Name, context);
      return {
        name: "network",
        get network() {
          return network.namespace;
        },
        ensure: () => join(network, context),
      };
    },
    stop: (reason) => (reason === "finished" ? network.tearDown() : undefined),
  };
}

/** Writes the resolv.conf of a group that uses the host's network with a `dns` block. Its tasks share one write. */
function resolverHook(dns: NetworkResource["DNS"] | undefined, resolverFile: string): AllocationHook | undefined {
  if (!dns) return undefined;
  let written: Promise<void> | undefined;
  const write = async ({ environment, running }: TaskContext): Promise<void> => {
    if (running) return;
    await (written ??= writeResolver(resolverFile, environment.interpolateValue(dns) as typeof dns).catch(
      (error: unknown) => {
        written = undefined;
        throw error;
      },
    ));
  };
  return { name: "network", forTask: (context) => ({ name: "network", resolverFile, ensure: () => write(context) }) };
}

async function join(network: AllocationNetwork, context: TaskContext): Promise<void> {
  // A running task keeps its namespace even if the pause container is lost. The next start repairs that.
  if (context.running && network.namespace) return;
  const notify = (message: string): void => context.emit(events.driverMessage(message));
  await waitUnlessAborted(context.signal, () => network.setUp(context.environment, notify));
}
