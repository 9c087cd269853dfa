import {
  type AclPolicy,
  type AclRole,
  type AclToken,
  type Alerts,
  ALERTS_KEY,
  type ApprovedVersions,
  type AuthMethod,
  BACKUP_SETTINGS_KEY,
  type BackupSet,
  type BackupSettings,
  type BindingRule,
  type CertificateOrder,
  type CollectedEvents,
  type ConsulBindingRule,
  type ConsulPolicy,
  type ConsulRole,
  type ConsulTokenGrants,
  type CSIClaim,
  type CSISnapshotRecord,
  type CSIVolume,
  type DomainCertificate,
  domainsOf,
  domainsOfRoutes,
  type DynamicHostVolume,
  type EncryptedVariable,
  hasVolumeSecrets,
  heldServiceNames,
  type ImportRecord,
  type Ingress,
  INGRESS_KEY,
  type JoinToken,
  type Machine,
  MACHINE_AUTHORITY_KEY,
  type MachineAuthority,
  MESH_AUTHORITY_KEY,
  type MeshAuthority,
  meshDestinationOf,
  MIRROR_NODE_ID,
  networkKey,
  type NetworkRow,
  type NetworkScope,
  type OneTimeToken,
  ownedName,
  type ProblemRecord,
  type QuotaSpec,
  type QuotaUsage,
  type RememberedRun,
  type RootKey,
  type RunMark,
  type ServiceRegistration,
  type VersionSubmitter,
  type VirtualAddress,
  type VolumeClaim,
  type Region,
} from "@steppe/structs";
import { allocationText, compactAllocation } from "./compact-allocation.js";
import { controllerTables } from "./controller-tables.js";
import { byImage, imageTables } from "./image-tables.js";
import { multiregionTables } from "./multiregion-tables.js";
import { compactRestorePart, restorePartText } from "./packed-allocations.js";
import {
  type Allocation,
  allocJobKey,
  assignmentKey,
  caselessName,
  type CatalogCheck,
  type CatalogIndex,
  type CatalogNode,
  type CatalogService,
  catalogServiceKey,
  checkKey,
  type ConfigEntry,
  configEntryKey,
  createKey,
  CSI_INDEX_VALUE,
  csiClaimKey,
  type Deployment,
  type Evaluation,
  evictionKey,
  hasSameGroups,
  importKey,
  type Job,
  jobKey,
  jobKeyOf,
  modifyKey,
  type JobScalingEvents,
  type JobSubmission,
  type JobSummary,
  type KeyLockDelay,
  type KeyTombstone,
  type KeyValue,
  type MetaRow,
  type Namespace,
  NO_ROOT_KEY,
  type Node,
  type NodeCoordinate,
  type NodePool,
  type PreparedQuery,
  type PeriodicLaunch,
  orderKey,
  type RestorePart,
  restorePartKey,
  runKey,
  type ScalingPolicy,
  SCHEDULER_CONFIG_KEY,
  serviceKey,
  type SchedulerConfig,
  type Session,
  storageKey,
  storageNameKey,
  type UserEvent,
  userEventKey,
  variableKey,
  versionKey,
} from "./rows.js";
import { table, type TableSpec } from "./table-spec.js";

/** For tables that the UI shows as live lists. At forty changes a second this covers three minutes. */
const CHANGES_KEPT = 8192;
/** The same for tables whose rows can have many kilobytes. */
const LONG_CHANGES_KEPT = 512;

const byJob = { value: (row: { Namespace: string; JobID: string }) => jobKeyOf(row), fixed: true };
const byCreate = { value: createKey, unique: true, fixed: true };

/**
 * In memory, an allocation's `Job` references the row of that job version. On disk it is replaced by the two numbers
 * that identify the row. They keep the field's position, so that key order is the same after a restart.
 */
const jobReference = ({ Job: { CreateIndex, Version } }: Allocation): unknown => ({ CreateIndex, Version });

const runsCSIPlugin = ({ TaskGroups }: Job): boolean =>
  TaskGroups?.some(({ Tasks }) => Tasks?.some(({ CSIPluginConfig }) => CSIPluginConfig));

const ifAny = (plugins: object | null | undefined): string | undefined =>
  Object.keys(plugins ?? {}).length > 0 ? CSI_INDEX_VALUE : undefined;

function heldNameKeys(job: Job): string[] | undefined {
  const names = heldServiceNames(job);
  return names.length === 0 ? undefined : names.map((name) => `${name}\0${job.Namespace}`);
}

