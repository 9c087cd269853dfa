import { decryptVolume, volumeToStore } from "@steppe/access";
import {
  callController,
  controllerAbilities,
  expandOnNode,
  ignoreNotFound,
  volumeUseOf,
  wasRefused,
} from "@steppe/leader";
import { type Identity, listSource, type ParsedRequest, type WriteResult } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, must, mutexesOf, nowNs } from "@steppe/shared";
import {
  csiPlugins,
  csiPluginsIndex,
  csiVolumeKey,
  jobKey,
  type ReadView,
  stateErrors,
  type StateStore,
  storageKey,
} from "@steppe/state";
import {
  capabilityMessage,
  type CSICapacityRangeMessage,
  CSIClaimStep,
  type CSITopology,
  type CSITopologyMessage,
  type CSIVolume,
  type CSIVolumeCapabilityMessage,
  CSIVolumeRequestSchema,
  decode,
  deepEqual,
  formatWarnings,
  nodePluginOf,
  NodeStatus,
  terminalStatus,
} from "@steppe/structs";

import { errors } from "../../errors.js";
import { requireNamespace } from "../authorization.js";
import type { Handlers } from "../nomad-context.js";
import { readMeta } from "../response-meta.js";
import { csiErrors } from "./errors.js";
import { checkObtainedStorage, checkRequestedStorage, CSI_LIST_CAPABILITY } from "./ownership.js";
import { hasController, ITEMS_PER_REQUEST_MAX, requireAbility, secretsOf } from "./plugins.js";
import { recordSnapshotsOf, requireSnapshot } from "./snapshot-owners.js";
import { checkCreatedTopology, requiredTopologies } from "./topologies.js";
import { claimsOf, healthOf, volumeResponse, volumeStub } from "./views.js";
import { checkCSIVolume, type CSIVerb, newVolume, updatedVolume, volumeToUpdate } from "./volume-rules.js";

/** CSI volumes. The leader calls the plugin's controller, and records the outcome. */
export const csiVolumeHandlers = {
  getCSIVolume: (view, { namespace, params }) => {
    const volume = view.get("csiVolumes", csiVolumeKey(namespace, params.id));
    if (!volume) return { missing: "volume not found", index: view.tableIndex("csiVolumes") };
    const data = volumeResponse(view, volume);
    const latest = Math.max(volume.ModifyIndex, csiPluginsIndex(view), view.tableIndex("csiClaims"));
    return { data, index: data.Allocations.reduce((max, { ModifyIndex }) => Math.max(max, ModifyIndex), latest) };
  },

  registerCSIVolumes: (context, request) => putVolumes(context, request, "register"),
  changeCSIVolume: (context, request) => putVolumes(context, request, "register"),
  createCSIVolume: (context, request) => putVolumes(context, request, "create"),

  deregisterCSIVolume: (context, { namespace, params: { id }, query }) =>
    exclusively(context, namespace, id, async () => {
      const force = query.bool("force") === true;
      // With `force` the request must not wait for a plugin that hangs.
      if (!force) await recordSnapshotsOf(context, existingVolume(context.state, namespace, id), {});
      return { index: (await context.propose("csiVolumeDeregister", { namespace, id, force })).index };
    }),

  deleteCSIVolume: (context, request) =>
    exclusively(context, request.namespace, request.params.id, async () => {
      const { namespace, params } = request;
      const volume = decryptVolume(context.keyring, existingVolume(context.state, namespace, params.id));
      return { index: await deleteVolume(context, volume, secretsOf(request)) };
    }),
} satisfies Partial<Handlers>;

export function csiVolumeList(view: ReadView, { query }: ParsedRequest): ReturnType<typeof listSource> {
  const plugins = csiPlugins(view);
  const [pluginID, nodeID] = [query.get("plugin_id") ?? "", query.get("node_id") ?? ""];
  const claims = nodeID === "" ? [] : view.byIndex("csiClaims", "byNode", nodeID);
  const onNode = new Set(claims.map(({ Namespace, VolumeID }) => jobKey(Namespace, VolumeID)));
  const stub = (volume: CSIVolume): object => volumeStub(volume, plugins.get(volume.PluginID));
  return listSource({
    table: "csiVolumes",
    order: "namespace",
    stub,
    // A filter on the row would let a client guess its secrets.
    datum: stub,
    allowed: (caller, { Namespace }) => caller.allows(CSI_LIST_CAPABILITY, Namespace),
    where: ({ Namespace, ID, PluginID }) =>
      (pluginID === "" || PluginID === pluginID) && (nodeID === "" || onNode.has(jobKey(Namespace, ID))),
    index: Math.max(csiPluginsIndex(view), view.tableIndex("csiClaims")),
    // The entries are cached, so the variant has everything in them that does not come from the row.
    variant: JSON.stringify(["csi", pluginID, nodeID, [...onNode], [...plugins].map(([id, p]) => [id, healthOf(p)])]),
  });
}

