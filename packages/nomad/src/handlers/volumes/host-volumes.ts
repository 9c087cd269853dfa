import { constraintHolds } from "@steppe/scheduler";
import { nowNs, SteppeError } from "@steppe/shared";
import { type ReadView, successorOf } from "@steppe/state";
import {
  allocListStub,
  decode,
  type DynamicHostVolume,
  formatWarnings,
  HostVolumeState,
  nodeVolume,
  type HostVolumeOperation,
  type HostVolumeReport,
  HostVolumeRequestSchema,
  type Node,
  NodeEligibility,
  NodeStatus,
} from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import { bodyText, makeRequest, type ParsedRequest, type WriteResult } from "@steppe/pipeline";
import { errors } from "../../errors.js";
import { requireNamespace } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";
import {
  checkDeletion,
  checkNameOwner,
  checkUpdate,
  checkVolume,
  describeUnlisted,
  unlistedVolumes,
  usersOf,
  type VolumeVerb,
  volumeWarnings,
} from "./host-volume-rules.js";

const IN_USE: readonly string[] = ["volumeInUse", "volumeConflict"];
const PLUGIN = "mkdir";
const RESPONSE_BYTES_MAX = 1024 * 1024;

/** Dynamic host volumes. The leader records each change, and the node agent carries it out. */
export const hostVolumeHandlers = {
  getHostVolume: (view, request) => {
    const row = view.get("hostVolumes", request.params.id.toLowerCase());
    if (row === undefined) return { missing: "volume not found", index: view.tableIndex("hostVolumes") };
    requireNamespace(request, row);
    const users = usersOf(view, row).map((alloc) => allocListStub(alloc, { resources: false, taskStates: true }));
    const node = view.get("nodes", row.NodeID);
    const nodeIndex = node?.CreateIndex ?? view.tableIndex("nodes");
    const index = Math.max(row.ModifyIndex, nodeIndex, view.valueIndex("allocations", "byNode", row.NodeID));
    return { data: { ...withShownState(row, node !== undefined), Allocations: users }, index };
  },

  createHostVolume: (context, request) => putVolume(context, request, "create"),
  registerHostVolume: (context, request) => putVolume(context, request, "register"),

  deleteHostVolume: async (context, request) => {
    const volume = context.state.get("hostVolumes", request.params.id.toLowerCase());
    if (volume === undefined) throw errors.volumeNotFound();
    requireNamespace(request, volume);
    const index = await deleteVolume(context, volume, request.query.bool("force") === true);
    return { data: {}, index };
  },
} satisfies Partial<Handlers>;

/**
 * Storing `unavailable` was rejected: older servers would not do so when they purge a node, a purged node can register
 * again, and a restore looks for the `ready` volume that it replaces.
 */
export function withShownState(volume: DynamicHostVolume, hasNode: boolean): DynamicHostVolume {
  if (hasNode || volume.State !== HostVolumeState.ready) return volume;
  return { ...volume, State: HostVolumeState.unavailable };
}

/** The IDs of the nodes that have host volumes, and are no longer in the cluster. */
export function removedVolumeNodes(view: ReadView): Set<string> {
  const removed = new Set<string>();
  for (const { NodeID } of view.scan("hostVolumes")) if (!view.get("nodes", NodeID)) removed.add(NodeID);
  return removed;
}

/** A volume as it appears in lists. */
export function hostVolumeStub(volume: DynamicHostVolume) {
  const { Namespace, ID, Name, PluginID, NodePool, NodeID, CapacityBytes, State } = volume;
  const { CreateIndex, CreateTime, ModifyIndex, ModifyTime } = volume;
  return {
    Namespace,
    ID,
    Name,
    PluginID,
    NodePool,
    NodeID,
    CapacityBytes,
    State,
    CreateIndex,
    CreateTime,
    ModifyIndex,
    ModifyTime,
    ...(volume.FormerNodeIDs && { FormerNodeIDs: volume.FormerNodeIDs }),
  };
}

