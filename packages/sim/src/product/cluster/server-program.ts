import { CONSUL_PREFIX } from "@steppe/api";
import { ConsulApi } from "@steppe/consul";
import { type LeaderLoops, PROBLEM_INTERVAL_MS, QuorumAlert } from "@steppe/leader";
import { handlers, type NomadContext, type ProblemMonitor } from "@steppe/nomad";
import {
  clusterOf,
  fetchState,
  keepFormatCurrent,
  makePropose,
  type Propose,
  type RaftDriver,
  recordClusterIdentity,
  type RecoveredCluster,
  recoverRestore,
  replaceServers,
  replayCommitted,
  requiredLogVersion,
  routePeerRequests,
  serveState,
  STATE_TRANSFER_PATH,
} from "@steppe/peers";
import {
  type ApiRequest,
  Apis,
  fromWireRequest,
  openAccess,
  Pipeline,
  toWireRequest,
  withChanges,
} from "@steppe/pipeline";
import { errorMessage, inBackground, type Logger, must, sleep } from "@steppe/shared";
import type { CommandName } from "@steppe/state";

import type { Network } from "../../network.js";
import type { OpenedServer, ServerProgram, SimulatedServer } from "../../server.js";
import { callPeer } from "./peer-calls.js";
import { type ContextParts, makeContext } from "./server-context.js";

/** As with `raft_multiplier = 4` and a shorter election timeout. Raft's ticks are most of a run's events. */
const TIMING = { tickMs: 200, heartbeatTicks: 1, electionTicks: 10, leaseTicks: 4 };
const RETRY_MS = 250;

/** What a server's machine has besides its log and its state. */
export interface Installation {
  readonly keys: ContextParts["keys"];
  /** The log version of the installed release. */
  logVersion: number;
  dataFormat: number;
  /** The next start finds a peers file that lists only this server. */
  hasPeersFile: boolean;
  recovered?: RecoveredCluster;
  quorumAlert?: string;
}

export interface Surroundings extends Pick<
  ContextParts,
  | "acme"
  | "backups"
  | "hasFastCollector"
  | "hasStoredImages"
  | "members"
  | "nodeAgents"
  | "random"
  | "region"
  | "sendAlertRequest"
> {
  readonly network: Network;
  readonly accepts: (peer: number) => boolean;
  readonly onPropose: (name: CommandName, payload: unknown) => void;
  /** `isIndexNew`: the caller has got an index above that of the state on which it proposed. */
  readonly onApplied: (name: CommandName, isIndexNew: boolean) => void;
}

/** One process of a server: the real start-up, APIs and leader loops. */
export class ProductServer implements ServerProgram {
  readonly timing = TIMING;
  readonly onRequest: ServerProgram["onRequest"];
  readonly accepts: Surroundings["accepts"];
  /** The release of this process, whatever has been installed since it started. */
  readonly logVersion: number;
  readonly opened: OpenedServer;
  /** Set once Raft is about to start. */
  parts: { readonly context: NomadContext; readonly loops: LeaderLoops; readonly apis: Apis } | undefined;
  readonly #server: SimulatedServer;
  readonly #installation: Installation;
  readonly #around: Surroundings;

  constructor(server: SimulatedServer, opened: OpenedServer, installation: Installation, around: Surroundings) {
    this.#server = server;
    this.opened = opened;
    this.#installation = installation;
    this.#around = around;
    this.accepts = around.accepts;
    this.logVersion = installation.logVersion;
    const source = { ...opened, isLeader: () => server.driver?.isLeader() === true, hasDiverged: () => false };
    this.onRequest = routePeerRequests(new Map([[STATE_TRANSFER_PATH, serveState(source)]]), (request, call) =>
      must(this.parts, "Raft has started").apis.handle(fromWireRequest(request, call)),
    );
  }

  /** The cluster that this server names when it connects to another. */
  get cluster(): string {
    return this.#installation.recovered?.cluster ?? clusterOf(this.opened.state);
  }

