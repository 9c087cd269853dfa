import { dirname, join } from "node:path";
import { Readable } from "node:stream";

import {
  type AgentOperations,
  type ClusterOperations,
  type ServerContext,
  startEnvQuoting,
} from "@steppe/server-context";
import {
  AUTOPILOT_KEY,
  autopilotConfig,
  changedAutopilotConfig,
  DEFAULT_AUTOPILOT_CONFIG,
  type Membership,
  type RaftDriver,
  raftErrors,
  recordClusterIdentity,
  ServerReconciler,
  type StateComparison,
} from "@steppe/peers";
import { RegionForwarder } from "@steppe/pipeline";
import { findPackageFile } from "@steppe/shared/package-file";
import { SEED_INDEX } from "@steppe/state";
import { DEFAULT_SCHEDULER_CONFIG, type SchedulerConfig } from "@steppe/structs";

import { exportLog } from "../logging/log-export.js";
import { followLog } from "../logging/log-stream.js";
import type { Configuration } from "../configuration/index.js";
import type { AgentParts } from "../parts.js";
import type { Disk } from "./server-disk.js";

interface OperationsOptions {
  readonly parts: Pick<AgentParts, "configuration" | "clock" | "random" | "logger" | "directory" | "tls">;
  readonly raft: RaftDriver;
  readonly membership: Membership;
  readonly reconciler: ServerReconciler;
}

/** The operator actions on the cluster: Raft changes, server health, and streaming requests to the leader. */
export function makeOperations(options: OperationsOptions): ClusterOperations & { close(): void } {
  const { parts, raft, membership, reconciler } = options;
  const forwarder = new RegionForwarder({
    region: parts.configuration.region,
    regionServers: () => {
      const leader = raft.leader()?.id;
      return membership
        .members()
        .filter((member) => member.id === leader)
        .map((member) => ({ address: member.httpAddress }));
    },
    random: parts.random,
    tls: parts.tls,
    addsRegionHeader: false,
  });
  return {
    removePeer: (id) => raft.removePeer(id),
    transferLeadership: (id) => raft.transferLeadership(id),
    serverHealth: () => {
      if (!raft.isLeader()) throw raftErrors.noLeader();
      return reconciler.servers();
    },
    forwardToLeader: (request) => forwarder.forward(request, parts.configuration.region),
    firstNeededEntry: () => raft.firstNeededEntry(),
    archiveDirectory: parts.directory.subdirectory("archives"),
    close: () => forwarder.close(),
  };
}

/** The operator actions on this agent. */
export function makeAgentOperations(parts: AgentParts, membership: Membership): AgentOperations {
  const { configuration, logger, random, reload, leave, tls } = parts;
  return {
    debug: configuration.enableDebug,
    referenceDirectory: join(dirname(findPackageFile("@steppe/ui/package.json", import.meta.url)), "dist/reference"),
    followLogs: (options) => followLog(logger, options),
    exportLog: (wanted) => exportLog(configuration.logFile, wanted),
    reload,
    leave,
    join: (addresses) => membership.join(addresses),
    forceLeave: (name, prune) => membership.forceLeave(name, prune),
    gossipEncrypted: membership.sealed,
    gossipKeys: (operation, key) => membership.gossipKeys(operation, key),
    forwardTo: async (request, address) => {
      const { region } = configuration;
      const forwarder = new RegionForwarder({
        region,
        regionServers: () => [{ address }],
        random,
        tls,
        addsRegionHeader: false,
      });
      const response = await forwarder.forward(request, region).catch((error: unknown) => {
        forwarder.close();
        throw error;
      });
      // A streamed response needs its connection until it ends.
      if (response.body instanceof Readable) response.body.once("close", () => forwarder.close());
      else forwarder.close();
      return response;
    },
  };
}

interface ReconcilerParts {
  readonly parts: Pick<AgentParts, "configuration" | "clock" | "logger">;
  readonly disk: Pick<Disk, "state" | "recovered">;
  readonly raft: RaftDriver;
  readonly membership: Membership;
  readonly stateComparison: StateComparison;
}

/** Creates the server reconciler. `context` is a function, because the context is created later. */
export function makeReconciler(
  { parts, disk, raft, membership, stateComparison }: ReconcilerParts,
  context: () => ServerContext,
): ServerReconciler {
  const { configuration, clock, logger } = parts;
  const { region } = configuration;
  return new ServerReconciler({
    raft,
    membership,
    region,
    clock,
    logger,
    state: disk.state,
    differs: (id) => stateComparison.differs(id),
    initialize: async () => {
      await startEnvQuoting(context());
      await recordClusterIdentity(context(), membership.self().cluster, disk.recovered);
      if (autopilotConfig(context().state).ModifyIndex > 0) return;
      const scheduler = initialScheduler(configuration);
      if (scheduler !== undefined)
        await context().propose("schedulerConfigSet", { config: scheduler, checkIndex: SEED_INDEX });
      // Write this last: once it exists, neither initial configuration is applied again.
      const autopilot = initialAutopilot(configuration);
      await context().propose("metaSet", { key: AUTOPILOT_KEY, value: autopilot, onlyIfMissing: true });
    },
  });
}

/** The scheduler configuration from the agent's file, for a new cluster. */
function initialScheduler({ file }: Configuration): SchedulerConfig | undefined {
  const given = file.server?.default_scheduler_config;
  if (given === undefined) return undefined;
  const { preemption_config: preemption = {} } = given;
  const byDefault = DEFAULT_SCHEDULER_CONFIG;
  const preempts = byDefault.PreemptionConfig;
  return {
    ...byDefault,
    SchedulerAlgorithm: given.scheduler_algorithm ?? byDefault.SchedulerAlgorithm,
    MemoryOversubscriptionEnabled: given.memory_oversubscription_enabled ?? byDefault.MemoryOversubscriptionEnabled,
    RejectJobRegistration: given.reject_job_registration ?? byDefault.RejectJobRegistration,
    PauseEvalBroker: given.pause_eval_broker ?? byDefault.PauseEvalBroker,
    PreemptionConfig: {
      SystemSchedulerEnabled: preemption.system_scheduler_enabled ?? preempts.SystemSchedulerEnabled,
      SysBatchSchedulerEnabled: preemption.sysbatch_scheduler_enabled ?? preempts.SysBatchSchedulerEnabled,
      BatchSchedulerEnabled: preemption.batch_scheduler_enabled ?? preempts.BatchSchedulerEnabled,
      ServiceSchedulerEnabled: preemption.service_scheduler_enabled ?? preempts.ServiceSchedulerEnabled,
    },
  };
}

/** The autopilot configuration from the agent's file, for a new cluster. */
function initialAutopilot({ file }: Configuration): unknown {
  // The file's keys are the API's in snake case: cleanup_dead_servers is CleanupDeadServers.
  const given = Object.entries(file.autopilot ?? {}).map(([key, value]) => [key.replaceAll("_", ""), value]);
  return changedAutopilotConfig(DEFAULT_AUTOPILOT_CONFIG, Object.fromEntries(given));
}
