import type { IncomingMessage, Server as HttpServer } from "node:http";

import { CONSUL_AGENT_PREFIX, CONSUL_PREFIX, NODE_PROOF_HEADER } from "@steppe/api";
import type { Client } from "@steppe/client";
import type { LeaderLoops } from "@steppe/leader";
import {
  type ApiRequest,
  Apis,
  closeServer,
  createEmbeddedMiddleware,
  createHttpServer,
  fromWireRequest,
  isFromOtherRegion,
  listen,
  type Middleware,
  Pipeline,
  probeResponse,
  regionCalls,
  RegionForwarder,
  toWireRequest,
} from "@steppe/pipeline";
import {
  DEFAULT_COMPACTION,
  DEFAULT_TIMING,
  type Membership,
  type PeerRequestHandler,
  RaftDriver,
  raftIdOf,
  regionsOf,
  routePeerRequests,
  RpcTransport,
  serveState,
  snapshotDirectory,
  STATE_COMPARISON_PATH,
  STATE_TRANSFER_PATH,
  StateComparison,
  versionRefusal,
} from "@steppe/peers";
import { handlers, MetricsRegistry, NodeForwarder, registerServerGauges } from "@steppe/nomad";
import { Keyring } from "@steppe/access";
import type { ServerContext } from "@steppe/server-context";
import { errorMessage, must } from "@steppe/shared";
import { LOG_VERSION } from "@steppe/state";
import { warmRequestChecks } from "@steppe/structs";
import { CONTROLLER_PREFIX } from "@steppe/controller";
import { ProgressState } from "raft-ts";

import { startServerDiscovery } from "../discovery/discovery.js";
import { registerCertificateGauge } from "../apis/certificate-metric.js";
import { makeConsulApi, startConsulApi } from "../apis/consul.js";
import { makeControllerApi, startControllerApi } from "../apis/controller.js";
import type { SharedApiDependencies } from "../apis/optional-api.js";
import type { ServerConfiguration } from "../configuration/index.js";
import { registerClientGauges } from "../node/client-report.js";
import { refuseIfForOtherNode, serveOnNode, withLocalNode } from "../node/local-node.js";
import type { AgentParts, StopOptions } from "../parts.js";
import { makeAccess, warnOfChangedPolicies } from "./access.js";
import { registerStateSizeGauges, startSnapshotSchedule } from "./backup.js";
import { Bootstrap } from "./bootstrap.js";
import { ForeignNodeGuard } from "./foreign-nodes.js";
import { makeOperations, makeReconciler } from "./operations.js";
import { LeaderOnlyServices, PauseWatch } from "./pause-watch.js";
import { refuseLocalToken, sendThroughAnyServer, serversOf, trustFederatedRegions } from "./regions.js";
import { isNodeProof, RpcPortGuard } from "./rpc-port.js";

import { webInterface } from "../apis/web-interface.js";

import { makeContext, nodeOf } from "./server-context.js";
import { type Disk, openDisk } from "./server-disk.js";
import { exclusionProvedBy, makeMembership } from "./server-membership.js";

/** A server that has been started. */
export interface RunningServer {
  readonly context: ServerContext;
  readonly middleware: Middleware;
  stop(options: StopOptions): Promise<void>;
}

/**
 * Starts a server: its stored data, then the API (which responds `No cluster leader` until there is one), then
 * membership, and Raft once it is known whether there is a cluster to join.
 */
