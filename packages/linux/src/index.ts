export { GO_ARCHITECTURE } from "./architecture.js";
export { findGroupTree, type GroupTree, type TaskGroup, type TaskLimits } from "./cgroups.js";
export { errors as linuxErrors } from "./errors.js";
export { giveTo, type TaskOwner } from "./ownership.js";
export { bootId, isAlive, parseProcessStat, type ProcessIdentity, readProcessStat } from "./process-stat.js";
export { processNumbers, ProcessTable, type ProcessUsage } from "./process-table.js";
export { findPrograms, findReduced, findSetsid, isExecutable } from "./programs.js";
export { quoted } from "./shell-words.js";
export {
  assertLeadsInside,
  assertReallyInside,
  insideOf,
  isWithin,
  leadingInside,
  openDirectory,
  openLog,
  openPlainFile,
  openRegularFile,
  pathOf,
  readRegularFile,
  readRegularFileSync,
  writeTaskFile,
} from "./untrusted-files.js";
export { findUser, localUserIds, type TaskUser } from "./users.js";
