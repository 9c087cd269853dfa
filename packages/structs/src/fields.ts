// Describes how users write and see the fields of stored objects. Files, flags, lists, forms and limits are all derived
// from these tables. The command line and the web interface load this file, so it imports only types.
import type { Namespace } from "./objects/namespaces/namespace.js";
import type { QuotaSpec } from "./objects/namespaces/quota.js";
import type { NodePool } from "./objects/nodes/pool.js";
import type { DynamicHostVolume } from "./objects/volumes.js";

export interface Field {
  /** The key in an HCL file. Files may also use the API's name. */
  readonly key: string;
  /** The heading of its column in lists. Without one, only `status` shows the field. */
  readonly heading?: string;
  /** The help text of its flag. A string field with one is editable in forms, and by the flags of `apply`. */
  readonly help?: string;
  /** Servers reject a longer string. */
  readonly charactersMax?: number;
  /** Lists shorten it, as they do all UUIDs. */
  readonly isId?: true;
  /** The API's unit of a size. Files may write a size with any unit. */
  readonly unit?: "bytes" | "megabytes";
  /** The fields of a block. */
  readonly block?: Fields;
  /** The block can be repeated, so the API has a list. */
  readonly many?: true;
  /** The block has a label, which is the value of this key. */
  readonly label?: string;
}

/** Fields by their names in the API. */
export type Fields = Readonly<Record<string, Field>>;

/** The fields that servers set. A file that was saved from a response contains them. */
export const SERVER_FIELDS = [
  "Hash",
  "CreateIndex",
  "ModifyIndex",
  "CreateTime",
  "ModifyTime",
  "State",
  "Lock",
  "BackupMethod",
  "BackupMaxPauseMs",
  "FormerIDs",
  "FormerNodeIDs",
] as const;

/** A field of the schema without a row here does not compile. */
type RowForEachField<Row> = Readonly<Record<Exclude<keyof Row, (typeof SERVER_FIELDS)[number]>, Field>>;

/** Builds fields that have only a key, from `{ key: name }`. */
export const nameFields = (names: Readonly<Record<string, string>>): Fields =>
  Object.fromEntries(Object.entries(names).map(([key, name]) => [name, { key }]));

/** The length limit for the descriptions of policies, namespaces and similar objects. */
export const DESCRIPTION_CHARACTERS_MAX = 256;

const Name = { key: "name", heading: "Name" };
const Description = {
  key: "description",
  heading: "Description",
  help: "description",
  charactersMax: DESCRIPTION_CHARACTERS_MAX,
};
const ALLOWANCES = nameFields({ default: "Default", allowed: "Allowed", denied: "Denied" });

export const NAMESPACE_FIELDS: RowForEachField<Namespace> = {
  Name,
  Description,
  Quota: { key: "quota", help: "its quota" },
  Meta: { key: "meta" },
  Capabilities: {
    key: "capabilities",
    block: nameFields({
      enabled_task_drivers: "EnabledTaskDrivers",
      disabled_task_drivers: "DisabledTaskDrivers",
      enabled_network_modes: "EnabledNetworkModes",
      disabled_network_modes: "DisabledNetworkModes",
      service_names: "ServiceNames",
      allow_network_from: "AllowNetworkFrom",
    }),
  },
  NodePoolConfiguration: { key: "node_pool_config", block: ALLOWANCES },
  VaultConfiguration: { key: "vault", block: ALLOWANCES },
  ConsulConfiguration: { key: "consul", block: ALLOWANCES },
  RequiredExtraClaims: { key: "required_extra_claims" },
  OptionalExtraClaims: { key: "optional_extra_claims" },
};

export const NODE_POOL_FIELDS: RowForEachField<NodePool> = {
  Name,
  Description,
  Meta: { key: "meta" },
  NodeIdentityTTL: { key: "node_identity_ttl" },
  Namespaces: { key: "namespaces" },
  SchedulerConfiguration: {
    key: "scheduler_config",
    block: nameFields({
      scheduler_algorithm: "SchedulerAlgorithm",
      memory_oversubscription_enabled: "MemoryOversubscriptionEnabled",
    }),
  },
};

