import type { CLUSTER_MODE, Job, NETWORK_ATTRIBUTES, Node, VXLAN_PORT } from "@steppe/structs";

import { shortId } from "../formatting.js";
import type { Invocation } from "../invocation.js";
import { byId, type NamespacedId } from "../request.js";

// Importing the values would load all schemas, which slows every command's start. The types keep the copies equal.
const MODE: typeof CLUSTER_MODE = "cluster";
const PORT: typeof VXLAN_PORT = 4649;
const ATTRIBUTES: Omit<
  typeof NETWORK_ATTRIBUTES,
  "formerAddress" | "loopback" | "lostAddresses" | "nameServerFailure" | "standbyFailure"
> = {
  address: "unique.steppe.cluster_network.address",
  subnet: "unique.steppe.cluster_network.subnet",
  unreachable: "unique.steppe.cluster_network.unreachable",
  missing: "steppe.cluster_network.missing",
};

/** Prints the names of the job's groups in the cluster network, if it has such groups. */
export async function printNames({ api, out }: Invocation, job: Job): Promise<void> {
  if (!job.TaskGroups.some(({ Networks }) => Networks?.[0]?.Mode === MODE)) return;
  const groups = await api.request("listJobNames", byId(job));
  if (groups.length === 0) return;
  out.line();
  out.heading("Cluster Network");
  out.table(
    ["Task Group", "Address", "Targets", "Names"],
    groups.map(({ TaskGroup, Address, Targets, Names }) => [
      TaskGroup,
      Address || "none is free",
      Targets?.length ?? 0,
      (Names ?? []).join(", "),
    ]),
  );
}

/** A job looks healthy while other nodes cannot reach it. This is only a hint, which older servers cannot give. */
export async function noteClosedLinks(invocation: Invocation, job: NamespacedId): Promise<void> {
  const { api } = invocation;
  if ((await api.request("listJobNames", byId(job)).catch(() => [])).length === 0) return;
  const list = await api.request("listProblems").catch(() => undefined);
  for (const { Kind, Subject, Summary } of list?.Problems ?? [])
    if (Kind === "network" && Subject === "") invocation.note(`Warning: ${Summary}`);
}

/** The node's subnet, or why it takes no allocations in the cluster network. No row if there is neither. */
export function clusterNetworkRows({ Attributes }: Node): [string, string][] {
  const [subnet, missing] = [Attributes?.[ATTRIBUTES.subnet], Attributes?.[ATTRIBUTES.missing]];
  if (missing) return [["Cluster Network", `unavailable: ${missing}`]];
  const silent = (Attributes?.[ATTRIBUTES.unreachable] ?? "").split(",").filter(Boolean).map(shortId).join(", ");
  const fault = silent && `; no response on UDP port ${PORT} from ${silent}`;
  return subnet ? [["Cluster Network", `${subnet} over ${Attributes[ATTRIBUTES.address]}${fault}`]] : [];
}
