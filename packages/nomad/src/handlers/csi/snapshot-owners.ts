/**
 * A snapshot belongs to the namespace in which it was taken. One without a record, which an earlier release or the
 * storage system has taken, belongs to the owners of its source. Without either, only a management token can use it.
 */
import { decryptVolume } from "@steppe/access";
import { callController, controllerAbilities, ignoreNotFound } from "@steppe/leader";
import type { Identity } from "@steppe/pipeline";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, SteppeError } from "@steppe/shared";
import { type CSIPlace, type ReadView, storageKey } from "@steppe/state";
import type { CSISnapshotMessage, CSISnapshotRecord, CSIVolume } from "@steppe/structs";

import { csiErrors } from "./errors.js";
import { volumesOn } from "./ownership.js";

/** Ends the listing of a plugin that always names a next page. */
const PAGES_MAX = 100;
const RECORDS_PER_COMMAND = 500;

type Secrets = Record<string, string>;

function ownersOf(view: ReadView, PluginID: string, snapshot: CSISnapshotMessage): readonly string[] {
  const record = view.get("csiSnapshots", storageKey({ PluginID, ExternalID: snapshot.snapshot_id ?? "" }));
  return record?.Namespaces ?? namespacesOn(view, { PluginID, ExternalID: snapshot.source_volume_id ?? "" });
}

const namespacesOn = (view: ReadView, storage: Pick<CSIVolume, "PluginID" | "ExternalID">): string[] =>
  volumesOn(view, storage).map(({ Namespace }) => Namespace);

export function allowsSnapshot(
  view: ReadView,
  identity: Identity,
  capability: string,
  plugin: string,
  snapshot: CSISnapshotMessage,
): boolean {
  return identity.management || ownersOf(view, plugin, snapshot).some((owner) => identity.allows(capability, owner));
}

/** Checks that the caller may restore or delete the snapshot. @throws 403, or the plugin's error */
export async function requireSnapshot(
  context: ServerContext,
  identity: Identity,
  plugin: string,
  wanted: { snapshot_id: string; secrets: Secrets },
): Promise<void> {
  if (identity.management) return;
  const { state } = context;
  const id = wanted.snapshot_id;
  const isRecorded = ownersOf(state, plugin, wanted).length > 0;
  const [snapshot = wanted] = isRecorded ? [] : await findSnapshots(context, plugin, "snapshot_id", id, wanted.secrets);
  if (allowsSnapshot(state, identity, "csi-write-volume", plugin, snapshot)) return;
  throw ownersOf(state, plugin, snapshot).length > 0
    ? csiErrors.foreignSnapshot({ id })
    : csiErrors.unownedSnapshot({ id });
}

/** Records the result of `CreateSnapshot`, which is an existing snapshot if one has that name. @throws 409 */
export async function recordTakenSnapshot(
  context: ServerContext,
  volume: CSIVolume,
  name: string,
  snapshot: CSISnapshotMessage,
): Promise<void> {
  const { PluginID: plugin, Namespace, ExternalID } = volume;
  const known = ownersOf(context.state, plugin, snapshot);
  const isOfVolume = snapshot.source_volume_id ? snapshot.source_volume_id === ExternalID : known.length === 0;
  if (isOfVolume) await record(context, [recordOf(volume, snapshot, [Namespace])]);
  const owners = ownersOf(context.state, plugin, snapshot);
  if (context.acl.enabled && owners.length > 0 && !owners.includes(Namespace))
    throw csiErrors.snapshotNameTaken({ plugin, name });
}

/**
 * Records the owners of a volume's snapshots before the volume is removed. A failure does not prevent the removal,
 * because a volume must be removable without its plugin, and a management token can still use the snapshots.
 */
export async function recordSnapshotsOf(context: ServerContext, volume: CSIVolume, given: Secrets): Promise<void> {
  if (!context.acl.enabled) return;
  try {
    const secrets = { ...decryptVolume(context.keyring, volume).Secrets, ...given };
    const place = { required: volume.Topologies };
    const found = await findSnapshots(context, volume.PluginID, "source_volume_id", volume.ExternalID, secrets, place);
    const owners = namespacesOn(context.state, volume);
    await record(
      context,
      found.map((snapshot) => recordOf(volume, snapshot, owners)),
    );
  } catch (error) {
    const fields = { namespace: volume.Namespace, volume: volume.ID, reason: errorMessage(error) };
    context.logger.warn("cannot record the owners of a CSI volume's snapshots", fields);
  }
}

export async function forgetSnapshot(context: ServerContext, PluginID: string, ExternalID: string): Promise<void> {
  const key = storageKey({ PluginID, ExternalID });
  if (context.state.get("csiSnapshots", key)) await context.propose("csiSnapshotForget", { key });
}

const recordOf = (volume: CSIVolume, snapshot: CSISnapshotMessage, Namespaces: string[]): CSISnapshotRecord => ({
  PluginID: volume.PluginID,
  ExternalID: snapshot.snapshot_id ?? "",
  ExternalSourceVolumeID: volume.ExternalID,
  Namespaces,
});

async function record({ propose }: ServerContext, records: CSISnapshotRecord[]): Promise<void> {
  try {
    for (let at = 0; at < records.length; at += RECORDS_PER_COMMAND)
      await propose("csiSnapshotsRecord", { snapshots: records.slice(at, at + RECORDS_PER_COMMAND) });
  } catch (error) {
    // During an upgrade a snapshot gets no record, and belongs to the owners of its source.
    if (!(error instanceof SteppeError && error.code === "olderServer")) throw error;
  }
}

/** The snapshots with this value. Older node agents and some plugins ignore the filter, so it is applied again here. */
async function findSnapshots(
  context: ServerContext,
  plugin: string,
  field: "snapshot_id" | "source_volume_id",
  value: string,
  secrets: Secrets,
  place?: CSIPlace,
): Promise<CSISnapshotMessage[]> {
  if (!controllerAbilities(context, plugin).SupportsListSnapshots) return [];
  const found: CSISnapshotMessage[] = [];
  let starting_token = "";
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    const request = { [field]: value, secrets, max_entries: 0, starting_token };
    const page = await callController(context, plugin, "ListSnapshots", request, place).catch(ignoreNotFound);
    for (const { snapshot } of page?.entries ?? []) if (snapshot?.[field] === value) found.push(snapshot);
    if (!page?.next_token) break;
    starting_token = page.next_token;
  }
  return found;
}
