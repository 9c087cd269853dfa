export { GO_ARCHITECTURE } from "./architecture.js";
export {
  cgroupName,
  unhashedCgroupName,
  findCgroupTree,
  findTrackingCgroup,
  leaveService,
  supervisorJoinFiles,
  type CgroupTree,
  type Cgroup,
  type TaskLimits,
  type TrackingCgroup,
} from "./cgroups.js";
export { ContainerCgroups } from "./container-cgroups.js";
export type { CgroupUsage } from "./cgroup-usage.js";
export { type Compression, compressionOf, DECOMPRESSORS, MAGIC_BYTES_MAX } from "./decompression.js";
export {
  paddedTarBytes,
  parsePaxRecords,
  type PaxRecords,
  TAR_BLOCK_BYTES,
  TAR_FIELDS,
  tarNumberIn,
} from "./tar-fields.js";
export {
  type DiskSpace,
  diskSpace,
  instantDiskSpace,
  type DiskUnit,
  locateFile,
  machineWrittenBytes,
  measureDirectories,
  writtenBytes,
} from "./disk-usage.js";
export { errors as linuxErrors } from "./errors.js";
export { type Listener, readListeners } from "./listeners.js";
export { MemoryDirectories } from "./memory-directories.js";
export {
  findMount,
  mountAt,
  type MountEntry,
  mountNamespaceOf,
  readMountTable,
  sharesMountNamespaceWith,
} from "./mount-table.js";
export { defaultRouteInterface, engineSubnets, isContainerBridge, routedVeths } from "./network-interfaces.js";
export { measureOpenFiles, type WrittenFile } from "./open-files.js";
export { chownTree, joinBytes, type TaskOwner } from "./ownership.js";
export { containerParent, containerProcessLimit, ContainerProcessLimits } from "./process-limits.js";
export {
  bootId,
  isAlive,
  isAliveSync,
  mayLeadSession,
  parseProcessStat,
  type ProcessIdentity,
  type ProcessStat,
  readProcessStat,
} from "./process-stat.js";
export { childrenOf, listPids, ProcessTable, type ProcessUsage } from "./process-table.js";
export { findPrograms, findLimitedProgram, findSetsid, isExecutable } from "./programs.js";
export { quoted } from "./shell-words.js";
export { trySignal } from "./signals.js";
export { syncTree } from "./sync-tree.js";
export {
  assertResolvesInside,
  assertRealPathInside,
  emptyDirectory,
  joinInside,
  makeDirectoryInside,
  makeLinkInside,
  isWithin,
  resolveInside,
  openDirectory,
  openDirectoryInside,
  openLog,
  openFileNoFollow,
  openRegularFile,
  descriptorPath,
  readRegularFile,
  readRegularFileSync,
  writeTaskFile,
} from "./untrusted-files.js";
export { findUser, localUserIds, type TaskUser } from "./users.js";
export { runChild } from "./backup/child-program.js";
export { confined } from "./backup/confinement.js";
export { findFreezer, thaw, whileFrozen } from "./backup/freezer.js";
export { copyAtOneInstant } from "./backup/instant-copy.js";
export { Restic, type ResticOptions } from "./backup/restic.js";
export { type Survey, surveyDirectory, type Tree } from "./backup/survey.js";
