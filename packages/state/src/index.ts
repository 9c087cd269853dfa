export { decodeCommand, encodeCommand } from "./store/command-codec.js";
export type { ConsulAclTable } from "./commands/access/consul-acl.js";
export { COMMAND_IDS } from "./commands/ids.js";
export {
  type CommandName,
  commandReplacesState,
  commandVersion,
  payloadNeeds,
  LOG_VERSION,
  type PayloadOf,
  type ResultOf,
} from "./commands/index.js";
export { changeKey, type PreparedJob } from "./schema/multiregion-tables.js";
export { checkEnforceIndex, keepCounts } from "./commands/jobs/jobs.js";
export { COLLECTED_EVENTS_MAX, type RunOutputUpdate, type RunRecord } from "./commands/jobs/job-history.js";
export {
  childRunID,
  hasRunHistory,
  isUnrecorded,
  keptRuns,
  newestEvents,
  newestRunFirst,
  rememberedRuns,
  versionsOf,
} from "./rules/jobs/job-history.js";
export { hasTaggedVersion, jobFinished } from "./rules/retention.js";
export type { VariableResult } from "./commands/variables.js";
export type { PlanPayload } from "./commands/allocations/plans.js";
export { checkWorkIDs, queuesOf, waitsForResult, type WorkSettlement } from "./commands/controller/work-items.js";
export { namespaceOfEngine, namespaceOfInstance, queueState } from "./rules/controller/engines.js";
export { errors as stateErrors } from "./errors.js";
export { SUMMARY_BATCHES_LOG_VERSION } from "./commands/cluster.js";
export { packAllocations, PACKED_ALLOCATIONS_LOG_VERSION } from "./schema/packed-allocations.js";
export { mayHaveTaskField } from "./schema/compact-allocation.js";
export type { RangeOptions, ReadView } from "./schema/read-view.js";
export type { RowWrite } from "./persistence/row-store.js";
export {
  assignmentKey,
  caselessName,
  configEntryKey,
  catalogServiceKey,
  checkKey,
  createKey,
  csiClaimKey,
  csiVolumeKey,
  importKey,
  jobKey,
  jobKeyOf,
  type MetaRow,
  modifyKey,
  nodeSubject,
  PRIORITY_MAX,
  queuePrefix,
  runKey,
  SCHEDULER_CONFIG_KEY,
  serviceKey,
  serviceSubject,
  statusPrefix,
  NO_ROOT_KEY,
  storageKey,
  storageNameKey,
  versionKey,
  variableKey,
} from "./schema/rows.js";
export type { CatalogDeregistration, CatalogRegistration } from "./commands/services/catalog.js";
export {
  onlyReads,
  type Operation,
  type OperationError,
  type OperationResult,
  readOperations,
} from "./commands/consul-transaction.js";
export { SNAPSHOT_CHUNK_BYTES } from "./persistence/snapshot.js";
export { type AppliedEntry, StateStore } from "./store/state-store.js";
export { type IndexOf, type RowOf, type TableName, tableNames, tables } from "./schema/tables.js";
export {
  checkRows,
  checkSnapshotIsWhole,
  type SnapshotIndexes,
  type SnapshotRow,
  snapshotRows,
} from "./persistence/replacement.js";
export { formatTimestamp } from "./timestamp.js";
export { tracked } from "./store/tracked-view.js";
export type { Change } from "./transaction.js";
export { indexWatch, rowWatch, tableWatch } from "./store/watchers.js";
export { blockingClaim, describeHolder, isActiveClaim, newCSIClaim } from "./rules/csi/claims.js";
export {
  csiPlugins,
  csiPluginsIndex,
  healthyControllers,
  controllersFor,
  type CSIPlace,
  needsAttachment,
  needsController,
  pluginIDsOf,
  pluginIDsOfJob,
  pluginOwners,
  pluginStateOn,
} from "./rules/csi/plugins.js";
export type { BackupUpdate } from "./commands/backup-sets.js";
export { claimOnSuccessor, claimSlot, successorOf, volumeClaimsOf } from "./rules/volumes/volume-claims.js";
export { defaultPool, governanceErrors, unlimitedMemoryErrors } from "./rules/namespaces/governance.js";
export { SEED_INDEX } from "./rules/seed.js";
export type { TableChecksums } from "./persistence/content-hash.js";
export { isUnusedCatalogIndex } from "./commands/services/catalog.js";
export { rowHeapBytes, stateHeapBytes } from "./store/heap-size.js";
export {
  decideImport,
  type ImportedObject,
  importedRowKey,
  type ImportKind,
  type ImportValue,
  isUnchangedCopy,
  BUILT_IN_KEY,
  restoredBuiltIns,
  restoredImport,
} from "./commands/migration.js";
export {
  admitsNamespace,
  findReopenedName,
  isListedService,
  type ServiceOwners,
  serviceOwners,
} from "./rules/services/service-owners.js";
export type { JobWriteResult } from "./commands/jobs/jobs.js";
export { certifiedMachine, MACHINE_DOMAIN, usableJoinToken } from "./rules/machines.js";
export * from "./rules/regions.js";
export { ACL_BOOTSTRAP_KEY, copiedBootstrapIndex } from "./commands/access/acl.js";
export { httpsRowKey, type HttpsWrite } from "./commands/https.js";
export { domainConflict, HTTPS_TABLES, jobsWithDomain } from "./rules/https.js";
export { encryptsSecretRows, SECRET_TABLES } from "./rules/keyring.js";
export { storedForm } from "./persistence/row-codec.js";
export { canFailAfterSuccess } from "./rules/deployments/late-failure.js";
export { isMadeByScaling } from "./rules/deployments/untried-groups.js";
export { initialSummary } from "./rules/jobs/job-summary.js";
export { orderKey } from "./schema/rows.js";
export {
  approvedCount,
  approvedVersion,
  countBehindCanaries,
  deploymentOf,
  lacksPromotion,
} from "./rules/jobs/approved-versions.js";
export type { UnreleasedGroups } from "./rules/jobs/rejected-versions.js";
export { retriedCopies } from "./rules/jobs/retried-copies.js";
export {
  absorbs,
  byNewName,
  earlierGroup,
  movedTasks,
  presentNamesIn,
  renamedGroups,
  stickySources,
} from "./rules/jobs/renamed-groups.js";
export { claimConflict } from "./rules/volumes/claim-succession.js";
export { findImage, isImageNeeded, isImageUsed } from "./rules/images.js";
export { imageKey, imageKeysOf } from "./schema/image-tables.js";