export async function startServer(given: AgentParts, client: () => Client | undefined): Promise<RunningServer> {
  const { configuration, logger } = given;
  const duties = new LeaderOnlyServices(logger);
  const clock = new PauseWatch(given.clock, given.wireClock, (pausedMs) => duties.renew(pausedMs));
  const parts = { ...given, clock };
  warmRequestChecks();
  const disk = await openDisk(parts);
  const stops: ((options: StopOptions) => Promise<void> | void)[] = [() => disk.close()];
  const stop = async (options: StopOptions) => {
    for (const stopPart of stops.splice(0).reverse()) await stopPart(options);
  };
  try {
    const assembled = assemble(parts, disk, client);
    const { context, raft, membership, metrics, loops, forwarder, nodeAgents, operations, reconciler, http, consul } =
      assembled;
    const { controller, middleware, stateComparison, problems } = assembled;
    stops.push(() => {
      clock.stop();
      metrics.stop();
    });
    warnOfChangedPolicies(context);
    trustFederatedRegions(context, parts.tls);
    await parts.renewal?.attachServer(context);
    await listen(http, configuration.bind.http.host, configuration.bind.http.port);
    stops.push(async () => {
      context.events?.close();
      forwarder.close();
      nodeAgents.close();
      operations.close();
      await closeServer(http);
    });
    raft.onLeadership((leading) => duties.lead(leading));
    duties.add((leading) => (leading ? loops.start() : loops.stop()));
    await startConsulApi(consul, parts);
    loops.add(consul.loops);
    stops.push(() => consul.stop());
    if (controller !== undefined && (await startControllerApi(controller, parts))) {
      loops.add(controller.loops);
      stops.push(() => controller.stop());
    }
    stops.push(({ handOver = true }) => stopRaft({ raft, loops, logger, handOver }));
    stateComparison.start();
    stops.push(() => stateComparison.stop());
    await membership.start();
    stops.push(({ leave }) => membership.stop(leave));
    const { region } = configuration;
    const settings = must(configuration.server, "the caller has checked");
    const expect = settings.bootstrapExpect;
    stops.push(startServerDiscovery(parts, settings, membership));
    const bootstrap = new Bootstrap({ raft, membership, region, expect, logger });
    stops.push(() => {
      bootstrap.stop();
      reconciler.stop();
    });
    await bootstrap.start();
    reconciler.start();
    const snapshots = startSnapshotSchedule(context, metrics, parts.directory.path);
    stops.push(() => snapshots?.stop());
    stops.push(problems.start(snapshots), assembled.images.start());
    return { context, middleware, stop };
  } catch (error) {
    await stop({ leave: false });
    throw error;
  }
}

interface StopRaftOptions {
  readonly raft: RaftDriver;
  readonly loops: LeaderLoops;
  readonly logger: AgentParts["logger"];
  readonly handOver: boolean;
}

async function stopRaft({ raft, loops, logger, handOver }: StopRaftOptions): Promise<void> {
  loops.stop();
  // Transfer leadership, so that the cluster need not wait for an election timeout. A failure is harmless.
  if (handOver && raft.isLeader() && raft.configuration().filter((peer) => peer.voter).length > 1)
    await raft.transferLeadership().catch((error: unknown) => logger.debug(`raft: ${errorMessage(error)}`));
  await raft.stop();
}

/** Late-bound references that break a cycle: HTTP server, pipeline, Raft, transport, and again the HTTP server. */
interface LateBound {
  http?: HttpServer;
  apis?: Apis;
  membership?: Membership;
}

