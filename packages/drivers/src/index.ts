export {
  type ArchiveDownload,
  type Driver,
  type ExecProcess,
  type ExitResult,
  type HandleState,
  type ImageStore,
  isNoRoom,
  isRecoverable,
  type TaskConfig,
  type TaskDirectories,
  type TaskGpus,
  type TaskHandle,
  type TaskLocation,
  type TaskMount,
  type TaskNetwork,
  type TaskStorage,
  type TaskUsage,
} from "./contract/driver.js";
export type { ImageHistory, ImageSource, StartedTask, TaskNamespace, WantedImage } from "./contract/image-source.js";
export { nvidiaSettings } from "./config/nvidia-settings.js";
export { boundPaths } from "./container/container-mounts.js";
export { createDrivers } from "./create-drivers.js";
export { DRIVER_FIELDS } from "./driver-fields.js";
export { describeDrivers } from "./availability.js";
export { closeDescriptors } from "./process/launch.js";
export { sidecarCommand } from "./process/mesh-driver.js";
export { killOrphans } from "./process/orphans.js";
export { unreadDriverSettings } from "./unread-settings.js";
export { LogTimes, readTimeMarks } from "./contract/log-times.js";
export type { LogRotation } from "./contract/task-logs.js";
export { editClusterNames, hostsFile } from "./contract/hosts-file.js";