/** `jobKey(namespace, source)` for each volume of the job. Other data that outlasts its tasks has the source "". */
function storageKeys({ Namespace, ParentID, TaskGroups }: Job): string[] | undefined {
  const mayHaveData = ({ Volumes, EphemeralDisk, Tasks }: Job["TaskGroups"][number]): unknown =>
    Volumes || EphemeralDisk?.Sticky || Tasks?.some(({ Config }) => Config?.["volumes"] ?? Config?.["mount"]);
  if (ParentID || !TaskGroups?.some(mayHaveData)) return undefined;
  const sources = TaskGroups.flatMap(({ Volumes }) => Object.values(Volumes ?? {}).map(({ Source }) => Source));
  return [...new Set(["", ...sources])].map((source) => jobKey(Namespace, source));
}

/** Mirrored services are not in Consul's catalog. */
const listedNameKey = ({ Unlisted, NodeID, ServiceName, Namespace }: ServiceRegistration): string | undefined =>
  Unlisted || NodeID === MIRROR_NODE_ID ? undefined : `${ownedName(ServiceName)}\0${Namespace}`;

const ifListed = (values: readonly string[] | null | undefined) => (values?.length ? values : undefined);

const byRootKey = { value: ({ KeyID }: { KeyID: string }) => KeyID || undefined };

const JOB_HISTORY = { setsRowIndexes: false, addedLater: true } as const;

const byStorage = { value: storageKey, fixed: true };

