export { ContainerRunner } from "./container-runner.js";
export { HostAgent, type HostAgentOptions } from "./host-agent.js";
export { ProcessRunner } from "./process-runner.js";
export type { Runner, RunningLaunch } from "./runner.js";
