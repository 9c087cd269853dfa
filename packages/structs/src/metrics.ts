/** The declaration of one metric: its kind, unit, publisher, and labels other than `host`. */
export interface MetricDeclaration {
  readonly kind: "gauge" | "counter";
  readonly unit: string;
  readonly from: "agent" | "server" | "leader" | "client" | "client, for each task";
  readonly labels?: readonly string[];
  readonly help: string;
}

const declareFor =
  (from: MetricDeclaration["from"], kind: MetricDeclaration["kind"] = "gauge", labels: readonly string[] = []) =>
  (unit: string, help: string): MetricDeclaration => ({ kind, unit, from, labels, help });

const agent = declareFor("agent");
const agentCounter = declareFor("agent", "counter");
const server = declareFor("server");
const leader = declareFor("leader");
const group = declareFor("leader", "gauge", ["job", "namespace", "task_group"]);
const queue = declareFor("leader", "gauge", ["engine_id", "engine", "namespace"]);
const leaderCounter = declareFor("leader", "counter");
const NODE = ["node_id", "datacenter", "node_class", "node_pool", "node_status", "node_scheduling_eligibility"];
const client = declareFor("client", "gauge", NODE);
const processor = declareFor("client", "gauge", [...NODE, "cpu"]);
const disk = declareFor("client", "gauge", [...NODE, "disk"]);
const task = declareFor("client, for each task", "gauge", ["job", "namespace", "task_group", "alloc_id", "task"]);

/**
 * Every metric of `/v1/metrics`, under Nomad's name if it has one. The Prometheus format replaces dots with
 * underscores.
 */