export function existingVolume(view: ReadView, namespace: string, id: string): CSIVolume {
  const volume = view.get("csiVolumes", csiVolumeKey(namespace, id));
  if (!volume) throw stateErrors.csiVolumeNotFound({ id });
  return volume;
}

/** The volumes that a request is changing, on each server. A change is several steps with calls to a plugin between. */
const changing = new WeakMap<StateStore, Set<string>>();

async function exclusively<T>({ state }: ServerContext, namespace: string, id: string, change: () => Promise<T>) {
  const keys = changing.get(state) ?? new Set();
  const key = jobKey(namespace, id);
  if (keys.has(key)) throw csiErrors.busy({ id });
  changing.set(state, keys.add(key));
  try {
    return await change();
  } finally {
    keys.delete(key);
  }
}

/** The plugin is asked only after the log has confirmed that the volume has no claims, and can get none. */
async function deleteVolume(context: ServerContext, volume: CSIVolume, given: Record<string, string>): Promise<number> {
  const { Namespace: namespace, ID: id, PluginID, ExternalID: volume_id } = volume;
  requireAbility(context, PluginID, "SupportsCreateDelete", "delete volumes: deregister it instead");
  await context.propose("csiVolumeRetire", { namespace, id });
  await recordSnapshotsOf(context, volume, given);
  try {
    const secrets = { ...volume.Secrets, ...given };
    const place = { required: volume.Topologies };
    await callController(context, PluginID, "DeleteVolume", { volume_id, secrets }, place).catch(ignoreNotFound);
  } catch (error) {
    if (!wasRefused(error)) throw csiErrors.deletionUnknown({ id, reason: errorMessage(error) });
    await context.propose("csiVolumeUpsert", { volume: await volumeToStore(context, volume) });
    throw error;
  }
  return (await context.propose("csiVolumeDeregister", { namespace, id, force: false })).index;
}

async function putVolumes(context: ServerContext, request: ParsedRequest, verb: CSIVerb): Promise<WriteResult> {
  const { state } = context;
  const given = decode(CSIVolumeRequestSchema, request.body ?? {}).Volumes ?? [];
  if (given.length === 0) throw csiErrors.noVolumes();
  if (given.length > ITEMS_PER_REQUEST_MAX) throw csiErrors.tooMany({ max: ITEMS_PER_REQUEST_MAX });
  const wanted = given.map((volume) => ({ ...volume, Namespace: volume.Namespace || request.namespace }));
  for (const volume of wanted) requireNamespace(request, volume);
  for (const volume of wanted) {
    if (!state.get("namespaces", volume.Namespace))
      throw errors.volumeInvalid({ reason: `no namespace "${volume.Namespace}"` });
    checkCSIVolume(volume, verb);
  }
  const Volumes = [];
  const warnings: string[] = [];
  for (const volume of wanted) {
    const { Namespace, ID } = volume;
    const stored = await exclusively(context, Namespace, ID, async () => {
      const existing = state.get("csiVolumes", csiVolumeKey(Namespace, ID));
      const noted = existing
        ? await update(context, volumeToUpdate(context.keyring, existing, volume), volume, verb)
        : await add(context, request.identity, volume, verb);
      for (const warning of noted) warnings.push(warning);
      return existingVolume(state, Namespace, ID);
    });
    Volumes.push(volumeResponse(state, stored));
  }
  return { data: { Volumes, Warnings: formatWarnings(warnings), ...readMeta(state.index) }, index: state.index };
}