const REGION_LIMIT: Fields = {
  ...nameFields({ cpu: "CPU", cores: "Cores", memory: "MemoryMB", memory_max: "MemoryMaxMB", ports: "Ports" }),
  Devices: { key: "device", many: true, label: "name", block: nameFields({ name: "Name", count: "Count" }) },
  Storage: {
    key: "storage",
    block: {
      VariablesMB: { key: "variables", unit: "megabytes" },
      HostVolumesMB: { key: "host_volumes", unit: "megabytes" },
    },
  },
};

export const QUOTA_FIELDS: RowForEachField<QuotaSpec> = {
  Name,
  Description,
  Limits: {
    key: "limit",
    many: true,
    block: {
      ...nameFields({ region: "Region", variables_limit: "VariablesLimit" }),
      RegionLimit: { key: "region_limit", block: REGION_LIMIT },
    },
  },
};

const RequestedCapabilities: Field = {
  key: "capability",
  many: true,
  block: nameFields({ access_mode: "AccessMode", attachment_mode: "AttachmentMode" }),
};

/** `Type` exists only in files, where it distinguishes host volumes from CSI volumes. */
export const HOST_VOLUME_FIELDS: RowForEachField<DynamicHostVolume & { Type: string }> = {
  ID: { key: "id", heading: "ID", isId: true },
  Name,
  Type: { key: "type" },
  Namespace: { key: "namespace", heading: "Namespace" },
  PluginID: { key: "plugin_id", heading: "Plugin ID" },
  NodeID: { key: "node_id", heading: "Node ID", isId: true },
  NodePool: { key: "node_pool", heading: "Node Pool" },
  HostPath: { key: "host_path" },
  Parameters: { key: "parameters" },
  CapacityBytes: { key: "capacity", unit: "bytes" },
  RequestedCapacityMinBytes: { key: "capacity_min", unit: "bytes" },
  RequestedCapacityMaxBytes: { key: "capacity_max", unit: "bytes" },
  RequestedCapabilities,
  Constraints: {
    key: "constraint",
    many: true,
    block: nameFields({ attribute: "LTarget", operator: "Operand", value: "RTarget" }),
  },
};

const SEGMENTS = nameFields({ segments: "Segments" });
const TOPOLOGIES: Fields = { ...SEGMENTS, Topologies: { key: "topology", many: true, block: SEGMENTS } };

/** The fields of a CSI volume that its file can set. The plugin and the claims determine the others. */
export const CSI_VOLUME_FIELDS: Fields = {
  ...nameFields({ id: "ID", name: "Name", type: "Type", namespace: "Namespace", plugin_id: "PluginID" }),
  ...nameFields({ external_id: "ExternalID", snapshot_id: "SnapshotID", clone_id: "CloneID" }),
  ...nameFields({ secrets: "Secrets", parameters: "Parameters", context: "Context" }),
  RequestedCapacityMin: { key: "capacity_min", unit: "bytes" },
  RequestedCapacityMax: { key: "capacity_max", unit: "bytes" },
  RequestedCapabilities,
  MountOptions: { key: "mount_options", block: nameFields({ fs_type: "FSType", mount_flags: "MountFlags" }) },
  RequestedTopologies: {
    key: "topology_request",
    block: {
      Required: { key: "required", many: true, block: TOPOLOGIES },
      Preferred: { key: "preferred", many: true, block: TOPOLOGIES },
    },
  },
};

/** Lists the fields that have a property, each with its name in the API. */
export function selectFields<Property extends keyof Field>(fields: Fields, property: Property) {
  type Selected = Field & Required<Pick<Field, Property>> & { readonly name: string };
  return Object.entries(fields)
    .filter(([, field]) => field[property] !== undefined)
    .map(([name, field]) => ({ ...field, name }) as Selected);
}

/** Reads a string field. Returns "" for a row that was stored before the field existed. */
export const readText = (row: object, name: string): string => (row as Record<string, string | undefined>)[name] ?? "";

/** @throws the error that `refuse` builds, for the first string that is too long */
export function checkLengths(fields: Fields, row: object, refuse: (reason: string) => Error): void {
  for (const { name, key, charactersMax } of selectFields(fields, "charactersMax"))
    if (readText(row, name).length > charactersMax) throw refuse(`${key} longer than ${charactersMax}`);
}
