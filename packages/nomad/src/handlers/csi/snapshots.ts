import { decryptVolume } from "@steppe/access";
import { callController, ignoreNotFound } from "@steppe/leader";
import type { ParsedRequest } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { csiVolumeKey, stateErrors } from "@steppe/state";
import { type CSISnapshot, type CSISnapshotMessage, CSISnapshotRequestSchema, decode } from "@steppe/structs";

import type { Handlers } from "../nomad-context.js";
import { writeMeta } from "../response-meta.js";
import { csiErrors } from "./errors.js";
import { CSI_LIST_CAPABILITY } from "./ownership.js";
import { ITEMS_PER_REQUEST_MAX, pageOf, parameter, requireAbility, secretsOf } from "./plugins.js";
import { allowsSnapshot, forgetSnapshot, recordTakenSnapshot, requireSnapshot } from "./snapshot-owners.js";
import { snapshotTopologies } from "./topologies.js";

export const csiSnapshotHandlers = {
  listVolumeSnapshots: async (context, request) => {
    const plugin = parameter(request, "plugin_id");
    requireAbility(context, plugin, "SupportsListSnapshots", "list snapshots");
    const wanted = { ...pageOf(request), secrets: secretsOf(request) };
    const { entries, next_token } = await callController(context, plugin, "ListSnapshots", wanted);
    const visible = (entries ?? []).filter(({ snapshot }) =>
      allowsSnapshot(context.state, request.identity, CSI_LIST_CAPABILITY, plugin, snapshot ?? {}),
    );
    const Snapshots = visible.map(({ snapshot }) => snapshotOf(snapshot ?? {}, plugin));
    return { data: { Snapshots, ...writeMeta(0), NextToken: next_token ?? "" } };
  },

  createVolumeSnapshots: async (context, request) => {
    const wanted = decode(CSISnapshotRequestSchema, request.body ?? {}).Snapshots ?? [];
    if (wanted.length === 0) throw csiErrors.parameter({ name: "snapshot definition" });
    if (wanted.length > ITEMS_PER_REQUEST_MAX) throw csiErrors.tooMany({ max: ITEMS_PER_REQUEST_MAX });
    const Snapshots: CSISnapshot[] = [];
    for (const snapshot of wanted) Snapshots.push(await createSnapshot(context, request, snapshot));
    return { data: { Snapshots, ...writeMeta(0) } };
  },

  deleteVolumeSnapshot: async (context, request) => {
    const plugin = parameter(request, "plugin_id");
    const wanted = { snapshot_id: parameter(request, "snapshot_id"), secrets: secretsOf(request) };
    requireAbility(context, plugin, "SupportsCreateDeleteSnapshot", "delete snapshots");
    await requireSnapshot(context, request.identity, plugin, wanted);
    const place = { required: snapshotTopologies(context.state, plugin, wanted.snapshot_id) };
    await callController(context, plugin, "DeleteSnapshot", wanted, place).catch(ignoreNotFound);
    await forgetSnapshot(context, plugin, wanted.snapshot_id);
    return {};
  },
} satisfies Partial<Handlers>;

async function createSnapshot(
  context: ServerContext,
  request: ParsedRequest,
  given: CSISnapshot,
): Promise<CSISnapshot> {
  const { SourceVolumeID, Name } = given;
  const volume = context.state.get("csiVolumes", csiVolumeKey(request.namespace, SourceVolumeID));
  if (!volume) throw stateErrors.csiVolumeNotFound({ id: SourceVolumeID });
  // The volume's own plugin, whatever the request names: no other may get its secrets.
  const plugin = volume.PluginID;
  requireAbility(context, plugin, "SupportsCreateDeleteSnapshot", "create snapshots");
  const wanted = {
    source_volume_id: volume.ExternalID,
    name: Name || `snapshot-${context.random.uuid()}`,
    secrets: { ...decryptVolume(context.keyring, volume).Secrets, ...secretsOf(request), ...given.Secrets },
    parameters: given.Parameters ?? {},
  };
  const { snapshot } = await callController(context, plugin, "CreateSnapshot", wanted, { required: volume.Topologies });
  if (!snapshot?.snapshot_id) throw csiErrors.emptyResponse({ plugin, call: "CreateSnapshot" });
  await recordTakenSnapshot(context, volume, Name, snapshot);
  return { ...snapshotOf(snapshot, plugin), Name, SourceVolumeID };
}

const snapshotOf = (snapshot: CSISnapshotMessage, PluginID: string): CSISnapshot => ({
  ID: snapshot.snapshot_id ?? "",
  Name: "",
  PluginID,
  SourceVolumeID: "",
  ExternalSourceVolumeID: snapshot.source_volume_id ?? "",
  SizeBytes: snapshot.size_bytes ?? 0,
  CreateTime: snapshot.creation_time?.seconds ?? 0,
  IsReady: snapshot.ready_to_use ?? false,
  Parameters: null,
  Secrets: null,
});
