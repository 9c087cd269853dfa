import type { Client } from "@steppe/client";
import { ACME, type Keyring, NodeIdentities, OidcRequests, regionCredential, WorkloadIdentities } from "@steppe/access";
import { type ClusterOperations, type ServerContext, withClusterID } from "@steppe/server-context";
import {
  type GossipKeys,
  makePropose,
  type Membership,
  type RaftDriver,
  rememberedLogVersions,
  requiredLogVersion,
  type StateComparison,
} from "@steppe/peers";
import {
  EventBroker,
  type MetricsRegistry,
  MultiregionChangeLoop,
  type NodeForwarder,
  type NomadContext,
} from "@steppe/nomad";
import {
  AbandonedRestores,
  AclReplication,
  BackupLoop,
  CertificateManager,
  CSIClaimDriver,
  ImageCollector,
  JobHistory,
  jobThresholds,
  KeyringManager,
  LeaderLoops,
  LogVersions,
  MachineManager,
  MultiregionWatcher,
  ProblemLoop,
  RegionTable,
  VolumeHandovers,
} from "@steppe/leader";
import { type ApiRequest, type ApiResponse, type RegionCalls } from "@steppe/pipeline";

import type { StateStore } from "@steppe/state";

import { aclSettings } from "./access.js";
import { backupStorage } from "./backup.js";
import type { AgentParts } from "../parts.js";

import type { ServerConfiguration } from "../configuration/index.js";

import { ServerImages } from "./images.js";
import { machineProbe } from "./machine-probe.js";
import { makeAgentOperations } from "./operations.js";
import { type PeerChannel, ServerProblems } from "./problems.js";
import { clientHealth, clientStatistics } from "../node/client-report.js";
import { describeConfiguration } from "../apis/description.js";
import { version } from "../version.js";

export interface ContextParts {
  readonly parts: AgentParts;
  readonly settings: ServerConfiguration;
  readonly state: StateStore;
  readonly hasCaughtUp: () => boolean;
  readonly stateComparison: StateComparison;
  readonly raft: RaftDriver;
  readonly peers: PeerChannel;
  readonly membership: Membership;
  readonly metrics: MetricsRegistry;
  readonly operations: ClusterOperations;
  readonly nodeAgents: NodeForwarder;
  readonly regions: RegionCalls;
  readonly client: () => Client | undefined;
  readonly keyring: Keyring;
  readonly gossipKeys: GossipKeys | undefined;
  readonly forwardToRegion: (request: ApiRequest, region: string) => Promise<ApiResponse>;
}

interface MadeContext {
  readonly context: NomadContext;
  readonly loops: LeaderLoops;
  readonly problems: ServerProblems;
  readonly images: ServerImages;
}

/** Creates the context that all handlers and loops share, and the loops that only the leader runs. */
export function makeContext(options: ContextParts): MadeContext {
  const { parts, settings, state, raft, membership, metrics, operations, nodeAgents } = options;
  const { configuration, logger, clock, random } = parts;
  const { server } = configuration.settings;
  const signing = {
    view: state,
    keyring: options.keyring,
    clock,
    random,
    region: configuration.region,
    issuer: server.oidc_issuer,
    lifetimeMaxMs: server.root_key_rotation_threshold,
  };
  const images = new ServerImages(parts, options.peers, state, () => context);
  const context: NomadContext = {
    config: serverConfig(parts, settings),
    state,
    stateComparison: options.stateComparison,
    raft,
    clock,
    random,
    logger,
    metrics,
    members: membership,
    isExcluded: () => membership.exclusion !== undefined,
    hasCaughtUp: options.hasCaughtUp,
    hasDiverged: options.stateComparison.hasDiverged,
    duties: {
      heartbeat: (nodeID) => loops.heartbeats.beat(nodeID),
      machineResponds: (node, address) => loops.heartbeats.machineResponds(node, address),
      lastCopiesOn: (nodeID) => loops.shutdowns.lastCopiesOn(nodeID),
      returnNode: (nodeID, write) => loops.applier.nodeReturns.run(nodeID, write),
      timeForLockMs: (namespace, path) => loops.variableLocks.timeForLockMs(namespace, path),
      renewLock: (namespace, path) => loops.variableLocks.renew(namespace, path),
      disruptionTurns: () => loops.turns,
      collectGarbage: () => loops.garbageCollector.collect(true),
      schedulerKinds: () => loops.broker.kinds,
      setSchedulerKinds: (kinds) => loops.broker.setKinds(kinds),
      loopErrors: () => loops.errors(),
    },
    operations,
    problems: {
      list: () => problems.monitor.list(),
      ownList: () => problems.monitor.ownList(),
      noteReport: (nodeID, report) => problems.monitor.noteReport(nodeID, report),
    },
    acl: aclSettings(parts),
    oidcRequests: new OidcRequests(clock),
    nodeAgents: withClusterID(nodeAgents, state),
    regions: options.regions,
    keyring: options.keyring,
    managedTls: managedTlsOf(options),
    identities: new WorkloadIdentities(signing, configuration.settings.vault.default_identity),
    nodeIdentities: new NodeIdentities(signing),
    acme: ACME,
    backups: { ...backupStorage(() => context, parts.directory.path, options.peers), images: images.backups },
    images: images.store,
    events: makeEvents(configuration, state),
    agent: makeAgentOperations(parts, membership),
    ...(configuration.client === undefined ? {} : { client: clientPart(options.client, parts.chosenServers) }),
    propose: proposeOf(options),
  };
  const loops = makeLoops(options, context);
  const problems = new ServerProblems(parts, context, options.peers);
  loops.add([new ProblemLoop(context, problems.monitor)]);
  const { num_schedulers: workers, enabled_schedulers: kinds } = server;
  if (workers === 0 || kinds !== undefined) loops.broker.setKinds(workers === 0 ? [] : (kinds ?? []));
  return { context, loops, problems, images };
}

