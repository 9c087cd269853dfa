export { type AgentOptions, type RunningAgent, startAgent } from "./agent.js";
export {
  type Configuration,
  type ConfigurationFile,
  configurationWarnings,
  loneServerWarning,
  loadConfiguration,
  mergeConfiguration,
  resolveConfiguration,
} from "./configuration/index.js";
export { createLogger } from "./logging/logger.js";
export type { StopOptions } from "./parts.js";
export { type AgentArguments, checkAgentProcess, runAgentProcess, stopLeftTasks } from "./process.js";
export { findSavedState } from "./saved-state.js";
export { inspectArchive, repositoryOf, verifyArchive } from "@steppe/backup";
