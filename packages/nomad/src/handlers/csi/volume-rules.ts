// What a CSI volume must be like to be created or registered, and what a later request may change.
import { decryptVolume, type Keyring } from "@steppe/access";
import type { ReadView } from "@steppe/state";
import {
  CSI_REDACTED,
  csiModeProblems,
  csiNameProblem,
  type CSIVolume,
  deepEqual,
  hasCapability,
} from "@steppe/structs";

import { csiErrors } from "./errors.js";
import { claimsOf } from "./views.js";

export type CSIVerb = "create" | "register";

/** The CSI specification allows 4 KiB for each map. Plugins that take whole certificates need more. */
const VOLUME_CHARACTERS_MAX = 64 * 1024;

/** @throws 400 */
export function checkCSIVolume(volume: CSIVolume, verb: CSIVerb): void {
  const problems = [...problemsOf(volume, verb)];
  if (problems.length > 0) throw csiErrors.invalid({ reason: [...new Set(problems)].join(", ") });
}

function* problemsOf(volume: CSIVolume, verb: CSIVerb): Generator<string> {
  if (JSON.stringify(volume).length > VOLUME_CHARACTERS_MAX) {
    yield `a volume can have at most ${VOLUME_CHARACTERS_MAX} characters`;
    return;
  }
  const { ID, PluginID, ExternalID, RequestedCapacityMin: min, RequestedCapacityMax: max } = volume;
  if (ID === "") yield "missing volume id";
  const nameProblem = csiNameProblem(ID);
  if (nameProblem) yield `volume id ${nameProblem}`;
  if (PluginID === "") yield "missing plugin id";
  if (verb === "register" && ExternalID === "") yield "missing external id: name the volume in the storage system";
  if ((PluginID + ExternalID).includes("\0")) yield "the plugin id or external id contains a null character";
  if (!volume.RequestedCapabilities?.length) yield "must include at least one capability block";
  for (const capability of volume.RequestedCapabilities ?? []) yield* csiModeProblems(capability);
  if (volume.SnapshotID !== "" && volume.CloneID !== "") yield "only one of snapshot_id and clone_id is allowed";
  if (![min, max].every((bytes) => bytes >= 0 && Number.isSafeInteger(bytes))) yield "a capacity is out of range";
  else if (max > 0 && max < min) yield "capacity_max must not be less than capacity_min";
}

/**
 * The stored volume with the changes of a request. A volume that a client has read lacks its secrets and mount flags,
 * so sending it back keeps them. @throws 409
 */
export function updatedVolume(view: ReadView, existing: CSIVolume, given: CSIVolume, verb: CSIVerb): CSIVolume {
  const flags = given.MountOptions?.MountFlags;
  const MountFlags = flags?.length === 1 && flags[0] === CSI_REDACTED ? existing.MountOptions?.MountFlags : flags;
  const updated: CSIVolume = {
    ...existing,
    Name: given.Name || existing.Name,
    RequestedCapabilities: given.RequestedCapabilities,
    RequestedCapacityMin: given.RequestedCapacityMin,
    RequestedCapacityMax: given.RequestedCapacityMax,
    MountOptions: { FSType: given.MountOptions?.FSType ?? "", MountFlags: MountFlags?.length ? MountFlags : null },
    Secrets: given.Secrets ?? existing.Secrets,
    Context: updatedContext(existing, given, verb),
  };
  const [reason] = conflictsOf(view, existing, given, updated);
  if (reason !== undefined) throw csiErrors.update({ id: existing.ID, reason });
  return updated;
}

/**
 * A request replaces the keys that requests have set. The plugin needs its own keys to mount the volume, so they stay,
 * and only `register` can change their values.
 */
function updatedContext(
  { Context, PluginContextKeys }: CSIVolume,
  given: CSIVolume,
  verb: CSIVerb,
): CSIVolume["Context"] {
  if (isEmpty(given.Context)) return Context;
  // Any key of a volume that an earlier release has created may be the plugin's.
  if (!PluginContextKeys) return { ...(verb === "create" && Context), ...given.Context };
  const ofPlugin = Object.fromEntries(Object.entries(Context ?? {}).filter(([key]) => PluginContextKeys.includes(key)));
  return { ...ofPlugin, ...given.Context, ...(verb === "create" && ofPlugin) };
}

/**
 * The stored volume, decrypted. If its key is lost, a request with all its secrets and mount flags repairs it. The
 * result then keeps `Encrypted`, so that it differs from the updated volume. @throws 503
 */
export function volumeToUpdate(keyring: Keyring, stored: CSIVolume, given: CSIVolume): CSIVolume {
  try {
    return decryptVolume(keyring, stored);
  } catch (error) {
    if ((given.Secrets === null && !isEmpty(stored.Secrets)) || given.MountOptions?.MountFlags?.includes(CSI_REDACTED))
      throw error;
    return { ...stored, MountOptions: newVolume(given, stored.CreateTime).MountOptions };
  }
}

const isEmpty = (texts: object | null): boolean => Object.keys(texts ?? {}).length === 0;

function* conflictsOf(view: ReadView, existing: CSIVolume, given: CSIVolume, updated: CSIVolume): Generator<string> {
  const fixed = { ExternalID: "external ID", PluginID: "plugin ID", SnapshotID: "snapshot ID", CloneID: "clone ID" };
  for (const field of Object.keys(fixed) as (keyof typeof fixed)[])
    if (given[field] !== "" && given[field] !== existing[field]) yield `volume ${fixed[field]} cannot be updated`;
  if (!isEmpty(given.Parameters) && !deepEqual(given.Parameters, existing.Parameters))
    yield "volume parameters cannot be updated";
  if (given.RequestedTopologies && topologyRequestText(given) !== topologyRequestText(existing))
    yield "volume topology request cannot be updated";
  const { RequestedCapacityMax: max } = given;
  if (max > 0 && max < existing.Capacity && max !== existing.RequestedCapacityMax)
    yield `max requested capacity (${max} bytes) is less than the current (${existing.Capacity} bytes)`;
  const claims = claimsOf(view, existing);
  const excluded = claims.find((claim) => !hasCapability(updated, claim));
  if (excluded) yield `its new capabilities exclude allocation ${excluded.AllocID}, which uses it`;
  if (claims.length > 0 && !deepEqual(updated.MountOptions, existing.MountOptions))
    yield "mount options cannot be updated while the volume is in use";
}

const topologyRequestText = ({ RequestedTopologies: topologies }: CSIVolume): string =>
  JSON.stringify(
    [topologies?.Required, topologies?.Preferred].map((list) =>
      (list ?? []).map(({ Segments }) => JSON.stringify(Object.entries(Segments ?? {}).sort())).sort(),
    ),
  );

/** A volume as it is stored first: the fields that a client may set. */
export function newVolume(given: CSIVolume, timeNs: number): CSIVolume {
  const { Deleting: _, NodeExpansionPending: __, MountOptions, ...fields } = given;
  if (MountOptions?.MountFlags?.includes(CSI_REDACTED))
    throw csiErrors.invalid({ reason: `the mount flags are ${CSI_REDACTED}: write the real ones` });
  return {
    ...fields,
    Name: given.Name || given.ID,
    MountOptions: {
      FSType: MountOptions?.FSType ?? "",
      MountFlags: MountOptions?.MountFlags?.length ? MountOptions.MountFlags : null,
    },
    Parameters: given.Parameters ?? {},
    Context: given.Context ?? {},
    Topologies: given.Topologies?.length ? given.Topologies : (given.RequestedTopologies?.Required ?? []),
    CreateTime: timeNs,
    ModifyTime: timeNs,
  };
}
