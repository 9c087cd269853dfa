/** The declaration of one metric: its kind, unit, publisher, and labels other than `host`. */
export interface MetricDeclaration {
  readonly kind: "gauge" | "counter" | "summary";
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
const serverCounter = declareFor("server", "counter");
const leader = declareFor("leader");
const leaderTimer = (help: string): MetricDeclaration => declareFor("leader", "summary")("ms", help);
const job = declareFor("leader", "gauge", ["job", "namespace"]);
const blockedNodes = declareFor("leader", "gauge", ["datacenter", "node_class", "node_pool"]);
const group = declareFor("leader", "gauge", ["job", "namespace", "task_group"]);
const queue = declareFor("leader", "gauge", ["engine_id", "engine", "namespace"]);
const leaderCounter = declareFor("leader", "counter");
const loop = declareFor("leader", "gauge", ["loop"]);
const domain = declareFor("leader", "gauge", ["domain", "namespace"]);
const problem = declareFor("leader", "gauge", ["kind", "severity"]);
const loopCounter = declareFor("leader", "counter", ["loop"]);
const NODE = ["node_id", "datacenter", "node_class", "node_pool", "node_status", "node_scheduling_eligibility"];
const client = declareFor("client", "gauge", NODE);
const processor = declareFor("client", "gauge", [...NODE, "cpu"]);
const processorCounter = declareFor("client", "counter", [...NODE, "cpu"]);
const disk = declareFor("client", "gauge", [...NODE, "disk"]);
const ingress = (...labels: string[]): ReturnType<typeof declareFor> =>
  declareFor("client", "counter", ["domain", "namespace", ...labels]);
const TASK = ["job", "namespace", "task_group", "alloc_id", "task"];
const task = declareFor("client, for each task", "gauge", TASK);
const taskCounter = declareFor("client, for each task", "counter", TASK);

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
  "nomad.raft.state.follower": serverCounter("times", "times that this server became a follower"),
  "nomad.raft.state.candidate": serverCounter("times", "times that this server started an election"),
  "nomad.raft.state.leader": serverCounter("times", "times that this server became the leader"),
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

