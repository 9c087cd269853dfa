export type {
  AgentOperations,
  ClusterOperations,
  IntroductionSettings,
  LogExportOptions,
  LogStreamOptions,
  NodeAgents,
  ServerConfig,
  ServerContext,
} from "./server-context.js";
export type { HandlersOf } from "./server-handlers.js";
export type { SideApiOptions } from "./side-api.js";
export { SERVER_SETTINGS } from "./server-settings.js";
