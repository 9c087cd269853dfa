import type { BodyOf, RowOf } from "@steppe/api";
import { formatDuration, NS_PER_SECOND } from "@steppe/shared";
import { nodeBuild } from "@steppe/shared/build-name";
import type { Allocation, Node } from "@steppe/structs";
import { shownNodeStatus } from "@steppe/structs/status";
import { attributeText, deviceName } from "@steppe/structs/devices";

import type { Connection } from "../../connection.js";
import { errors } from "../../errors.js";
import { argumentPair, keyAndValue } from "../../flags.js";
import { ageText, idText, nowText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { askForConfirmation } from "../../objects/confirmation.js";
import { listPage } from "../../objects/paging.js";
import { findMatch, type Match, resolveId } from "../../objects/resolve.js";
import { printAllocations } from "../../objects/tables.js";
import { confirmMatch, targetId } from "../../objects/target.js";
import type { Cell } from "../../output.js";
import { clusterNetworkRows } from "../cluster-network.js";
import { printSection } from "../csi/plugins.js";
import { monitorDrain } from "./drain-monitor.js";
import { printAllocated, printHostStatistics } from "./node-resources.js";

type NodeRow = RowOf<"listNodes">;

export async function showNodes(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  if (flags.switch("self")) return showNode(invocation, await ownNode(invocation));
  if (invocation.args.length > 0) return showNode(invocation, await resolveId(api, "node", invocation.arg(0)));
  return listNodes(invocation);
}

async function listNodes(invocation: Invocation): Promise<number> {
  const { api, flags, out, verbose } = invocation;
  const query = { filter: flags.text("filter"), os: flags.switch("os") || undefined, build: true };
  const nodes = await listPage(invocation, "listNodes", { query });
  for (const node of nodes) noteDescription(invocation, node);
  if (flags.switch("quiet")) {
    for (const { ID } of nodes) out.line(ID);
    return 0;
  }
  if (await invocation.printed(nodes)) return 0;
  if (nodes.length === 0) {
    out.line("No nodes registered");
    return 0;
  }
  await noteMixedBuilds(invocation);
  const running = flags.switch("allocs") ? await runningByNode(api) : undefined;
  const columns: (readonly [string, (node: NodeRow) => Cell])[] = [
    ["ID", (node) => idText(node.ID, verbose)],
    ["Node Pool", (node) => node.NodePool],
    ["DC", (node) => node.Datacenter],
    ["Name", (node) => node.Name],
    ["Class", (node) => node.NodeClass],
    ...(flags.switch("os") ? [["OS", (node: NodeRow) => node.Attributes?.["os.name"]] as const] : []),
    ...(verbose ? [["Address", (node: NodeRow) => node.Address] as const] : []),
    ...(verbose ? [["Version", (node: NodeRow) => node.Version] as const] : []),
    ["Drain", (node) => node.Drain],
    ["Eligibility", (node) => node.SchedulingEligibility],
    ["Status", shownNodeStatus],
    ...(running ? [["Running Allocs", (node: NodeRow) => running.get(node.ID) ?? 0] as const] : []),
    // Last, so that the other columns have the positions that they have in Nomad.
    ["Build", (node) => node.Build],
  ];
  out.table(
    columns.map(([heading]) => heading),
    nodes.map((node) => columns.map(([, cell]) => cell(node))),
  );
  return 0;
}

/** A node agent describes its status only if an operator has to act, as when a clone of it is running. */
function noteDescription(invocation: Invocation, node: Pick<NodeRow, "Status" | "StatusDescription">): void {
  if (node.Status === "ready" && node.StatusDescription) invocation.note(`Warning: ${node.StatusDescription}\n`);
}

/** The list of nodes is useful without this note, so a failed request is ignored. */
async function noteMixedBuilds(invocation: Invocation): Promise<void> {
  const members = await invocation.api.request("listMembers").catch(() => undefined);
  if (members?.MixedBuilds !== undefined) invocation.note(`Note: ${members.MixedBuilds}\n`);
}

async function runningByNode(api: Connection): Promise<Map<string, number>> {
  const query = { namespace: "*", filter: 'ClientStatus == "running"', task_states: false };
  const counts = new Map<string, number>();
  for (const { NodeID } of await api.request("listAllocations", { query }))
    counts.set(NodeID, (counts.get(NodeID) ?? 0) + 1);
  return counts;
}

/** The node ID of the agent that the command is connected to. */
async function ownNode({ api }: Invocation): Promise<string> {
  const self = await api.request("getAgent");
  const id = self.stats["client"]?.["node_id"];
  if (!id) throw errors.invalid({ reason: "this agent is not a node: give the node's ID" });
  return id;
}

async function showNode(invocation: Invocation, id: string): Promise<number> {
  const { api, flags, out, verbose } = invocation;
  const node = await api.request("getNode", { id });
  noteDescription(invocation, node);
  if (await invocation.printed(node)) return 0;
  const drivers = Object.entries(node.Drivers ?? {}).filter(([, driver]) => driver.Detected);
  out.pairs([
    ["ID", node.ID],
    ["Name", node.Name],
    ["Node Pool", node.NodePool],
    ["Class", node.NodeClass],
    ["DC", node.Datacenter],
    ["Drain", node.DrainStrategy === null ? false : `true; until ${node.DrainStrategy.ForceDeadline}`],
    ["Eligibility", node.SchedulingEligibility],
    ["Status", shownNodeStatus(node)],
    ["Status Updated", ageText(node.StatusUpdatedAt * NS_PER_SECOND)],
    ["Address", node.HTTPAddr],
    ["Build", nodeBuild(node)],
    ["Uptime", shownNodeStatus(node) === "ready" ? await uptimeText(api, id) : undefined],
    [
      "Host Volumes",
      Object.keys(node.HostVolumes ?? {})
        .sort()
        .join(","),
    ],
    [
      "Host Networks",
      Object.keys(node.HostNetworks ?? {})
        .sort()
        .join(","),
    ],
    ...clusterNetworkRows(node),
    [
      flags.switch("short") ? "Drivers" : "Driver Status",
      drivers.map(([name, driver]) => (driver.Healthy ? name : `${name} (unhealthy)`)).join(","),
    ],
    ["CPU", `${node.NodeResources.Cpu.CpuShares} MHz`],
    ["Memory", `${node.NodeResources.Memory.MemoryMB} MiB`],
    ["Disk", `${node.NodeResources.Disk.DiskMB} MiB`],
    ...Object.entries(node.NodeResources.Custom ?? {}).map(([name, count]) => [`Resource ${name}`, count] as const),
  ]);
  const allocations = await api.request("listNodeAllocations", { id });
  if (!flags.switch("short")) await printDetails(invocation, node, allocations);
  out.line();
  out.heading("Allocations");
  printAllocations(invocation, allocations);
  if (verbose) printMaps(invocation, node);
  return 0;
}

/** The host's uptime; undefined if the node is unreachable. */
async function uptimeText(api: Connection, id: string): Promise<string | undefined> {
  const host = await api.request("getNodeStatistics", { query: { node_id: id } }).catch(() => undefined);
  return host && formatDuration(host.Uptime * NS_PER_SECOND);
}

async function printDetails(invocation: Invocation, node: Node, allocations: readonly Allocation[]): Promise<void> {
  const { flags, out } = invocation;
  const volumes = Object.entries(node.HostVolumes ?? {});
  if (volumes.length > 0) {
    out.line();
    out.heading("Host Volumes");
    out.table(
      ["Name", "Read Only", "Path"],
      volumes.map(([name, one]) => [name, one.ReadOnly, one.Path]),
    );
  }
  const plugins = (role: string, byID: Node["CSINodePlugins"] | null): string[][] =>
    Object.entries(byID ?? {}).map(([id, info]) => [id, role, info.HealthDescription]);
  const all = [...plugins("controller", node.CSIControllerPlugins), ...plugins("node", node.CSINodePlugins)];
  const devices = (node.NodeResources.Devices ?? []).flatMap((device) =>
    (device.Instances ?? []).map((one) => [
      deviceName(device),
      one.ID,
      one.Healthy ? "healthy" : one.HealthDescription,
    ]),
  );
  printSection(invocation, "Devices", ["Device", "ID", "Health"], devices);
  printSection(invocation, "CSI Plugins", ["ID", "Role", "Health"], all);
  out.line();
  out.heading("Node Events");
  out.table(
    ["Time", "Subsystem", "Message"],
    (node.Events ?? [])
      .slice(-10)
      .reverse()
      .map((event) => [event.Timestamp.replace(/\.\d+/, ""), event.Subsystem, event.Message]),
  );
  printAllocated(invocation, node, allocations);
  if (flags.switch("stats")) await printHostStatistics(invocation, node.ID, node);
}

function printMaps({ out }: Invocation, node: Node): void {
  const ofDevices = (node.NodeResources.Devices ?? []).map((device) => {
    const texts = Object.entries(device.Attributes ?? {}).map(([name, value]) => [name, attributeText(value)] as const);
    return [`Attributes of ${deviceName(device)}`, Object.fromEntries(texts)] as const;
  });
  for (const [title, values] of [
    ...ofDevices,
    ["Attributes", node.Attributes] as const,
    ["Meta", node.Meta] as const,
  ]) {
    out.line();
    out.heading(title);
    out.pairs(Object.entries(values ?? {}).sort(([left], [right]) => (left < right ? -1 : 1)));
  }
}

const HOUR_NS = 3600e9;

export async function drainNode(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const node = await namedNode(invocation);
  const id = node.ID;
  if (flags.switch("monitor")) return monitorDrain(invocation, id);
  const enable = flags.switch("enable");
  if (enable === flags.switch("disable")) throw errors.invalid({ reason: "give either -enable or -disable" });
  const deadline = flags.switch("force")
    ? -1
    : flags.switch("no-deadline")
      ? 0
      : (flags.duration("deadline") ?? HOUR_NS);
  const keep = flags.optionalSwitch("keep-ineligible") ?? false;
  const body: BodyOf<"drainNode"> = enable
    ? {
        NodeID: id,
        DrainSpec: { Deadline: deadline, IgnoreSystemJobs: flags.switch("ignore-system") },
        MarkEligible: false,
      }
    : { NodeID: id, DrainSpec: null, MarkEligible: !keep };
  if (enable && !(await confirmDrain(invocation, node))) return 1;
  const message = flags.text("m");
  const Meta = {
    ...Object.fromEntries(flags.list("meta").map((pair) => keyAndValue("meta", pair))),
    ...(message !== undefined && { message }),
  };
  await api.request("drainNode", { id, body: { ...body, ...(Object.keys(Meta).length > 0 && { Meta }) } });
  if (!enable) {
    out.line(`Node "${id}" drain strategy unset`);
    return 0;
  }
  out.line(`Node "${id}" drain strategy set`);
  if (flags.switch("detach")) return 0;
  out.line(`${nowText()}: Ctrl-C to stop monitoring: will not cancel the node drain`);
  return monitorDrain(invocation, id);
}

/** The node of the argument, or with -self the agent's own. */
async function namedNode(invocation: Invocation): Promise<Match> {
  const { api, args, flags, command } = invocation;
  const own = flags.switch("self") ? await ownNode(invocation) : undefined;
  const given = args[0] ?? own;
  if (given === undefined)
    throw errors.usage({ expected: "a node's ID or name, or -self", command: `steppe ${command.name}` });
  const node = await findMatch(api, "node", given);
  if (own !== undefined && node.ID !== own)
    throw errors.invalid({ reason: `"${given}" is not this agent's node: give either a node or -self` });
  return node;
}

/** On a terminal, only the whole ID drains a node without a question. */
async function confirmDrain(invocation: Invocation, node: Match): Promise<boolean> {
  await confirmMatch(invocation, node);
  if (!node.isExact || node.ID === invocation.args[0]) return true;
  return askForConfirmation(invocation, `Drain the node ${node.ID}?`);
}

export async function nodeEligibility(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const { ID: id } = await namedNode(invocation);
  if (flags.switch("enable") === flags.switch("disable"))
    throw errors.invalid({ reason: "give either -enable or -disable" });
  const Eligibility = flags.switch("enable") ? "eligible" : "ineligible";
  await api.request("setNodeEligibility", { id, body: { NodeID: id, Eligibility } });
  out.line(`Node "${id}" scheduling eligibility set: ${Eligibility} for scheduling`);
  return 0;
}

export async function nodeMeta(invocation: Invocation): Promise<number> {
  const { api, flags, out, command } = invocation;
  const nodeId = flags.text("node-id");
  const reads = command.name === "node meta read";
  const find = (given: string) => (reads ? resolveId(api, "node", given) : targetId(invocation, "node", given));
  const query = nodeId === undefined ? {} : { node_id: await find(nodeId) };
  if (reads) {
    const meta = await api.request("getNodeMetadata", { query });
    if (!(await invocation.printed(meta))) out.pairs(Object.entries(meta.Meta ?? {}).sort());
    return 0;
  }
  const unset = flags.text("unset");
  const pairs: [string, string | null][] = invocation.args.map((pair, index) => argumentPair(pair, index + 1));
  const removed = unset === undefined ? [] : unset.split(",").map((name): [string, null] => [name, null]);
  const body: BodyOf<"setNodeMetadata"> = {
    ...("node_id" in query && { NodeID: query.node_id }),
    Meta: Object.fromEntries([...pairs, ...removed]),
  };
  await api.request("setNodeMetadata", { body, query });
  out.line("Metadata applied");
  return 0;
}

/** `node config` lists or replaces the server addresses of the agent that the command is connected to. */
export async function nodeConfiguration(invocation: Invocation): Promise<number> {
  const { api, flags, out, args } = invocation;

  if (flags.switch("update-servers")) {
    if (args.length === 0)
      throw errors.usage({ expected: "HOST:PORT of each server", command: `steppe ${invocation.command.name}` });
    await api.request("setAgentServers", { query: { address: args } });
    out.line("The agent's servers are updated");
    return 0;
  }
  if (!flags.switch("servers")) throw errors.invalid({ reason: "give either -servers or -update-servers" });
  for (const server of await api.request("listAgentServers")) out.line(server);
  return 0;
}
