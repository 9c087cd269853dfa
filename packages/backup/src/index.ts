export { restoreSnapshot, saveSnapshot } from "./requests.js";
export { freeDiskBytes } from "./disk-space.js";
export { estimateStateBytes, heapBudgetBytes, stateLimitBytes } from "./heap-budget.js";
export { inspectArchive } from "./inspect.js";
export { verifyArchive } from "./open-archive.js";
export { isRestoring, restoreOpenArchive } from "./restore.js";
export { SnapshotSchedule } from "./schedule.js";
export { expiredSnapshots } from "./expiry.js";
export {
  listSnapshots,
  OWN_TAG,
  probeRepository,
  repositoryOf,
  savedVolumesIn,
  saveManifest,
  STATE_FILE,
} from "./repositories.js";
export { withoutOperation } from "./restored-volumes.js";
export { saveState } from "./save.js";
export { ImageBackups } from "./images.js";
export { isDrillCopy } from "./drill.js";
export { repositoryForNode } from "./relay/grants.js";
export { serveRepository } from "./relay/node-requests.js";
