import type { BodyOf } from "@steppe/api";
import { NS_PER_SECOND } from "@steppe/shared";
import type { CSISnapshot, CSITopology, CSIVolumeResponse } from "@steppe/structs";

import { errors } from "../../errors.js";
import { keyAndValue } from "../../flags.js";
import { idText, sizeText, timeText } from "../../formatting.js";
import type { Invocation } from "../../invocation.js";
import { toCell } from "../../objects/object-output.js";
import { noteNextPage } from "../../objects/paging.js";
import {
  emptyIfDenied,
  findMatch,
  type Match,
  matchByPrefix,
  nameFilter,
  undefinedIfDenied,
} from "../../objects/resolve.js";
import { confirmMatch } from "../../objects/target.js";
import { byId, type NamespacedId } from "../../request.js";
import { printSection } from "./plugins.js";

/** A request can be several calls to a plugin, each with two minutes. */
const timeoutMs = 300_000;
const SNAPSHOTS_PER_PAGE = 30;

/** The CSI volume with exactly this ID, if the caller can list one. */
export async function findCSIVolume({ api }: Invocation, id: string): Promise<NamespacedId | undefined> {
  const rows = await api.request("listVolumes", { query: { type: "csi", prefix: id } }).catch(emptyIfDenied);
  const exact = rows.filter(({ ID }) => ID === id);
  if (exact.length <= 1) return exact[0];
  throw errors.ambiguous({ kind: "volume", id, list: exact.map((row) => `${row.ID}  ${row.Namespace}`).join("\n") });
}

/** The CSI volumes with this name. The name is the storage system's, and need not be unique. */
export function findCSIVolumesByName({ api }: Invocation, name: string): Promise<NamespacedId[]> {
  return api.request("listVolumes", { query: { type: "csi", filter: nameFilter(name) } }).catch(emptyIfDenied);
}

/** Commands that change a volume take its whole ID: `data` must never mean `data-prod`. */
async function namedVolume(invocation: Invocation): Promise<NamespacedId> {
  const [ID, Namespace = "default"] = [invocation.arg(0), invocation.api.namespace];
  return (Namespace === "*" ? await findCSIVolume(invocation, ID) : undefined) ?? { ID, Namespace };
}

export async function showCSIVolume(invocation: Invocation, found: NamespacedId | undefined): Promise<number> {
  const { api, out, flags, verbose } = invocation;
  const volume = await api.request("getCSIVolume", byId(found ?? (await namedVolume(invocation))));
  if (await invocation.printed(volume)) return 0;
  const { FSType, MountFlags } = volume.MountOptions ?? {};
  out.pairs([
    ["ID", volume.ID],
    ["Name", volume.Name],
    ["Namespace", volume.Namespace],
    ["External ID", volume.ExternalID],
    ["Plugin ID", volume.PluginID],
    ["Provider", volume.Provider],
    ["Version", volume.ProviderVersion],
    ["Capacity", volume.Capacity > 0 ? sizeText(volume.Capacity) : "unknown"],
    ["Schedulable", volume.Deleting ? "false: it is being deleted" : volume.Schedulable],
    ["Controllers Healthy", volume.ControllersHealthy],
    ["Controllers Expected", volume.ControllersExpected],
    ["Nodes Healthy", volume.NodesHealthy],
    ["Nodes Expected", volume.NodesExpected],
    ["Access Mode", volume.AccessMode],
    ["Attachment Mode", volume.AttachmentMode],
    ["Mount Options", [FSType && `fs_type: ${FSType}`, MountFlags && "flags: [REDACTED]"].filter(Boolean).join(" ")],
  ]);
  if (flags.switch("short")) return 0;
  printSection(invocation, "Topologies", ["Segments"], (volume.Topologies ?? []).map(topologyCells));
  const capabilities = (volume.RequestedCapabilities ?? []).map((each) => [each.AccessMode, each.AttachmentMode]);
  printSection(invocation, "Capabilities", ["Access Mode", "Attachment Mode"], capabilities);
  const headings = ["Alloc ID", "Name", "Node ID", "Access", "Status", "Step", "Message"];
  const claims = volume.Claims.map(({ AllocID, AllocName, NodeID, ReadOnly, Step, Message }) => [
    idText(AllocID, verbose),
    AllocName,
    idText(NodeID, verbose),
    ReadOnly ? "read" : "write",
    statusOf(volume, AllocID),
    Step,
    Message,
  ]);
  printSection(invocation, "Claims", headings, claims);
  return 0;
}

const topologyCells = ({ Segments }: CSITopology) => [toCell(Segments)];

const statusOf = ({ Allocations }: CSIVolumeResponse, id: string): string | undefined =>
  Allocations.find(({ ID }) => ID === id)?.ClientStatus;

export type CSIVolumeFile = NonNullable<NonNullable<BodyOf<"createCSIVolume">["Volumes"]>[number]>;

export async function writeCSIVolume(
  { api, flags, out }: Invocation,
  verb: "create" | "register",
  file: CSIVolumeFile,
): Promise<number> {
  const id = flags.text("id") ?? file.ID;
  if (!id) throw errors.invalid({ reason: 'a CSI volume needs an ID: write id = "NAME" in its file' });
  const request = { id, body: { Volumes: [{ ...file, ID: id }] }, timeoutMs };
  const { Volumes, Warnings } = await api.request(verb === "create" ? "createCSIVolume" : "changeCSIVolume", request);
  if (Warnings) out.line(out.colour("yellow", `Volume Warnings:\n${Warnings}\n`));
  for (const { ID, ExternalID } of Volumes)
    out.line(verb === "create" ? `Created external volume ${ExternalID} with ID ${ID}` : `Volume "${ID}" registered`);
  return 0;
}

