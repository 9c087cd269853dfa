import { connectTaskOf, isMeshSidecar, sidecarProxyOf, type Task, type TaskGroup } from "@steppe/structs";

export interface StopCircumstances {
  /** The servers or an operator stop the whole allocation. */
  readonly isAllocationStopped: boolean;
  readonly haveMainTasksExited: boolean;
}

/** How long a task keeps running after its services were deregistered, in nanoseconds. */
export function shutdownDelayNs(group: TaskGroup, task: Task, circumstances: StopCircumstances): number {
  if (!task.Lifecycle) return task.ShutdownDelay || group.ShutdownDelay || meshDelayNs(group);
  // Without its application a proxy serves no call, and its delay has passed before the application was stopped.
  if (isMeshSidecar(task) && circumstances.haveMainTasksExited) return 0;
  // The group's delay has already passed if a sidecar is stopped after the main tasks.
  return task.ShutdownDelay || (circumstances.isAllocationStopped ? 0 : (group.ShutdownDelay ?? 0));
}

/** Callers in the mesh need time to learn that an instance is leaving, and their open calls need time to end. */
function meshDelayNs(group: TaskGroup): number {
  const called = (group.Services ?? []).filter(
    (service) => service.Connect?.SidecarService && (service.PortLabel || sidecarProxyOf(service)?.LocalServicePort),
  );
  return Math.max(0, ...called.map((service) => connectTaskOf(group, service)?.ShutdownDelay ?? 0));
}