function makeRaft(
  parts: AgentParts,
  disk: Disk,
  settings: ServerConfiguration,
  late: LateBound,
  metrics: MetricsRegistry,
) {
  const { configuration, logger, wireClock, lockedAtMs, random, directory, onFatal, tls } = parts;
  const transport: RpcTransport = new RpcTransport({
    identity: {
      region: configuration.region,
      id: raftIdOf(directory.nodeId),
      cluster: () => late.membership?.self().cluster ?? "",
      logVersion: LOG_VERSION,
      refusesVersion: (peer, named) => {
        const id = raft.configuration().find((server) => raftIdOf(server.id) === peer)?.id ?? "";
        return versionRefusal(disk.state, { named, gossiped: late.membership?.logVersionOf(id) });
      },
    },
    ...configuration.bind.rpc,
    clock: wireClock,
    random,
    logger,
    peers: tls?.peerConnections(),
    connectionsPerClientMax: configuration.limits.rpcConnectionsPerClientMax,
    get httpServer() {
      return late.http;
    },
  });
  const peerRoutes = new Map<string, PeerRequestHandler>();
  const raft: RaftDriver = new RaftDriver({
    id: directory.nodeId,
    log: disk.log,
    stateMachine: disk.state,
    syncState: () => disk.rows.sync(),
    transport,
    onRequest: routePeerRequests(peerRoutes, (request, call) =>
      must(late.apis, "a request arrived before the server started").handle(fromWireRequest(request, call)),
    ),
    clock: wireClock,
    lockedAtMs,
    random,
    logger,
    snapshotFiles: snapshotDirectory(directory.subdirectory("snapshots")),
    onFatal: (error) => {
      const exclusion = exclusionProvedBy(error, parts, raft);
      if (exclusion !== undefined && late.membership !== undefined) late.membership.exclude(exclusion);
      else onFatal(error instanceof Error ? error : new Error(String(error)));
    },
    onRole: (role) => metrics.increment(`nomad.raft.state.${role}`),
    compaction: { ...DEFAULT_COMPACTION, ...settings.compaction },
    timing: { ...DEFAULT_TIMING, tickMs: DEFAULT_TIMING.tickMs * configuration.settings.server.raft_multiplier },
  });
  disk.firstCatchUp.watch(raft, wireClock);
  const stateComparison = new StateComparison({
    id: directory.nodeId,
    state: disk.state,
    raft,
    call: transport.call.bind(transport),
    clock: wireClock,
    logger,
    intervalMs: configuration.settings.server.state_comparison_interval,
    followerRuns: () => followerRuns(raft, late.membership),
  });
  const source = { isLeader: () => raft.isLeader(), hasDiverged: stateComparison.hasDiverged };
  peerRoutes.set(STATE_TRANSFER_PATH, serveState({ log: disk.log, stateMachine: disk.state, ...source }));
  peerRoutes.set(STATE_COMPARISON_PATH, (body) => stateComparison.respond(body));
  return { transport, peerRoutes, raft, stateComparison };
}

/** Creates and connects the parts. Nothing listens or runs yet. */
function assemble(parts: AgentParts, disk: Disk, client: () => Client | undefined) {
  const { configuration, clock, random, tls } = parts;
  const settings = must(configuration.server, "the caller has checked");
  const metrics = new MetricsRegistry(clock);
  const late: LateBound = {};
  const { transport, peerRoutes, raft, stateComparison } = makeRaft(parts, disk, settings, late, metrics);
  const membership = (late.membership = makeMembership(parts, settings, disk, raft));
  const reconciler = makeReconciler({ parts, disk, raft, membership, stateComparison }, () => context);
  const operations = makeOperations({ parts, raft, membership, reconciler });
  const nodeAgents = makeNodeForwarder(parts, client);
  const forwarder: RegionForwarder = new RegionForwarder({
    region: configuration.region,
    regionServers: (region) => serversOf(context, region),
    random,
    tls,
    probes: true,
  });
  const forward: RegionForwarder["forward"] = (request, region) =>
    sendThroughAnyServer(context, forwarder.own.forward, request, region);
  const regions = regionCalls({ forward }, () => regionsOf(membership, disk.state));
  const { context, loops, problems, images } = makeContext({
    peers: { transport, routes: peerRoutes },
    parts,
    settings,
    state: disk.state,
    hasCaughtUp: disk.firstCatchUp.isDone,
    stateComparison,
    raft,
    membership,
    metrics,
    operations,
    nodeAgents,
    regions,
    client,
    keyring: new Keyring(disk.state, disk.keys),
    gossipKeys: disk.gossipKeys,
    forwardToRegion: forward,
  });
  const { consul, controller, apis, http, middleware } = makeApis(parts, client, membership, {
    context,
    access: makeAccess(parts, { state: disk.state, raft, verifier: context.identities }),
    callLeader: (request) => transport.call(raft.leaderId(), toWireRequest(request), request.signal),
    forwardToRegion: async (request, region) => {
      const response = await forwarder.forward(request, region);
      if (response.status === 403) refuseLocalToken(context, request, region);
      return response;
    },
  });
  const { telemetry } = parts.configuration.settings;
  const jobSummaries = { withoutDispatched: telemetry.disable_dispatched_job_summary_metrics };
  registerServerGauges(metrics, { context, raft, loops, jobSummaries, waitingQueries: () => apis.waiting });
  registerClientGauges(metrics, client, telemetry, clock);
  registerStateSizeGauges(context, metrics, parts.directory.path);
  registerCertificateGauge(metrics, parts);
  late.apis = apis;
  late.http = http;
  const own = { context, raft, stateComparison, membership, metrics, loops, operations, reconciler, problems };
  return { ...own, images, forwarder, nodeAgents, http, middleware, consul, controller };
}