export async function deleteCSIVolume(invocation: Invocation): Promise<number> {
  const volume = await namedVolume(invocation);
  await invocation.api.request("deleteCSIVolume", { ...byId(volume), headers: secretsHeader(invocation), timeoutMs });
  invocation.out.line(`Successfully deleted volume "${volume.ID}"!`);
  return 0;
}

export async function deregisterCSIVolume(invocation: Invocation): Promise<number> {
  const volume = await namedVolume(invocation);
  await invocation.api.request("deregisterCSIVolume", byId(volume, forceQuery(invocation)));
  invocation.out.line(`Successfully deregistered volume "${volume.ID}"!`);
  return 0;
}

export async function detachCSIVolume(invocation: Invocation): Promise<number> {
  const { api, out } = invocation;
  const volume = await namedVolume(invocation);
  const match = await nodeToDetach(invocation, volume, invocation.arg(1));
  await confirmMatch(invocation, match);
  const node = match.ID;
  await api.request("detachCSIVolume", { ...byId(volume, { node, ...forceQuery(invocation) }), timeoutMs });
  out.line(`Volume "${volume.ID}" is detached from node ${node}`);
  return 0;
}

/** A claim outlives its node. Of two nodes with one name, it is the one that is down that has the claim. */
async function nodeToDetach({ api }: Invocation, volume: NamespacedId, given: string): Promise<Match> {
  const { Claims = [] } = (await api.request("getCSIVolume", byId(volume)).catch(undefinedIfDenied)) ?? {};
  const named = await api.request("listNodes", { query: { filter: nameFilter(given) } }).catch(emptyIfDenied);
  const isMeant = (id: string): boolean =>
    named.length > 0 ? named.some(({ ID }) => ID === id) : id.startsWith(given.toLowerCase());
  const [ID, ...others] = new Set(Claims.map(({ NodeID }) => NodeID).filter(isMeant));
  if (ID === undefined || others.length > 0) return findMatch(api, "node", given);
  if (named.length > 0) return findMatch(api, "node", ID);
  return matchByPrefix("node", given, [{ ID, description: `has a claim on ${volume.ID}` }]);
}

export async function createSnapshot(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const volume = await namedVolume(invocation);
  const Parameters = Object.fromEntries(flags.list("parameter").map((pair) => keyAndValue("parameter", pair)));
  const wanted = { SourceVolumeID: volume.ID, Name: invocation.arg(1), Parameters, Secrets: secretsOf(invocation) };
  const request = { query: { namespace: volume.Namespace }, body: { Snapshots: [wanted] }, timeoutMs };
  return await printSnapshots(invocation, (await api.request("createVolumeSnapshots", request)).Snapshots);
}

export async function listSnapshots(invocation: Invocation): Promise<number> {
  const { api, flags } = invocation;
  const plugin_id = flags.text("plugin");
  if (plugin_id === undefined) throw errors.invalid({ reason: "name the plugin with -plugin: see plugin status" });
  const query = {
    plugin_id,
    per_page: flags.number("per-page") ?? SNAPSHOTS_PER_PAGE,
    next_token: flags.text("page-token"),
  };
  const page = await api.request("listVolumeSnapshots", { query, headers: secretsHeader(invocation), timeoutMs });
  noteNextPage(invocation, page.NextToken);
  return await printSnapshots(invocation, page.Snapshots);
}

export async function deleteSnapshot(invocation: Invocation): Promise<number> {
  const query = { plugin_id: invocation.arg(0), snapshot_id: invocation.arg(1) };
  await invocation.api.request("deleteVolumeSnapshot", { query, headers: secretsHeader(invocation), timeoutMs });
  invocation.out.line(`Successfully deleted snapshot "${query.snapshot_id}"!`);
  return 0;
}

async function printSnapshots(invocation: Invocation, snapshots: readonly CSISnapshot[]): Promise<number> {
  if (await invocation.printed(snapshots)) return 0;
  const rows = snapshots.map(({ ID, ExternalSourceVolumeID, SizeBytes, CreateTime, IsReady }) => {
    return [ID, ExternalSourceVolumeID, sizeText(SizeBytes), timeText(CreateTime * NS_PER_SECOND), IsReady];
  });
  if (rows.length === 0) invocation.out.line("No snapshots found");
  else invocation.out.table(["Snapshot ID", "Volume ID", "Size", "Create Time", "Ready?"], rows);
  return 0;
}

const forceQuery = ({ flags }: Invocation) => ({ force: flags.switch("force") || undefined });

function secretsOf({ flags }: Invocation): Record<string, string> {
  // The error of `keyAndValue` would quote the secret.
  if (flags.list("secret").some((pair) => pair.indexOf("=") < 1))
    throw errors.invalid({ reason: "the flag -secret needs KEY=VALUE" });
  return Object.fromEntries(flags.list("secret").map((pair) => keyAndValue("secret", pair)));
}

function secretsHeader(invocation: Invocation): Record<string, string> {
  const pairs = Object.entries(secretsOf(invocation)).map(([key, value]) => `${key}=${value}`);
  if (pairs.some((pair) => /[^ -+\--~]/.test(pair)))
    throw errors.invalid({ reason: "-secret is sent in a header here, so it must be ASCII without commas" });
  return pairs.length === 0 ? {} : { "x-nomad-csi-secrets": pairs.join(",") };
}