/** Stores a new volume, and returns warnings. */
async function add(context: ServerContext, identity: Identity, given: CSIVolume, verb: CSIVerb): Promise<string[]> {
  const requested = newVolume(given, nowNs(context.clock));
  checkRequestedStorage(context, identity, requested, verb);
  const { PluginID, SnapshotID: snapshot_id, Secrets } = requested;
  if (verb === "create" && snapshot_id !== "" && hasController(context, PluginID))
    await requireSnapshot(context, identity, PluginID, { snapshot_id, secrets: Secrets ?? {} });
  const volume = verb === "create" ? await created(context, requested) : requested;
  const doubts = verb === "create" ? [] : await validate(context, volume);
  // Without the mutex, two namespaces could both find that the storage has no owner yet.
  return await mutexesOf(context.state).run(`csi-storage/${storageKey(volume)}`, async () => {
    const warnings = checkObtainedStorage(context, identity, volume, verb);
    const misplaced = verb === "create" ? checkCreatedTopology(context.state, volume) : [];
    await store(context, volume);
    return [...warnings, ...doubts, ...misplaced];
  });
}

/** Changes a stored volume, and returns warnings. */
async function update(context: ServerContext, existing: CSIVolume, given: CSIVolume, verb: CSIVerb): Promise<string[]> {
  if (existing.Deleting && verb === "create") throw stateErrors.csiVolumeDeleting({ id: given.ID });
  const { Deleting, Encrypted: _, ...updated } = updatedVolume(context.state, existing, given, verb);
  const validates = verb === "register" || !deepEqual(updated.RequestedCapabilities, existing.RequestedCapabilities);
  const doubts = validates ? await validate(context, updated) : [];
  const { volume: changed, warnings } = await resized(context, existing, updated);
  const stored = Deleting || !deepEqual(changed, existing) ? await store(context, changed) : existing;
  if (stored.NodeExpansionPending) await expandOnNodes(context, stored);
  return [...doubts, ...warnings];
}

/** Expands the volume if more is requested than it has. If its capacity is unknown, the earlier request counts. */
async function resized(
  context: ServerContext,
  { Capacity, RequestedCapacityMin: before }: CSIVolume,
  volume: CSIVolume,
): Promise<{ volume: CSIVolume; warnings: string[] }> {
  const { ID, PluginID, RequestedCapacityMin: wanted } = volume;
  if (wanted <= (Capacity || before)) {
    const shrinks = wanted > 0 && wanted < before;
    return { volume, warnings: shrinks ? [`volume ${ID} keeps its size: a volume cannot shrink`] : [] };
  }
  if (Capacity > 0 || (hasController(context, PluginID) && controllerAbilities(context, PluginID).SupportsExpand))
    return { volume: await expanded(context, volume), warnings: [] };
  // The earlier request stays, so that the same file expands the volume once the plugin can.
  const warning = `capacity_min has no effect on volume ${ID}: CSI plugin "${PluginID}" cannot expand volumes`;
  return { volume: { ...volume, RequestedCapacityMin: before }, warnings: [warning] };
}

async function store(context: ServerContext, volume: CSIVolume): Promise<CSIVolume> {
  const row = await volumeToStore(context, { ...volume, ModifyTime: nowNs(context.clock) });
  await context.propose("csiVolumeUpsert", { volume: row });
  return decryptVolume(context.keyring, existingVolume(context.state, volume.Namespace, volume.ID));
}

const capabilitiesOf = ({ RequestedCapabilities, MountOptions }: CSIVolume): CSIVolumeCapabilityMessage[] =>
  (RequestedCapabilities ?? []).map((capability) => capabilityMessage(capability, MountOptions));

export const rangeOf = (volume: CSIVolume): CSICapacityRangeMessage => ({
  required_bytes: volume.RequestedCapacityMin,
  limit_bytes: volume.RequestedCapacityMax,
});

const topologyMessages = (topologies: readonly CSITopology[] | null | undefined): CSITopologyMessage[] =>
  (topologies ?? []).map(({ Segments }) => ({ segments: Segments ?? {} }));