/** Only `backup set`, restores and moves write these. */
const BACKUP_FIELDS: readonly string[] = ["BackupMethod", "BackupMaxPauseMs", "FormerIDs", "FormerNodeIDs"];

const withStoredBackupFields = (given: DynamicHostVolume, existing: DynamicHostVolume | undefined): DynamicHostVolume =>
  Object.fromEntries([
    ...Object.entries(given).filter(([name]) => !BACKUP_FIELDS.includes(name)),
    ...Object.entries(existing ?? {}).filter(([name]) => BACKUP_FIELDS.includes(name)),
  ]) as DynamicHostVolume;

/**
 * Marks the volume first, so that nothing is placed on it while its node removes the files, and checks again: a plan
 * may have been committed just before the mark. The node agent refuses as well while one of its allocations has the
 * volume.
 */
async function deleteVolume(context: ServerContext, volume: DynamicHostVolume, forced: boolean): Promise<number> {
  const { state } = context;
  checkDeletion(state, volume, forced);
  const setState = (State: string, enforceIndex: number) =>
    context.propose("hostVolumeUpsert", { volume: { ...volume, State }, enforceIndex });
  const marked = await setState(HostVolumeState.deleting, volume.ModifyIndex);
  try {
    checkDeletion(state, volume, forced);
    const node = state.get("nodes", volume.NodeID);
    if (node !== undefined) await callNodeAgent(context, node, "delete", volume);
  } catch (error) {
    // `force` means that the node will not return, so its failure is ignored. A volume in use is still not deleted.
    if (!forced || (error instanceof SteppeError && IN_USE.includes(error.code))) {
      await setState(stateBeforeDeletion(state, volume), marked.index);
      throw error;
    }
  }
  return (await context.propose("hostVolumeDelete", { id: volume.ID })).index;
}

/** A deletion that was interrupted has left the state `deleting`. */
function stateBeforeDeletion(view: ReadView, { ID, State, HostPath }: DynamicHostVolume): string {
  if (State !== HostVolumeState.deleting) return State;
  if (successorOf(view, ID)) return HostVolumeState.retired;
  return HostPath === "" ? HostVolumeState.pending : HostVolumeState.ready;
}

async function putVolume(context: ServerContext, request: ParsedRequest, verb: VolumeVerb): Promise<WriteResult> {
  const { Volume: given, RefuseIfUnlisted } = decode(HostVolumeRequestSchema, request.body ?? {});
  const { namespace } = request;
  if (!context.state.get("namespaces", namespace))
    throw errors.volumeInvalid({ reason: `no namespace "${namespace}"` });
  const existing = given.ID === "" ? undefined : context.state.get("hostVolumes", given.ID);
  if (given.ID !== "" && existing?.Namespace !== namespace) throw errors.volumeNotFound();
  const unlisted = existing ? [] : unlistedVolumes(context.state, given.Name);
  const adopted = unlisted.find(
    ({ node, Path }) => verb === "register" && node.ID === given.NodeID && Path === given.HostPath,
  );
  const volume: DynamicHostVolume = {
    ...withStoredBackupFields(given, existing),
    ID: existing?.ID ?? adopted?.ID ?? context.random.uuid(),
    Namespace: namespace,
    Name: existing?.Name ?? given.Name,
    PluginID: verb === "create" ? given.PluginID || PLUGIN : given.PluginID,
  };
  checkVolume(volume, verb);
  if (existing) checkUpdate(context.state, existing, volume, verb);
  else checkNameOwner(context.state, request, volume);
  const notices = unlisted.filter((other) => other !== adopted).map(describeUnlisted);
  if (RefuseIfUnlisted && notices.length > 0) throw errors.volumeUnlisted({ notices: notices.join(". ") });
  const node = nodeFor(context, existing === undefined ? volume : { ...volume, NodeID: existing.NodeID }, notices);
  const timeNs = nowNs(context.clock);
  const pending: DynamicHostVolume = {
    ...volume,
    NodeID: node.ID,
    NodePool: node.NodePool,
    State: "pending",
    HostPath: existing?.HostPath ?? given.HostPath,
    CreateTime: existing?.CreateTime ?? timeNs,
    ModifyTime: timeNs,
    CreateIndex: 0,
    ModifyIndex: 0,
  };
  // Record the volume before creating it on the node, so that a half-finished one is visible and can be deleted.
  const enforceIndex = existing?.ModifyIndex ?? (await context.propose("hostVolumeUpsert", { volume: pending })).index;
  let report: HostVolumeReport;
  try {
    report = await callNodeAgent<HostVolumeReport>(context, node, verb, pending);
  } catch (error) {
    if (existing === undefined) await context.propose("hostVolumeDelete", { id: pending.ID });
    throw error;
  }
  const CapacityBytes = volume.CapacityBytes || report.CapacityBytes;
  const ready: DynamicHostVolume = { ...pending, State: "ready", HostPath: report.HostPath, CapacityBytes };
  const { index, result } = await context.propose("hostVolumeUpsert", { volume: ready, enforceIndex });
  const Warnings = formatWarnings([...volumeWarnings(given, ready, verb), ...notices]);
  return { data: { Volume: result.rows[0], Warnings }, index };
}