/** Creates the three APIs and the HTTP server. */
function makeApis(
  parts: AgentParts,
  client: () => Client | undefined,
  membership: Membership,
  shared: SharedApiDependencies,
) {
  const { leader_wait: leaderWaitMs } = parts.configuration.settings.server;
  const pipeline = new Pipeline({ handlers, ...shared, leaderWaitMs });
  const consul = makeConsulApi(parts, shared, leaderWaitMs, client);
  const controller = makeControllerApi(parts, shared, leaderWaitMs);
  const apis = new Apis(
    pipeline,
    {
      [CONSUL_PREFIX]: consul.pipeline,
      ...(controller === undefined ? {} : { [CONTROLLER_PREFIX]: controller.pipeline }),
    },
    { [CONSUL_AGENT_PREFIX]: consul.middleware },
  );
  const requests = withLocalNode(apis, client, parts.configuration.region);
  const isFromNode = (request: ApiRequest): boolean =>
    isNodeProof(shared.context.state, request.header(NODE_PROOF_HEADER));
  const api = {
    ...parts.listener,
    pipeline: parts.audit?.wrap(requests, shared.access, isFromNode) ?? requests,
    logger: parts.logger,
  };
  const foreignNodes = new ForeignNodeGuard(shared.context, membership);
  const rpcPort = new RpcPortGuard(shared.context.state);
  const refuse = (message: IncomingMessage) =>
    refuseIfForOtherNode(message, client()) ??
    foreignNodes.refuse(message) ??
    rpcPort.refuse(message) ??
    probeResponse(message, shared.context);
  parts.listener.limiter?.exempt((message) => isFromOtherRegion(message, membership, parts.tls?.settings.managed));
  const http = createHttpServer({ ...api, refuse, mounts: webInterface() });
  return { consul, controller, apis, http, middleware: createEmbeddedMiddleware(api) };
}

/** The forwarder to node agents. Requests for this process's own node are served in-process. */
function makeNodeForwarder({ configuration, tls }: AgentParts, client: () => Client | undefined): NodeForwarder {
  return new NodeForwarder({
    region: configuration.region,
    tls,
    localHandler: (node) => {
      const own = client();
      return own !== undefined && nodeOf(own)?.ID === node.ID ? (request) => serveOnNode(own, request) : undefined;
    },
  });
}

/** See `StateComparisonOptions.followerRuns`. */
function followerRuns(raft: RaftDriver, membership: Membership | undefined): string[] {
  if (membership === undefined || !raft.isLeader()) return [];
  const progress = raft.status()?.progress;
  return membership
    .members()
    .filter(({ id }) => id !== membership.self().id && progress?.get(raftIdOf(id))?.state === ProgressState.replicate)
    .map(({ id, incarnation }) => `${id} ${incarnation}`);
}
