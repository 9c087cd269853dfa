export { NodeForwarder } from "./agents/node-forwarder.js";
export { EventBroker } from "./events/event-broker.js";
export {
  agentHost,
  agentLog,
  agentLogExport,
  checkHostReader,
  parseServerAddresses,
} from "./handlers/cluster/agent-operations.js";
export { handlers } from "./handlers/index.js";
export { MultiregionChangeLoop } from "./handlers/jobs/multiregion-loop.js";
export type { NomadContext } from "./handlers/nomad-context.js";
export { type LabelledGauge, MetricsRegistry } from "./metrics/metrics-registry.js";
export { registerServerGauges } from "./metrics/server-gauges.js";
export type { ServerReport } from "./problems/machine-problems.js";
export { ProblemMonitor } from "./problems/problem-monitor.js";
export { acceptsNodeFrom, isAdopted } from "./handlers/nodes/node-adoption.js";