/** The named node, or else the first suitable one by ID with the plugin and no volume of that name. @throws 400, 409 */
function nodeFor(context: ServerContext, volume: DynamicHostVolume, notices: readonly string[]): Node {
  const { NodeID, NodePool, PluginID, Name, ID } = volume;
  const { state, config } = context;
  const nodes = NodeID === "" ? [...state.scan("nodes")] : [state.get("nodes", NodeID)];
  const pool = NodePool || (NodeID === "" ? "default" : "");
  const taken = (node: Node): boolean => {
    // A volume that was created a moment ago is in the state before its node reports it.
    const others = [nodeVolume(node, Name), ...state.byIndex("hostVolumes", "byNode", node.ID)];
    return others.some((other) => other?.Name === Name && other.ID !== ID);
  };
  const fits = (node: Node | undefined): node is Node =>
    node?.Status === NodeStatus.ready &&
    (NodeID !== "" || node.SchedulingEligibility === NodeEligibility.eligible) &&
    (pool === "" || node.NodePool === pool) &&
    (PluginID === "" || node.Attributes?.[`plugins.host_volume.${PluginID}.version`] !== undefined) &&
    (volume.Constraints ?? []).every((constraint) => constraintHolds(constraint, node, { region: config.region })) &&
    !taken(node);
  const found = nodes.find(fits);
  if (found === undefined) throw errors.volumeNoNode({ name: Name, more: notices.map((text) => `. ${text}`).join("") });
  return found;
}

/** Sends a volume operation to the node agent. @throws `volumeConflict` or `volumeRefused` with the agent's reason */
export async function callNodeAgent<T>(
  context: ServerContext,
  node: Node,
  verb: "create" | "register" | "delete",
  { ID, Name, PluginID, Parameters, HostPath }: DynamicHostVolume,
): Promise<T> {
  const wanted: HostVolumeOperation = { ID, Name, PluginID, Parameters, HostPath };
  const body = Buffer.from(JSON.stringify(wanted));
  const headers = { "content-type": "application/json", "content-length": String(body.length) };
  const response = await context.nodeAgents.serve(
    node,
    makeRequest({ method: "PUT", url: `/v1/client/host-volume-${verb}`, headers, body }),
  );
  const text = await bodyText(response, RESPONSE_BYTES_MAX);
  const refusal = { node: node.Name, reason: text.slice(0, 500) };
  if (response.status !== 200)
    throw response.status === 409 ? errors.volumeConflict(refusal) : errors.volumeRefused(refusal);
  return JSON.parse(text) as T;
}