async function created(context: ServerContext, volume: CSIVolume): Promise<CSIVolume> {
  const { PluginID: plugin, SnapshotID: snapshot_id, CloneID: volume_id, RequestedTopologies: topologies } = volume;
  requireAbility(context, plugin, "SupportsCreateDelete", "create volumes: register an existing one");
  if (volume_id !== "") requireAbility(context, plugin, "SupportsClone", "clone volumes");
  const hasRange = volume.RequestedCapacityMin + volume.RequestedCapacityMax > 0;
  const [requisite, preferred] = [topologyMessages(topologies?.Required), topologyMessages(topologies?.Preferred)];
  const request = {
    name: volume.Name,
    volume_capabilities: capabilitiesOf(volume),
    parameters: volume.Parameters ?? {},
    secrets: volume.Secrets ?? {},
    ...(hasRange && { capacity_range: rangeOf(volume) }),
    ...(snapshot_id !== "" && { volume_content_source: { snapshot: { snapshot_id } } }),
    ...(volume_id !== "" && { volume_content_source: { volume: { volume_id } } }),
    ...(requisite.length + preferred.length > 0 && { accessibility_requirements: { requisite, preferred } }),
  };
  const place = { required: requiredTopologies(context.state, volume), preferred: topologies?.Preferred ?? [] };
  const { volume: made } = await callController(context, plugin, "CreateVolume", request, place);
  if (!made?.volume_id) throw csiErrors.emptyResponse({ plugin, call: "CreateVolume" });
  return {
    ...volume,
    ExternalID: made.volume_id,
    Capacity: made.capacity_bytes ?? 0,
    Context: { ...volume.Context, ...made.volume_context },
    PluginContextKeys: Object.keys(made.volume_context ?? {}),
    Topologies: (made.accessible_topology ?? []).map(({ segments }) => ({ Segments: { ...segments } })),
  };
}

/** Returns warnings. A plugin without a controller has no way to validate a volume. */
async function validate(context: ServerContext, volume: CSIVolume): Promise<string[]> {
  const { ID: id, PluginID: plugin, Topologies: required } = volume;
  if (!hasController(context, plugin)) return [];
  const request = {
    volume_id: volume.ExternalID,
    volume_context: volume.Context ?? {},
    volume_capabilities: capabilitiesOf(volume),
    parameters: volume.Parameters ?? {},
    secrets: volume.Secrets ?? {},
  };
  const { confirmed, message } = await callController(context, plugin, "ValidateVolumeCapabilities", request, {
    required,
  });
  if (confirmed) return [];
  if (message) throw csiErrors.notConfirmed({ id, reason: message.slice(0, 500) });
  // Several drivers refuse a mode in this way, but Ceph's responds the same for modes that it does support.
  return [`CSI plugin "${plugin}" does not confirm the capabilities of volume ${id}, so it may refuse to mount it`];
}

async function expanded(context: ServerContext, volume: CSIVolume): Promise<CSIVolume> {
  const { PluginID, ExternalID, AccessMode, MountOptions } = volume;
  requireAbility(context, PluginID, "SupportsExpand", "expand volumes");
  const modes = AccessMode === "" ? must(volume.RequestedCapabilities?.[0], "A volume has a capability.") : volume;
  const request = {
    volume_id: ExternalID,
    capacity_range: rangeOf(volume),
    secrets: volume.Secrets ?? {},
    volume_capability: capabilityMessage(modes, MountOptions),
  };
  const place = { required: volume.Topologies };
  const response = await callController(context, PluginID, "ControllerExpandVolume", request, place);
  const Capacity = response.capacity_bytes || volume.RequestedCapacityMin;
  return { ...volume, Capacity, ...(response.node_expansion_required && { NodeExpansionPending: true }) };
}

/** Grows the file system on each node that writes to it. Without one, or after a failure, the mark stays. */
async function expandOnNodes(context: ServerContext, volume: CSIVolume): Promise<void> {
  const { state } = context;
  const mounted = claimsOf(state, volume).filter(({ Step, AllocID, ReadOnly }) => {
    const alloc = state.get("allocations", AllocID);
    return Step === CSIClaimStep.attached && !ReadOnly && alloc && !terminalStatus(alloc);
  });
  if (mounted.length === 0) return;
  for (const claim of new Map(mounted.map((each) => [each.NodeID, each])).values()) {
    const node = state.get("nodes", claim.NodeID);
    if (node?.Status !== NodeStatus.ready || !nodePluginOf(node, claim.PluginID)?.NodeInfo?.SupportsExpand) continue;
    try {
      await expandOnNode(context, node, {
        ...volumeUseOf(claim),
        Capability: capabilityMessage(claim, volume.MountOptions),
        CapacityRange: rangeOf(volume),
        Secrets: volume.Secrets ?? {},
      });
    } catch (error) {
      throw csiErrors.nodeExpansion({ id: volume.ID, reason: errorMessage(error) });
    }
  }
  const { NodeExpansionPending: _, ...done } = volume;
  await store(context, done);
}
