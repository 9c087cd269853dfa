import { httpsServicesOf, type NetworkResource } from "@steppe/structs";

import type { PortMapping } from "../../network/attachment.js";
import type { AllocationContext, AllocationHook, TaskContext } from "../hook.js";
import type { NodeContext } from "../node-context.js";
import { writeResolver } from "./resolver.js";

/** Prepares the tasks of a group that uses the host's network. They share one run of each step. */
export function hostNetworkHook(node: NodeContext, context: AllocationContext): AllocationHook | undefined {
  const dns = context.group.Networks?.[0]?.DNS;
  const ports = httpsPorts(context);
  if (!dns && ports.length === 0) return undefined;
  const { resolverFile } = context.directory;
  let prepared: Promise<void> | undefined;
  const prepare = async ({ environment }: TaskContext): Promise<void> => {
    // The ingress would publish a program of the machine that has the port. Later the listener is the group's own.
    const hasRun = [...context.tasks.values()].some(({ state }) => state.StartedAt);
    if (!hasRun) await node.networks.ports.requireUnused(ports);
    if (dns)
      await writeResolver(resolverFile, environment.interpolateValue(dns) as NonNullable<NetworkResource["DNS"]>);
  };
  const ensure = async (task: TaskContext): Promise<void> => {
    if (task.running) return;
    await (prepared ??= prepare(task).catch((error: unknown) => {
      prepared = undefined;
      throw error;
    }));
  };
  return {
    name: "network",
    forTask: (task) => ({ name: "network", ...(dns && { resolverFile }), ensure: () => ensure(task) }),
  };
}

function httpsPorts({ group, allocation }: AllocationContext): PortMapping[] {
  const labels = new Set(httpsServicesOf(group).map(({ PortLabel }) => PortLabel));
  if (labels.size === 0) return [];
  const { Shared, Tasks } = allocation.AllocatedResources;
  const ofTasks = Object.values(Tasks ?? {})
    .flatMap(({ Networks }) => Networks ?? [])
    .flatMap(({ IP, ReservedPorts, DynamicPorts }) =>
      [...(ReservedPorts ?? []), ...(DynamicPorts ?? [])].map((port) => ({ ...port, HostIP: IP })),
    );
  return [...(Shared.Ports ?? []), ...ofTasks]
    .filter(({ Label }) => labels.has(Label))
    .map(({ Value = 0, HostIP }) => ({
      protocol: "tcp",
      hostPort: Value,
      containerPort: Value,
      ...(HostIP && { hostIP: HostIP }),
    }));
}