export const tables = {
  jobs: table(
    "jobs",
    (row: Job) => jobKey(row.Namespace, row.ID),
    {
      byParent: { value: (row: Job) => (row.ParentID ? jobKey(row.Namespace, row.ParentID) : undefined) },
      /** The unfinished children of each parent: those that run first, and then in the order of creation. */
      byQueue: {
        value: (row: Job) =>
          row.ParentID && row.Status !== "dead"
            ? `${jobKey(row.Namespace, row.ParentID)}\0${row.Status === "running" ? 0 : 1}${createKey(row)}`
            : undefined,
      },
      byModify: { value: modifyKey, unique: true },
      /** System and sysbatch jobs by type. */
      onEveryNode: { value: ({ Type }: Job) => (Type === "system" || Type === "sysbatch" ? Type : undefined) },
      withCSIPlugin: { value: (row: Job) => (!row.Stop && runsCSIPlugin(row) ? CSI_INDEX_VALUE : undefined) },
      byOwnedName: { value: heldNameKeys, addedLater: true },
      byDomain: { value: (row: Job) => ifListed(domainsOf(row)), isUnchanged: hasSameGroups, addedLater: true },
      byStorage: { value: storageKeys, isUnchanged: hasSameGroups, addedLater: true },
      byImage,
      multiregion: { value: (row: Job) => (row.Multiregion && !row.ParentID ? row.ID : undefined), addedLater: true },
    },
    { changesKept: CHANGES_KEPT },
  ),
  /** Superseded versions; the current one lives in `jobs`. */
  jobVersions: table(
    "jobVersions",
    (row: Job) => versionKey(row.Namespace, row.ID, row.Version),
    {
      byOwnedName: { value: (row: Job) => (row.Stable ? heldNameKeys(row) : undefined), addedLater: true },
      byDomain: { value: (row: Job) => (row.Stable ? ifListed(domainsOf(row)) : undefined), addedLater: true },
      byImage,
    },
    { setsRowIndexes: false },
  ),
  jobSummaries: table("jobSummaries", (row: JobSummary) => jobKeyOf(row), {}, { changesKept: CHANGES_KEPT }),
  jobSubmissions: table(
    "jobSubmissions",
    (row: JobSubmission) => versionKey(row.Namespace, row.JobID, row.Version),
    {},
    { setsRowIndexes: false },
  ),
  /** Versions that were deleted from `jobs` and `jobVersions` while allocations still refer to them. */
  allocJobs: table("allocJobs", (row: Job) => allocJobKey(row), { byImage }, { setsRowIndexes: false }),
  nodes: table(
    "nodes",
    (row: Node) => row.ID,
    {
      byPool: { value: (row: Node) => row.NodePool },
      withCSIController: { value: (row: Node) => ifAny(row.CSIControllerPlugins) },
      withCSINodePlugin: { value: (row: Node) => ifAny(row.CSINodePlugins) },
    },
    { changesKept: CHANGES_KEPT },
  ),
  allocations: table(
    "allocations",
    (row: Allocation) => row.ID,
    {
      byJob: { ...byJob, grouped: true },
      /** Every placement on a node, and every query of its agent, reads all of the node's allocations. */
      byNode: { value: (row: Allocation) => row.NodeID, fixed: true, grouped: true, holdsRows: true },
      byEval: { value: (row: Allocation) => row.EvalID, grouped: true },
      byDeployment: { value: (row: Allocation) => row.DeploymentID || undefined, grouped: true },
      byCreate,
    },
    {
      persisted: {
        value: (row) => ({ ...row, Job: jobReference(row) }),
        text: (row) => allocationText(row, jobReference(row)),
      },
      compact: compactAllocation,
      changesKept: CHANGES_KEPT,
    },
  ),
  evaluations: table("evaluations", (row: Evaluation) => row.ID, { byJob, byCreate }, { changesKept: CHANGES_KEPT }),
  deployments: table("deployments", (row: Deployment) => row.ID, { byJob, byCreate }, { changesKept: CHANGES_KEPT }),
  namespaces: table("namespaces", (row: Namespace) => row.Name, {
    withServiceNames: {
      value: (row: Namespace) => (row.Capabilities?.ServiceNames?.length ? row.Name : undefined),
      addedLater: true,
    },
  }),
  quotas: table("quotas", (row: QuotaSpec) => row.Name, {}),
  /** The usage of each quota, updated in the same transaction as the rows that consume it. */
  quotaUsages: table("quotaUsages", (row: QuotaUsage) => row.Name, {}),
  nodePools: table("nodePools", (row: NodePool) => row.Name, {}, { changesKept: CHANGES_KEPT }),
  schedulerConfig: table("schedulerConfig", (_: SchedulerConfig) => SCHEDULER_CONFIG_KEY, {}),
  keyValues: table("keyValues", (row: KeyValue) => row.Key, {
    bySession: { value: (row: KeyValue) => row.Session || undefined },
  }),
  keyTombstones: table("keyTombstones", (row: KeyTombstone) => row.Key, {}),
  keyLockDelays: table("keyLockDelays", (row: KeyLockDelay) => row.Key, {}),
  sessions: table("sessions", (row: Session) => row.ID, { byNode: { value: (row: Session) => row.Node, fixed: true } }),
  catalogNodes: table("catalogNodes", (row: CatalogNode) => row.Node, {
    byName: { value: (row: CatalogNode) => caselessName(row.Node), fixed: true },
  }),
  catalogServices: table("catalogServices", (row: CatalogService) => catalogServiceKey(row.Node, row.ServiceID), {
    byNode: { value: (row: CatalogService) => row.Node, fixed: true },
    byName: { value: (row: CatalogService) => caselessName(row.ServiceName) },
    byDestination: { value: (row: CatalogService) => caselessName(meshDestinationOf(row) ?? "") || undefined },
  }),
  catalogChecks: table("catalogChecks", (row: CatalogCheck) => checkKey(row.Node, row.CheckID), {
    byNode: { value: (row: CatalogCheck) => row.Node, fixed: true },
    byService: { value: (row: CatalogCheck) => caselessName(row.ServiceName) || undefined },
    byStatus: { value: (row: CatalogCheck) => row.Status },
  }),
  catalogIndexes: table("catalogIndexes", (row: CatalogIndex) => row.Subject, {}),
  preparedQueries: table("preparedQueries", (row: PreparedQuery) => row.ID, {
    byName: { value: (row: PreparedQuery) => caselessName(row.Name) || undefined },
    bySession: { value: (row: PreparedQuery) => row.Session || undefined },
  }),
  configEntries: table("configEntries", (row: ConfigEntry) => configEntryKey(row.Kind, row.Name), {}),
  meshAuthority: table("meshAuthority", (_: MeshAuthority) => MESH_AUTHORITY_KEY, {}, { addedLater: true }),
  machines: table("machines", (row: Machine) => row.ID, {}, { addedLater: true }),
  joinTokens: table("joinTokens", (row: JoinToken) => row.ID, {}, { addedLater: true }),
  regions: table("regions", (row: Region) => row.Name, {}, { addedLater: true }),
  machineAuthority: table("machineAuthority", (_: MachineAuthority) => MACHINE_AUTHORITY_KEY, {}, { addedLater: true }),
  virtualAddresses: table("virtualAddresses", (row: VirtualAddress) => row.Service, {}, { addedLater: true }),
  clusterNetwork: table(
    "clusterNetwork",
    (row: NetworkRow) => networkKey(row),
    { byAssigned: { value: assignmentKey, countedBy: (row: NetworkRow) => row.Kind, unique: true } },
    { changesKept: CHANGES_KEPT, addedLater: true },
  ),
  clusterNetworkScopes: table("clusterNetworkScopes", (row: NetworkScope) => row.Namespace, {}, { addedLater: true }),
  userEvents: table("userEvents", (row: UserEvent) => userEventKey(row), {}),
  nodeCoordinates: table("nodeCoordinates", (row: NodeCoordinate) => row.Node, {}),
  periodicLaunches: table("periodicLaunches", (row: PeriodicLaunch) => jobKey(row.Namespace, row.ID), {}),
  scalingEvents: table("scalingEvents", (row: JobScalingEvents) => jobKeyOf(row), {}),
  /** The scaling blocks of all jobs' groups, by their IDs; written with the jobs. */
  scalingPolicies: table("scalingPolicies", (row: ScalingPolicy) => row.ID, {}, { setsRowIndexes: false }),
  /** Finished runs. They outlive their jobs. */
  jobRuns: table(
    "jobRuns",
    (row: RememberedRun) => runKey(row),
    {
      byEviction: { value: evictionKey, unique: true },
      byKey: { value: (row: RememberedRun) => row.Output?.KeyID },
      byOutputStatus: {
        value: ({ OutputStatus }: RememberedRun) => (OutputStatus === "pending" ? OutputStatus : undefined),
      },
    },
    JOB_HISTORY,
  ),
  /** These four are deleted with their job or version. */
  runMarks: table("runMarks", (row: RunMark) => jobKeyOf(row), {}, JOB_HISTORY),
  approvedVersions: table("approvedVersions", (row: ApprovedVersions) => jobKeyOf(row), {}, JOB_HISTORY),
  collectedEvents: table("collectedEvents", (row: CollectedEvents) => jobKeyOf(row), {}, JOB_HISTORY),
  versionSubmitters: table(
    "versionSubmitters",
    (row: VersionSubmitter) => versionKey(row.Namespace, row.JobID, row.Version),
    {},
    JOB_HISTORY,
  ),
  aclTokens: table(
    "aclTokens",
    (row: AclToken) => row.AccessorID,
    {
      bySecret: { value: (row: AclToken) => row.SecretID, unique: true },
      byCreate: {
        value: (row: AclToken) => createKey({ CreateIndex: row.CreateIndex, ID: row.AccessorID }),
        unique: true,
        fixed: true,
      },
    },
    { changesKept: CHANGES_KEPT },
  ),
  aclPolicies: table("aclPolicies", (row: AclPolicy) => row.Name, {
    byJob: { value: (row: AclPolicy) => (row.JobACL ? jobKeyOf(row.JobACL) : undefined) },
  }),
  aclRoles: table("aclRoles", (row: AclRole) => row.ID, {
    byName: { value: (row: AclRole) => row.Name, unique: true },
  }),
  authMethods: table("authMethods", (row: AuthMethod) => row.Name, {}),
  bindingRules: table("bindingRules", (row: BindingRule) => row.ID, {
    byMethod: { value: (row: BindingRule) => row.AuthMethod },
  }),
  /** Dynamic host volumes, created or registered through the API. */
  hostVolumes: table(
    "hostVolumes",
    (row: DynamicHostVolume) => row.ID,
    {
      byNode: { value: (row: DynamicHostVolume) => row.NodeID, fixed: true },
      byFormer: { value: (row: DynamicHostVolume) => ifListed(row.FormerIDs), addedLater: true },
    },
    { changesKept: CHANGES_KEPT },
  ),
  volumeClaims: table(
    "volumeClaims",
    (row: VolumeClaim) => row.ID,
    { byJob, byNode: { value: (row: VolumeClaim) => row.NodeID } },
    { changesKept: CHANGES_KEPT, addedLater: true },
  ),
  csiVolumes: table(
    "csiVolumes",
    (row: CSIVolume) => jobKey(row.Namespace, row.ID),
    {
      byStorage,
      byName: { value: storageNameKey, addedLater: true },
      byKey: {
        value: (row: CSIVolume) => row.Encrypted?.KeyID ?? (hasVolumeSecrets(row) ? NO_ROOT_KEY : undefined),
        addedLater: true,
      },
    },
    { changesKept: LONG_CHANGES_KEPT, addedLater: true },
  ),
  csiClaims: table(
    "csiClaims",
    (row: CSIClaim) => csiClaimKey(row),
    { byStorage, byNode: { value: (row: CSIClaim) => row.NodeID, fixed: true } },
    { addedLater: true },
  ),
  csiSnapshots: table(
    "csiSnapshots",
    (row: CSISnapshotRecord) => storageKey(row),
    {},
    { setsRowIndexes: false, addedLater: true },
  ),
  consulPolicies: table("consulPolicies", (row: ConsulPolicy) => row.ID, {
    byName: { value: (row: ConsulPolicy) => row.Name, unique: true },
  }),
  consulRoles: table("consulRoles", (row: ConsulRole) => row.ID, {
    byName: { value: (row: ConsulRole) => row.Name, unique: true },
  }),
  /** The Consul permissions of tokens; deleted together with the token. */
  consulTokenGrants: table("consulTokenGrants", (row: ConsulTokenGrants) => row.AccessorID, {
    byMethod: { value: (row: ConsulTokenGrants) => row.AuthMethod, fixed: true },
  }),
  consulBindingRules: table("consulBindingRules", (row: ConsulBindingRule) => row.ID, {
    byMethod: { value: (row: ConsulBindingRule) => row.AuthMethod },
  }),
  /** Keyed by the accessor of the underlying token, which has at most one. */
  oneTimeTokens: table("oneTimeTokens", (row: OneTimeToken) => row.AccessorID, {
    bySecret: { value: (row: OneTimeToken) => row.OneTimeSecretID, unique: true },
  }),
  rootKeys: table("rootKeys", (row: RootKey) => row.KeyID, {}),
  /** The commands set the indexes, because re-encryption must not count as a change. */
  variables: table(
    "variables",
    (row: EncryptedVariable) => variableKey(row.Namespace, row.Path),
    {
      byKey: { value: (row: EncryptedVariable) => row.KeyID },
      locked: {
        value: (row: EncryptedVariable) => (row.Lock ? jobKey(row.Namespace, row.Path) : undefined),
        unique: true,
      },
    },
    { setsRowIndexes: false, changesKept: LONG_CHANGES_KEPT },
  ),
  /** Instances of services, as node agents register them. */
  serviceRegistrations: table(
    "serviceRegistrations",
    (row: ServiceRegistration) => serviceKey(row),
    {
      byName: { value: (row: ServiceRegistration) => jobKey(row.Namespace, row.ServiceName), fixed: true },
      byJob: { value: (row: ServiceRegistration) => jobKeyOf(row) },
      byAlloc: { value: (row: ServiceRegistration) => row.AllocID },
      byNode: { value: (row: ServiceRegistration) => row.NodeID },
      byOwnedName: { value: listedNameKey, addedLater: true },
      byDomain: { value: (row: ServiceRegistration) => ifListed(domainsOfRoutes(row.HTTPS ?? [])), addedLater: true },
    },
    { changesKept: CHANGES_KEPT },
  ),
  ingress: table("ingress", (_: Ingress) => INGRESS_KEY, { byKey: byRootKey }, { addedLater: true }),
  certificates: table(
    "certificates",
    (row: DomainCertificate) => row.Domain,
    { byKey: byRootKey },
    { addedLater: true },
  ),
  certificateOrders: table(
    "certificateOrders",
    (row: CertificateOrder) => orderKey(row.Domain, row.Directory),
    { byKey: byRootKey },
    { addedLater: true },
  ),
  alerts: table("alerts", (_: Alerts) => ALERTS_KEY, { byKey: byRootKey }, { addedLater: true }),
  backupSettings: table(
    "backupSettings",
    (_: BackupSettings) => BACKUP_SETTINGS_KEY,
    { byKey: byRootKey },
    { addedLater: true },
  ),
  backupSets: table("backupSets", (row: BackupSet) => jobKey(row.Namespace, row.Name), {}, { addedLater: true }),
  problems: table("problems", (row: ProblemRecord) => row.ID, {}, { addedLater: true }),
  ...controllerTables,
  ...multiregionTables,
  ...imageTables,
  /** The objects that `steppe migrate` has copied from another cluster. */
  imports: table("imports", (row: ImportRecord) => importKey(row.Kind, row.Key), {}, { addedLater: true }),
  /** Parts of a snapshot that is being restored; empty at other times. */
  restoreParts: table(
    "restoreParts",
    (row: RestorePart) => restorePartKey(row.RestoreID, row.Number),
    {},
    { setsRowIndexes: false, compact: compactRestorePart, persisted: { value: (row) => row, text: restorePartText } },
  ),
  meta: table("meta", (row: MetaRow) => row.Key, {}),
} as const;

export type TableName = keyof typeof tables;
export type RowOf<T extends TableName> = (typeof tables)[T] extends TableSpec<infer Row, never> ? Row : never;
export type IndexOf<T extends TableName> = Extract<keyof (typeof tables)[T]["indexes"], string>;

/** All tables in the order of their names' declaration: rows that others refer to come first. */
export const tableNames = Object.keys(tables) as readonly TableName[];
