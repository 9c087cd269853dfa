import type { JobToRegister } from "@steppe/compose";
import { StatusError } from "@steppe/shared";
import { BINDS_ADDRESSES_ATTRIBUTE } from "@steppe/structs";

import type { Connection } from "../../connection.js";
import type { Invocation } from "../../invocation.js";

const ALL_ADDRESSES = "0.0.0.0";

/** Prints where the published ports are open, because a service without storage can be on any node. */
export async function printPorts({ api, out }: Invocation, job: JobToRegister): Promise<void> {
  const rows: string[][] = [];
  const publishing = job.TaskGroups.filter(
    ({ Networks }) => Networks?.[0]?.ReservedPorts ?? Networks?.[0]?.DynamicPorts,
  );
  for (const allocation of await api.request("listJobAllocations", { id: job.ID })) {
    const { ID: id, TaskGroup, DesiredStatus, ClientStatus, NodeID, NodeName } = allocation;
    const group = publishing.find(({ Name }) => Name === TaskGroup);
    if (DesiredStatus !== "run" || ClientStatus !== "running" || !group) continue;
    const { AllocatedResources } = await api.request("getAllocation", { id });
    // In the node's own network the program chooses, and most choose all addresses.
    const isBound = group.Networks?.[0]?.Mode !== "host" && (await bindsAddresses(api, NodeID));
    for (const { HostIP, HostNetwork, Value, Count = 1 } of AllocatedResources.Shared.Ports ?? []) {
      const ports = `${Value}${Count > 1 ? `-${Value + Count - 1}` : ""}`;
      const isOnOne = isBound || Boolean(HostNetwork);
      const node = isOnOne ? NodeName : `${NodeName} (${HostIP})`;
      rows.push([TaskGroup, `${isOnOne ? HostIP : ALL_ADDRESSES}:${ports}`, node]);
    }
  }
  if (rows.length === 0) return;
  out.line();
  out.table(["Service", "Open on", "Node"], rows.sort());
  if (rows.some(([, address]) => address?.startsWith(`${ALL_ADDRESSES}:`)))
    out.line(`${ALL_ADDRESSES} is every address of the node, public ones too. \`x-ports: private\` limits that`);
}

/** Whether the node opens each port on one address. For a token that may not read nodes, the default is assumed. */
async function bindsAddresses(api: Connection, id: string): Promise<boolean> {
  const node = await api.find("getNode", { id }).catch((error: unknown) => {
    if (!(error instanceof StatusError) || error.statusCode !== 403) throw error;
  });
  if (!node) return false;
  // An agent of 0.2.0 lacks the attribute.
  return node.Attributes?.[BINDS_ADDRESSES_ATTRIBUTE] === "true" || Object.keys(node.HostNetworks ?? {}).length > 0;
}
