import type { JobToRegister } from "@steppe/compose";

import type { Invocation } from "../../invocation.js";

/** Prints where the published ports are, because a service without storage can be on any node. */
export async function printPorts({ api, out }: Invocation, job: JobToRegister): Promise<void> {
  const rows: string[][] = [];
  const publishing = job.TaskGroups.filter(
    ({ Networks }) => Networks?.[0]?.ReservedPorts ?? Networks?.[0]?.DynamicPorts,
  );
  for (const allocation of await api.request("listJobAllocations", { id: job.ID })) {
    const { ID: id, TaskGroup, DesiredStatus, ClientStatus, NodeName } = allocation;
    if (DesiredStatus !== "run" || ClientStatus !== "running" || !publishing.some(({ Name }) => Name === TaskGroup))
      continue;
    const { AllocatedResources } = await api.request("getAllocation", { id });
    for (const { HostIP, Value, Count = 1 } of AllocatedResources.Shared.Ports ?? [])
      rows.push([TaskGroup, `${HostIP}:${Value}${Count > 1 ? `-${Value + Count - 1}` : ""}`, NodeName]);
  }
  if (rows.length === 0) return;
  out.line();
  out.table(["Service", "Address", "Node"], rows.sort());
}