function proposeOf(options: ContextParts): ServerContext["propose"] {
  const { membership, state } = options;
  return makePropose(
    withCommitMetrics(options),
    {
      olderThan: (version, ids) => {
        const older = membership.olderThan(version, ids, rememberedLogVersions(state));
        // A server below the required version gets no entries, so it does not hold the others back.
        return older !== undefined && version > requiredLogVersion(state) ? older : undefined;
      },
    },
    state,
  );
}

const managedTlsOf = ({ parts: { renewal, configuration }, gossipKeys }: ContextParts): ServerContext["managedTls"] =>
  renewal && {
    dnsName: configuration.settings.tls.dns_name,
    certificateTtlMs: Math.round(configuration.settings.tls.certificate_ttl),
    publicKey: renewal.publicKey,
    gossipKey: () => gossipKeys?.list()[0] ?? "",
  };

function serverConfig(
  { configuration, directory }: AgentParts,
  { introduction }: ServerConfiguration,
): ServerContext["config"] {
  return {
    name: configuration.name,
    id: directory.nodeId,
    region: configuration.region,
    datacenter: configuration.datacenter,
    version: version(),
    settings: configuration.settings.server,
    introduction,
    consulApiEnabled: configuration.consulApi !== undefined,
    vaultEnabled: configuration.settings.vault.enabled,
    agent: describeConfiguration(configuration),
  };
}

function withCommitMetrics({ raft, metrics, parts: { clock } }: ContextParts): Parameters<typeof makePropose>[0] {
  return {
    configuration: () => raft.configuration(),
    propose: async (data, options) => {
      const startedMs = clock.monotonicMs();
      const result = await raft.propose(data, options);
      metrics.increment("nomad.raft.apply");
      metrics.sample("nomad.raft.commitTime", clock.monotonicMs() - startedMs);
      return result;
    },
  };
}

function makeLoops(
  { parts, raft, membership, regions, forwardToRegion }: ContextParts,
  context: ServerContext,
): LeaderLoops {
  const { configuration } = parts;
  const { acl, server } = configuration.settings;
  // Only for loops. A handler calls with its caller's token, and an anonymous caller must not get the region's.
  const tokenFor = (region: string): string => regionCredential(context, region) ?? acl.replication_token;
  return new LeaderLoops(context, {
    pacesRounds: true,
    failoverHeartbeatTTLMs: server.failover_heartbeat_ttl,
    machines: machineProbe(membership, context),
    history: new JobHistory(context),
    more: [
      new KeyringManager(context),
      ...(context.managedTls === undefined ? [] : [new MachineManager(context)]),
      new CertificateManager(context),
      new CSIClaimDriver(context),
      new AbandonedRestores(context),
      new ImageCollector(context),
      new BackupLoop(context),
      new VolumeHandovers(context),
      new LogVersions(context, raft, membership),
      new MultiregionChangeLoop(context, tokenFor),
      new MultiregionWatcher(context, { regions, region: configuration.region, tokenFor }),
      new RegionTable(context, { membership, tokenFor }),
      new AclReplication({ context, tokenFor, send: forwardToRegion }),
    ],
    tokenGarbageMs: server.acl_token_gc_threshold,
    garbage: {
      intervalMs: server.job_gc_interval,
      evaluationMs: server.eval_gc_threshold,
      batchEvaluationMs: server.batch_eval_gc_threshold,
      ...jobThresholds(server.job_gc_threshold),
      deploymentMs: server.deployment_gc_threshold,
      nodeMs: server.node_gc_threshold,
    },
  });
}

/** The event broker, unless the configuration disables it. */
function makeEvents({ settings }: AgentParts["configuration"], state: StateStore): EventBroker | undefined {
  const { enable_event_broker: enabled, event_buffer_size: entriesMax } = settings.server;
  return enabled ? new EventBroker({ state, entriesMax }) : undefined;
}

/** The server's view of the node agent in the same process. */
function clientPart(
  client: () => Client | undefined,
  chosenServers: AgentParts["chosenServers"],
): NonNullable<ServerContext["client"]> {
  return {
    health: () => clientHealth(client()),
    stats: () => clientStatistics(client()),
    servers: () => client()?.stats().knownServers ?? [],
    nodeID: () => nodeOf(client())?.ID,
    setServers: (addresses) => void (chosenServers.current = addresses),
  };
}

/** This process's own node. Undefined while its node agent is starting, or if it has none. */
export const nodeOf = (client: Client | undefined) => (client?.started === true ? client.node : undefined);
