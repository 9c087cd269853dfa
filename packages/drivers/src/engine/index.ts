// The container engine client alone, for programs that run containers without a driver.
export { Engine, type EngineRequest, engineStatus } from "./engine.js";
export { outputFrames } from "./frames.js";
export { progressFailure, progressLines } from "./progress.js";
