import { replicationHealth } from "@steppe/access";
import { followedRegion } from "@steppe/pipeline";
import { EventLoopSlices } from "@steppe/shared";
import { JobType, type MetricName } from "@steppe/structs";

import type { ServerContext } from "@steppe/server-context";
import { blockedGauges } from "./blocked-gauges.js";
import { certificateGauges } from "./certificate-gauges.js";
import { jobGauges, type JobSummaryOptions } from "./job-gauges.js";
import { type LeaderLoops, SCHEDULER_KINDS } from "@steppe/leader";
import { failureTolerance, type RaftDriver } from "@steppe/peers";
import type { LabelledGauge, MetricsRegistry } from "./metrics-registry.js";
import { problemGauges } from "./problem-gauges.js";
import { queueGauges } from "./queue-gauges.js";

export interface GaugeSources {
  readonly context: ServerContext;
  readonly raft: RaftDriver;
  readonly loops: LeaderLoops;
  /** How many blocking queries are waiting on this server. */
  readonly waitingQueries: () => number;
  readonly jobSummaries: JobSummaryOptions;
}

type Readings = Readonly<Partial<Record<MetricName, number>>>;

/** The gauges of every server: its Raft status, its state's indexes, and its blocking queries. */
function ownReadings({ context, raft, waitingQueries }: GaugeSources): Readings {
  const { state } = context;
  const status = raft.status();
  const comparison = context.stateComparison?.result();
  return {
    "nomad.raft.peers": raft.configuration().length,
    "nomad.raft.term": raft.term(),
    "nomad.raft.isLeader": raft.isLeader() ? 1 : 0,
    "nomad.raft.appliedIndex": state.appliedIndex,
    "nomad.raft.commitIndex": status?.commit ?? 0,
    "nomad.raft.lastIndex": status?.lastIndex ?? 0,
    "nomad.raft.lastContact": raft.lastContactMs() ?? 0,
    "nomad.state.latestIndex": state.appliedIndex,
    "nomad.state.snapshotIndex": state.durableIndex,
    "steppe.state.compared_index": comparison?.index ?? 0,
    "steppe.state.differing_servers": comparison?.differingServers.length ?? 0,
    "steppe.http.blocking_queries": waitingQueries(),
  };
}

/** The gauges that only the leader has: its queues, the nodes' heartbeats, and the servers' health. */
function leaderReadings({ context, loops }: GaugeSources): Readings {
  const { broker, blocked, heartbeats, applier } = loops;
  const queues = broker.counts();
  const servers = context.operations.serverHealth();
  const failingSinceMs = replicationHealth(context.state, followedRegion(context))?.FailingSinceMs ?? 0;
  const byKind = SCHEDULER_KINDS.filter((kind) => kind !== JobType.core).flatMap((kind) =>
    Object.entries(broker.countsOf(kind)).map(([state, count]) => [`nomad.nomad.broker.${kind}_${state}`, count]),
  );
  return {
    ...(Object.fromEntries(byKind) as Readings),
    "nomad.nomad.broker.total_ready": queues.ready,
    "nomad.nomad.broker.total_unacked": queues.unacked,
    "nomad.nomad.broker.total_pending": queues.pending,
    "nomad.nomad.broker.total_waiting": queues.waiting,
    "nomad.nomad.blocked_evals.total_blocked": blocked.size,
    "nomad.nomad.replication.lag": failingSinceMs && Math.max(0, context.clock.nowMs() - failingSinceMs),
    "nomad.nomad.plan.queue_depth": applier.depth,
    "nomad.nomad.heartbeat.active": heartbeats.size,
    "nomad.heartbeat.active": heartbeats.size,
    "nomad.nomad.autopilot.healthy": servers.every(({ healthy }) => healthy) ? 1 : 0,
    "nomad.nomad.autopilot.failure_tolerance": failureTolerance(servers),
  };
}

function loopGauges({ context, loops }: GaugeSources): LabelledGauge[] {
  return loops.status().flatMap(({ name: loop, lastRunMs, lastError, failures, repairs }) => {
    const readings: Readings = {
      ...(lastRunMs !== undefined && {
        "steppe.leader.loop.last_run_age_seconds": Math.max(0, context.clock.nowMs() - lastRunMs) / 1000,
      }),
      "steppe.leader.loop.failing": lastError === undefined ? 0 : 1,
      "steppe.leader.loop.failures": failures,
      "steppe.leader.loop.repairs": repairs,
    };
    return entries(readings).map(([name, value]) => ({ name, value, labels: { loop } }));
  });
}

const entries = (readings: Readings): [MetricName, number][] => Object.entries(readings) as [MetricName, number][];

/** Collects a server's gauges before each report. The leader's gauges disappear when it loses leadership. */
export function registerServerGauges(metrics: MetricsRegistry, sources: GaugeSources): void {
  const { context, raft, loops, jobSummaries } = sources;
  metrics.initialize(["server", "leader"]);
  metrics.onCollect(async () => {
    for (const [name, value] of entries(ownReadings(sources))) metrics.gauge(name, value);
    const leads = raft.isLeader() && loops.running;
    const readings = entries(leads ? leaderReadings(sources) : {});
    const ofJobs = leads ? await jobGauges(context.state.snapshotView(), context.clock, jobSummaries) : [];
    const ofQueues = leads ? queueGauges(context.state, context.clock) : [];
    const slices = new EventLoopSlices(context.clock);
    slices.begin();
    const ofBlocked = leads ? await slices.run(blockedGauges(context.state, loops.blocked.evaluations())) : [];
    for (const { id } of leads ? raft.configuration() : []) {
      const ms = id === context.config.id ? undefined : raft.msSinceContact(id);
      if (ms !== undefined) metrics.sample("nomad.raft.leader.lastContact", ms);
    }
    const problems = leads || raft.leader() === undefined ? await context.problems?.ownList() : undefined;
    const own = readings.map(([name, value]) => ({ name, value, labels: {} }));
    metrics.replaceGauges("leader", [
      ...own,
      ...ofJobs,
      ...ofQueues,
      ...ofBlocked,
      ...(leads ? certificateGauges(context.state, context.clock.nowMs()) : []),
      ...(leads ? loopGauges(sources) : []),
      ...(problems ? problemGauges(problems) : []),
    ]);
  });
}