  "nomad.raft.apply": leaderCounter("entries", "log entries that were committed"),
  "nomad.raft.commitTime": leaderTimer("time to commit and apply a log entry"),
  "nomad.raft.leader.lastContact": leaderTimer("time since a follower last responded, taken at each report"),
  "nomad.nomad.broker.total_ready": leader("evaluations", "evaluations waiting for the scheduler"),
  "nomad.nomad.broker.total_unacked": leader("evaluations", "evaluations being scheduled"),
  "nomad.nomad.broker.total_pending": leader("evaluations", "evaluations waiting for another one of the same job"),
  "nomad.nomad.broker.total_waiting": leader("evaluations", "evaluations waiting for a point in time"),
  "nomad.nomad.broker.service_ready": leader("evaluations", "waiting evaluations of service jobs"),
  "nomad.nomad.broker.service_unacked": leader("evaluations", "evaluations of service jobs being scheduled"),
  "nomad.nomad.broker.batch_ready": leader("evaluations", "waiting evaluations of batch jobs"),
  "nomad.nomad.broker.batch_unacked": leader("evaluations", "evaluations of batch jobs being scheduled"),
  "nomad.nomad.broker.system_ready": leader("evaluations", "waiting evaluations of system jobs"),
  "nomad.nomad.broker.system_unacked": leader("evaluations", "evaluations of system jobs being scheduled"),
  "nomad.nomad.broker.sysbatch_ready": leader("evaluations", "waiting evaluations of sysbatch jobs"),
  "nomad.nomad.broker.sysbatch_unacked": leader("evaluations", "evaluations of sysbatch jobs being scheduled"),
  "nomad.nomad.blocked_evals.total_blocked": leader("evaluations", "evaluations waiting for resources"),
  "nomad.nomad.blocked_evals.total_escaped": leader("evaluations", "those that every change of a node retries"),
  "nomad.nomad.blocked_evals.total_quota_limit": leader("evaluations", "those that wait for a quota"),
  "nomad.nomad.blocked_evals.job.cpu": job("MHz", "processor time that the job waits for"),
  "nomad.nomad.blocked_evals.job.memory": job("MB", "memory that the job waits for"),
  "nomad.nomad.blocked_evals.cpu": blockedNodes("MHz", "processor time that jobs wait for on such nodes"),
  "nomad.nomad.blocked_evals.memory": blockedNodes("MB", "memory that jobs wait for on such nodes"),
  "nomad.nomad.worker.invoke_scheduler.service": leaderTimer("time to schedule a service job"),
  "nomad.nomad.worker.invoke_scheduler.batch": leaderTimer("time to schedule a batch job"),
  "nomad.nomad.worker.invoke_scheduler.system": leaderTimer("time to schedule a system job"),
  "nomad.nomad.worker.invoke_scheduler.sysbatch": leaderTimer("time to schedule a sysbatch job"),
  "nomad.nomad.plan.queue_depth": leader("plans", "plans waiting to be applied"),
  "nomad.nomad.plan.evaluate": leaderTimer("time to check that a plan still fits"),
  "nomad.nomad.plan.apply": leaderTimer("time to commit a plan"),
  "nomad.nomad.plan.submit": leaderTimer("time for both, with the wait in the queue"),
  "nomad.nomad.plan.node_rejected": leaderCounter("nodes", "nodes that had changed, so that a plan did not fit"),
  "nomad.plan.node_rejected": leaderCounter("nodes", "the same under an earlier name"),
  "nomad.nomad.heartbeat.active": leader("nodes", "nodes with a heartbeat"),
  "nomad.heartbeat.active": leader("nodes", "the same under an earlier name"),
  "nomad.nomad.heartbeat.invalidate": leaderTimer("time to mark a node whose heartbeat was late"),
  "nomad.heartbeat.invalidate": leaderCounter("nodes", "nodes whose heartbeat was late"),
  "nomad.nomad.autopilot.healthy": leader("0 or 1", "1 if all servers are healthy"),
  "nomad.nomad.replication.lag": leader("ms", "for how long the copy from the authoritative region has failed"),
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
  "steppe.job.last_run_failed": job(
    "0 or 1",
    "whether the last finished run of a batch, periodic or parameterized job has failed",
  ),
  "steppe.problems": problem(
    "problems",
    "the problems of `steppe cluster health`; also from a server without a leader",
  ),
  "steppe.leader.loop.last_run_age_seconds": loop("s", "time since the loop's last run or full pass ended"),
  "steppe.leader.loop.failing": loop("0 or 1", "whether the loop has work whose last attempt failed"),
  "steppe.leader.loop.failures": loopCounter("runs", "runs of the loop that failed; only for Prometheus"),
  "steppe.leader.loop.repairs": loopCounter("repairs", "work that only a full pass found; only for Prometheus"),
  "steppe.https.certificate_remaining_seconds": domain("s", "time until the certificate expires; 0 without one"),
  "steppe.https.certificate_remaining_ratio": domain("0 to 1", "the same, as a share of the certificate's lifetime"),
  "steppe.https.requests": ingress("code")("requests", "responses of this node's proxy, by status"),
  "steppe.https.errors": ingress()("requests", "those with a status of 500 or more"),
  "steppe.https.response_seconds_sum": ingress()("s", "time until the responses began, summed"),
  "steppe.https.response_seconds_bucket": ingress("le")("requests", "responses that began within `le` seconds"),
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
  "nomad.client.host.cpu.total": processor("%", "the same as total_percent"),
  "nomad.client.host.cpu.total_ticks_count": processorCounter("MHz seconds", "load, summed since the first report"),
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
  "nomad.client.allocations.blocked": client("allocations", "allocations waiting for an earlier one to stop"),
  "nomad.client.allocations.migrating": client("allocations", "allocations waiting for a disk from another node"),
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
  "nomad.client.allocs.memory.cache": task("bytes", "file caches"),
  "nomad.client.allocs.memory.swap": task("bytes", "memory in swap"),
  "nomad.client.allocs.memory.mapped_file": task("bytes", "mapped files"),
  "nomad.client.allocs.memory.max_usage": task("bytes", "highest use of memory"),
  "nomad.client.allocs.memory.max_allocated": task("bytes", "limit of memory; only with memory_max"),
  "nomad.client.allocs.memory.allocated": task("bytes", "reserved memory"),
  "nomad.client.allocs.cpu.total_percent": task("%", "load"),
  "nomad.client.allocs.cpu.total_ticks": task("MHz", "load"),
  "nomad.client.allocs.cpu.allocated": task("MHz", "reserved"),
  "nomad.client.allocs.cpu.user": task("%", "load of its programs"),
  "nomad.client.allocs.cpu.system": task("%", "load of the kernel"),
  "nomad.client.allocs.cpu.throttled_periods": task("periods", "periods in which it reached its limit"),
  "nomad.client.allocs.cpu.throttled_time": task("ns", "time that it was held back"),
  "nomad.client.allocs.cpu.total_ticks_count": taskCounter("MHz seconds", "load, summed since the first report"),
  "nomad.client.allocs.running": taskCounter("starts", "starts of the task"),
  "nomad.client.allocs.restart": taskCounter("restarts", "restarts of the task"),
  "nomad.client.allocs.oom_killed": taskCounter("times", "times that the kernel killed it for lack of memory"),
  "nomad.client.allocs.complete": taskCounter("0 or 1", "1 once the task has ended well"),
  "nomad.client.allocs.failed": taskCounter("0 or 1", "1 once the task has failed"),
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

/** The labels of a child job: its parent's ID, and the rest of its own after `dispatch-` or `periodic-`. */
export function childJobLabels({ ID, ParentID }: { ID: string; ParentID: string }): Record<string, string> {
  const [, kind, id = ""] = /^\/(dispatch|periodic)-(.*)$/.exec(ID.slice(ParentID.length)) ?? [];
  return ParentID === "" ? {} : { parent_id: ParentID, ...(kind && { [`${kind}_id`]: id }) };
}