export const METRICS = {
  "nomad.runtime.alloc_bytes": agent("bytes", "heap in use"),
  "nomad.runtime.sys_bytes": agent("bytes", "memory of the process"),
  "steppe.runtime.event_loop_hold_ms": agent("ms", "longest block of the event loop since the last report"),
  "steppe.runtime.event_loop_hold_max_ms": agent("ms", "longest block of the event loop since the start"),
  "steppe.runtime.event_loop_probe_ms": agent("ms", "time between probes of the event loop; only in JSON"),
  "steppe.tls.certificate_remaining_seconds": agent("s", "time until the agent's certificate expires; only with TLS"),
  "steppe.runtime.reports": agentCounter("reports", "metrics reports that were requested"),

  "nomad.raft.peers": server("servers", "Raft servers in the region"),
  "nomad.raft.term": server("term", "Raft's term, which grows with every election"),
  "nomad.raft.isLeader": server("0 or 1", "1 if this server leads"),
  "nomad.raft.appliedIndex": server("index", "last applied log entry"),
  "nomad.raft.commitIndex": server("index", "last committed log entry"),
  "nomad.raft.lastIndex": server("index", "last entry in this server's log"),
  "nomad.raft.lastContact": server("ms", "time since the last contact with the leader"),
  "nomad.state.latestIndex": server("index", "state in memory"),
  "nomad.state.snapshotIndex": server("index", "state on disk"),
  "steppe.state.compared_index": server(
    "index",
    "log entry at which the state was last compared with another server's",
  ),
  "steppe.state.differing_servers": server("servers", "servers whose state differs from this server's"),
  "steppe.state.size_bytes": server("bytes", "estimated heap of the state"),
  "steppe.state.limit_bytes": server("bytes", "largest state that this server can replace by a snapshot of that size"),
  "steppe.snapshot.age_seconds": server("s", "age of this server's newest scheduled snapshot; without one, its uptime"),
  "steppe.http.blocking_queries": server("queries", "blocking queries waiting on this server"),

  "nomad.nomad.broker.total_ready": leader("evaluations", "evaluations waiting for the scheduler"),
  "nomad.nomad.broker.total_unacked": leader("evaluations", "evaluations being scheduled"),
  "nomad.nomad.broker.total_pending": leader("evaluations", "evaluations waiting for another one of the same job"),
  "nomad.nomad.broker.total_waiting": leader("evaluations", "evaluations waiting for a point in time"),
  "nomad.nomad.blocked_evals.total_blocked": leader("evaluations", "evaluations waiting for resources"),
  "nomad.nomad.plan.queue_depth": leader("plans", "plans waiting to be applied"),
  "nomad.plan.node_rejected": leaderCounter("nodes", "plans rejected because their nodes had changed"),
  "nomad.heartbeat.active": leader("nodes", "nodes with a heartbeat"),
  "nomad.heartbeat.invalidate": leaderCounter("nodes", "nodes whose heartbeat was late"),
  "nomad.nomad.autopilot.healthy": leader("0 or 1", "1 if all servers are healthy"),
  "nomad.nomad.autopilot.failure_tolerance": leader("servers", "servers that can fail before the region stops"),
  "nomad.nomad.job_status.pending": leader("jobs", "pending jobs"),
  "nomad.nomad.job_status.running": leader("jobs", "running jobs"),
  "nomad.nomad.job_status.dead": leader("jobs", "finished jobs that are not deleted yet"),
  "nomad.nomad.job_summary.queued": group("allocations", "allocations waiting for a place"),
  "nomad.nomad.job_summary.starting": group("allocations", "allocations being started"),
  "nomad.nomad.job_summary.running": group("allocations", "running allocations"),
  "nomad.nomad.job_summary.complete": group("allocations", "complete allocations"),
  "nomad.nomad.job_summary.failed": group("allocations", "failed allocations"),
  "nomad.nomad.job_summary.lost": group("allocations", "allocations on lost nodes"),
  "nomad.nomad.job_summary.unknown": group("allocations", "allocations on unreachable nodes"),
  "steppe.work.queued": queue("work items", "work items waiting for an instance"),
  "steppe.work.delayed": queue("work items", "work items waiting for another attempt"),
  "steppe.work.leased": queue("work items", "work items in progress"),
  "steppe.work.failed": queue("work items", "work items that have failed for good"),
  "steppe.work.oldest_queued": queue("s", "age of the oldest waiting work item"),

  "nomad.client.uptime": client("s", "time since the machine started"),
  "nomad.client.host.memory.total": client("bytes", "total memory"),
  "nomad.client.host.memory.available": client("bytes", "memory available to programs"),
  "nomad.client.host.memory.used": client("bytes", "memory used by programs"),
  "nomad.client.host.memory.free": client("bytes", "unused memory, with caches"),
  "nomad.client.host.cpu.total_percent": processor("%", "load"),
  "nomad.client.host.cpu.total_ticks": processor("MHz", "load"),
  "nomad.client.host.cpu.user": processor("%", "load of programs"),
  "nomad.client.host.cpu.system": processor("%", "load of the kernel"),
  "nomad.client.host.cpu.idle": processor("%", "idle time"),
  "nomad.client.host.disk.size": disk("bytes", "size"),
  "nomad.client.host.disk.used": disk("bytes", "used space"),
  "nomad.client.host.disk.available": disk("bytes", "free space"),
  "nomad.client.host.disk.used_percent": disk("%", "used space"),
  "nomad.client.host.disk.inodes_percent": disk("%", "used inodes"),
  "nomad.client.allocated.cpu": client("MHz", "reserved for allocations"),
  "nomad.client.allocated.memory": client("MB", "reserved for allocations"),
  "nomad.client.allocated.max_memory": client("MB", "the most that allocations can use (memory_max)"),
  "nomad.client.allocated.disk": client("MB", "reserved for allocations"),
  "nomad.client.unallocated.cpu": client("MHz", "not reserved"),
  "nomad.client.unallocated.memory": client("MB", "not reserved"),
  "nomad.client.unallocated.disk": client("MB", "not reserved"),
  "nomad.client.allocations.pending": client("allocations", "waiting allocations"),
  "nomad.client.allocations.running": client("allocations", "running allocations"),
  "nomad.client.allocations.complete": client("allocations", "complete allocations"),
  "nomad.client.allocations.failed": client("allocations", "failed allocations"),
  "nomad.client.allocations.lost": client("allocations", "lost allocations"),
  "nomad.client.allocations.terminal": client("allocations", "finished allocations whose files still exist"),
  "nomad.client.tasks.pending": client("tasks", "waiting tasks"),
  "nomad.client.tasks.running": client("tasks", "running tasks"),
  "nomad.client.tasks.dead": client("tasks", "finished tasks"),

  "nomad.client.allocs.memory.usage": task("bytes", "memory, with file caches"),
  "nomad.client.allocs.memory.rss": task("bytes", "memory of its processes"),
  "nomad.client.allocs.memory.allocated": task("bytes", "reserved memory"),
  "nomad.client.allocs.cpu.total_percent": task("%", "load"),
  "nomad.client.allocs.cpu.total_ticks": task("MHz", "load"),
  "nomad.client.allocs.cpu.allocated": task("MHz", "reserved"),
} as const satisfies Readonly<Record<string, MetricDeclaration>>;

export type MetricName = keyof typeof METRICS;

/** Returns a metric's help text, with its unit appended unless the text already contains it. */
export function describeMetric({ help, unit }: MetricDeclaration): string {
  return help.includes(unit) || unit === "0 or 1" ? help : `${help} (${unit})`;
}

/** The remainders of the metric names that start with a prefix such as `nomad.client.`. */
export type MetricSuffix<Prefix extends string> = MetricName extends infer Name
  ? Name extends `${Prefix}${infer Suffix}`
    ? Suffix
    : never
  : never;
