export type {
  AgentOperations,
  ClusterOperations,
  IntroductionSettings,
  LogExportOptions,
  LogStreamOptions,
  NodeAgents,
  Problems,
  ServerConfig,
  ServerContext,
} from "./server-context.js";
export type { HandlersOf } from "./server-handlers.js";
export type { SideApiOptions } from "./side-api.js";
export { SERVER_SETTINGS } from "./server-settings.js";
export { readAutopilotConfiguration, readAutopilotHealth, setAutopilotConfiguration } from "./cluster/autopilot.js";
export {
  type CopyStatus,
  type ImageHolder,
  type ImageServer,
  ImageStore,
  type LackedImage,
} from "./images/image-store.js";
export { advancePush } from "./images/push.js";
export { requireOtherCopies } from "./images/server-removal.js";
export type { BackupStorage, Repository } from "./backup.js";
export { callNode, instanceAt, withClusterID } from "./cluster/node-calls.js";
export { serverStatistics } from "./cluster/statistics.js";
export {
  importErrors,
  type Importer,
  type Importers,
  importObjects,
  type ImportScope,
  isOwnObject,
  requireAuthoritative,
} from "./migration/imports.js";
export { memberName, removePeer, transferLeadership } from "./cluster/peers.js";
export { registryLoginOf } from "./registry-logins.js";
export { limitEnvQuoting, quotesEnvValues, startEnvQuoting } from "./cluster/env-quoting.js";
