// What the container drivers need to decide whose an image is.
import type { StartedTask, TaskNamespace } from "@steppe/drivers";
import { type Allocation, type AssignedNamespace, findGroup } from "@steppe/structs";

interface KnownAllocation {
  readonly allocation: Allocation;
  readonly tasks: ReadonlyMap<string, { readonly hasRun: boolean }>;
}

export const namespaceOf = (allocation: Allocation & AssignedNamespace): TaskNamespace => ({
  namespace: allocation.Namespace,
  namespaceIndex: allocation.NamespaceIndex,
  allocationIndex: allocation.CreateIndex,
});

export const startedTasksOf = (allocations: Iterable<KnownAllocation>): StartedTask[] =>
  [...allocations].flatMap(({ allocation, tasks }) =>
    (findGroup(allocation.Job, allocation.TaskGroup)?.Tasks ?? [])
      .filter(({ Name, Driver }) => (Driver === "docker" || Driver === "podman") && tasks.get(Name)?.hasRun)
      .map(({ Name, Config }) => ({
        ...namespaceOf(allocation),
        allocationId: allocation.ID,
        taskName: Name,
        config: Config ?? {},
      })),
  );
