export { restoreSnapshot, saveSnapshot } from "./requests.js";
export { freeDiskBytes } from "./disk-space.js";
export { heapBudgetBytes, stateLimitBytes } from "./heap-budget.js";
export { inspectArchive } from "./inspect.js";
export { isRestoring, restoreOpenArchive } from "./restore.js";
export { SnapshotSchedule } from "./schedule.js";