  /** Brings the state up to the log, in the order in which the agent does. @throws `stateUnavailable` */
  async openDisk(): Promise<void> {
    const { log, rows, state, stateMachine } = this.opened;
    const installation = this.#installation;
    await recoverRestore(log, state.appliedIndex);
    if (state.appliedIndex < log.firstIndex() - 1) {
      const call = callPeer.bind(undefined, this.#around.network, this.#caller);
      await fetchState({ ...this.opened, self: this.#server.raftId, call });
    }
    if (installation.hasPeersFile) {
      const recovery = { log, stateMachine, syncState: () => rows.sync(), cluster: () => clusterOf(state) };
      await replaceServers(recovery, [this.#server.address], (identity) => void (installation.recovered = identity));
      installation.hasPeersFile = false;
    }
    await replayCommitted(log, stateMachine);
    const raiseFormat = (format: number): Promise<void> => Promise.resolve(void (installation.dataFormat = format));
    await keepFormatCurrent({ raiseFormat }, state, (error) => this.#around.network.world.fail(error));
  }

  attach(raft: RaftDriver): void {
    const { network, members } = this.#around;
    const { context, loops, monitor } = makeContext({
      ...this.#around,
      ...this.opened,
      members: { ...members, self: () => ({ ...members.self(), cluster: this.cluster }) },
      address: this.#server.address,
      keys: this.#installation.keys,
      raft,
      propose: this.#propose(raft),
      logger: this.#logger(),
    });
    const callLeader = (request: ApiRequest) =>
      callPeer(network, this.#caller, raft.leaderId(), toWireRequest(request), request.signal);
    const shared = { context, access: openAccess, forwardToRegion: () => Promise.reject(new Error("no region")) };
    const consul = new ConsulApi({
      ...shared,
      callLeader: (request) => callLeader(withChanges(request, { path: CONSUL_PREFIX + request.path })),
      host: "",
      port: 0,
      directory: "",
      nodeName: this.#server.name,
      address: "",
    });
    const apis = new Apis(new Pipeline({ ...shared, handlers, callLeader }), { [CONSUL_PREFIX]: consul.pipeline });
    this.parts = { context, loops, apis };
    if (context.sendAlertRequest) inBackground(this.#watchQuorum(context, monitor));
    raft.onLeadership((leading) => {
      if (leading) loops.start();
      else loops.stop();
      if (leading) inBackground(this.#recordIdentity(context));
    });
  }

  get #caller() {
    return { id: this.#server.raftId, process: this.opened.process };
  }

  #propose(raft: RaftDriver): Propose {
    const { members, onPropose, onApplied } = this.#around;
    const { state } = this.opened;
    const olderThan = (version: number, ids: readonly string[]): string | undefined =>
      version > requiredLogVersion(state) ? ids.find((id) => (members.logVersionOf(id) ?? 1) < version) : undefined;
    const propose = makePropose(raft, { olderThan }, state);
    return async (name, payload, options) => {
      const indexBefore = state.index;
      onPropose(name, payload);
      const outcome = await propose(name, payload, options);
      onApplied(name, outcome.index > indexBefore);
      return outcome;
    };
  }

  async #watchQuorum(context: NomadContext, monitor: ProblemMonitor): Promise<never> {
    const installation = this.#installation;
    const alert = new QuorumAlert(context, {
      read: () => Promise.resolve(installation.quorumAlert),
      write: (text) => Promise.resolve(void (installation.quorumAlert = text)),
    });
    for (const { signal } = new AbortController(); ; await alert.step(monitor.quorum(), signal))
      await sleep(context.clock, PROBLEM_INTERVAL_MS);
  }

  async #recordIdentity(context: NomadContext): Promise<void> {
    const { raft, clock, logger } = context;
    for (const term = raft.term(); raft.isLeader() && raft.term() === term; await sleep(clock, RETRY_MS)) {
      try {
        return await recordClusterIdentity(context, this.cluster || undefined, this.#installation.recovered);
      } catch (error) {
        logger.warn(`cannot record the cluster's ID yet: ${errorMessage(error)}`);
      }
    }
  }

  /** Handlers and loops log an error only for a bug in their own code. */
  #logger(): Logger {
    const { world } = this.#around.network;
    const line = (text: string, fields?: object): string =>
      `${this.#server.name} ${text} ${fields ? JSON.stringify(fields) : ""}`;
    const trace = (text: string, fields?: object): void => world.trace(line(text, fields));
    const error = (text: string, fields?: object): void => world.fail(line(text, fields));
    return { debug: () => undefined, info: trace, warn: trace, error };
  }
}
