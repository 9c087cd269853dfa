import type { LeaderContext } from "@steppe/leader";
import {
  type ApiRequest,
  type ApiResponse,
  Consistency,
  type ConsistencyMode,
  LeaderCalls,
  makeRequest,
} from "@steppe/pipeline";
import { type Clock, errorMessage, type Logger, type Random, SteppeError } from "@steppe/shared";
import { RaftDriver, type RaftDriverOptions, raftIdOf, type ServerAddress } from "@steppe/peers";
import { encodeCommand, StateStore } from "@steppe/state";
import { type LogStore, openLogStore, openRowStore, type RowStore } from "@steppe/storage";

import type { Checker } from "./checker.js";
import { type CrashKind, SimulatedDisk } from "./disk.js";
import type { Faults } from "./faults.js";
import { runLeaderLoops } from "./leader-loops.js";
import type { Network } from "./network.js";
import { type MachineClock, SimulatedProcess } from "./process.js";
import { simulatedFiles } from "./snapshot-files.js";
import { ObservedStateMachine } from "./state-machine.js";
import { SimulatedTransport } from "./transport.js";
import { Violation } from "./violation.js";
import type { World } from "./world.js";

/** Kept small, so that lagging followers are sent entries that have to be read from disk. */
const LOG_MEMORY_BYTES = 4 * 1024;
const LEADER_WAIT_MS = 3000;
const INSTALL_DOWN_MS = 1000;
/** An upper bound on the number of writes in one snapshot installation. */
const INSTALL_WRITES = 8;

/** What all servers of a simulation share. */
export interface Environment {
  readonly world: World;
  readonly network: Network;
  /** For servers that are added from now on. */
  checker: Checker;
  readonly faults: Faults;
  /** All servers, including crashed and removed ones. */
  readonly servers: () => readonly SimulatedServer[];
  /** Prepares what a server runs on top of Raft. Resolves with undefined if the process is to exit instead. */
  readonly loadProgram?: (server: SimulatedServer, opened: OpenedServer) => Promise<ServerProgram | undefined>;
}

/** A process that has loaded its disk, and has not started Raft yet. */
export interface OpenedServer {
  readonly process: SimulatedProcess;
  readonly log: LogStore;
  readonly rows: RowStore;
  readonly state: StateStore;
  readonly stateMachine: ObservedStateMachine;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface ServerProgram extends Pick<RaftDriverOptions, "timing" | "onRequest"> {
  readonly accepts: (peer: number) => boolean;
  /** Called before the driver starts. */
  attach(driver: RaftDriver): void;
}

export interface ClientRequest {
  readonly mode: ConsistencyMode;
  readonly key: string;
  /** The value to write. Unless `checkIndex` is null, the row must still have that index. */
  readonly write?: { readonly token: string; readonly checkIndex: number | null };
}

/** For a read, the state's index and the row. For a write, its index. */
export interface ClientResponse {
  readonly index: number;
  readonly token: string | undefined;
  readonly rowIndex: number;
}

/** The objects that live only as long as one process. */
interface Running {
  readonly process: SimulatedProcess;
  readonly driver: RaftDriver;
  readonly state: StateStore;
  readonly log: LogStore;
  readonly consistency: Consistency;
  readonly leaderContext: LeaderContext | undefined;
}

/** A server that runs the real Raft driver, log, state and consistency code on a simulated network, disk and clock. */
export class SimulatedServer {
  readonly address: ServerAddress;
  readonly raftId: number;
  readonly disk: SimulatedDisk;
  readonly machine: MachineClock;
  /** Servers that a recovery with a peers file has parted have different histories, each with its own checker. */
  checker: Checker;
  readonly #environment: Environment;
  readonly #isInitial: boolean;
  #initial: readonly ServerAddress[] | undefined;
  readonly #random: Random;
  #process: SimulatedProcess | undefined;
  #running: Running | undefined;
  #observedTerm = 0;
  #observedIndex = 0;
  #observedLog = { last: 0, term: 0 };
  #installing = false;
  #observedConfiguration: unknown;
  /** The server refused to start on its damaged disk, and will be replaced. */
  diskCorrupt = false;
  /** Permanently removed from the cluster. */
  retired = false;

  constructor(number: number, environment: Environment) {
    const { world, faults } = environment;
    this.#random = world.randomFor(`server ${number}`);
    this.#environment = environment;
    this.checker = environment.checker;
    this.#isInitial = number <= faults.options.servers;
    this.address = { id: this.#random.uuid(), name: `s${number}`, address: `10.0.0.${number}:4647` };
    this.raftId = raftIdOf(this.address.id);
    this.disk = new SimulatedDisk(world, world.randomFor(`disk ${number}`), faults);
    const drift = (world.randomFor(`clock ${number}`).next() * 2 - 1) * (faults.options.driftPercent / 100);
    this.machine = { rate: 1 + drift, wallOffsetMs: 0 };
  }

  get name(): string {
    return this.address.name;
  }

  /** The driver, while the server is running. */
  get driver(): RaftDriver | undefined {
    return this.#running?.driver;
  }

  get state(): StateStore | undefined {
    return this.#running?.state;
  }

  /** The context of the leader loops, if the simulation has nodes. */
  get leaderContext(): LeaderContext | undefined {
    return this.#running?.leaderContext;
  }

  get alive(): boolean {
    return this.#process !== undefined;
  }

  get process(): SimulatedProcess | undefined {
    return this.#process;
  }

  /**
   * Starts a process on this machine as the agent does: loads the disk, then starts Raft. A bootstrap server that died
   * before storing the bootstrap repeats it.
   */
  start(): void {
    if (this.alive || this.diskCorrupt || this.retired) return;
    const process = new SimulatedProcess(this.#environment.world, this.machine, this.#random);
    this.#process = process;
    this.#observedTerm = 0;
    this.#observedIndex = 0;
    this.#observedLog = { last: 0, term: 0 };
    this.#observedConfiguration = undefined;
    this.#trace("starts");
    this.#boot(process).catch((error: unknown) => process.after(0, () => this.#cannotStart(error)));
  }

  async #boot(process: SimulatedProcess): Promise<void> {
    const { network, world, loadProgram } = this.#environment;
    const { checker } = this;
    const bootstrap = this.#bootstrapServers();
    const open = this.disk.opener(process);
    const log = await openLogStore("raft", { open, memoryBytes: LOG_MEMORY_BYTES });
    // A server that opens its log successfully claims that nothing is missing, even on a damaged disk.
    checker.restarted(this.raftId, this.name, log);
    const rows = await openRowStore("state", open);
    const state = new StateStore({ rowStore: rows });
    await state.load();
    checker.state(this.name, state);
    const clock = process.clock();
    const stateMachine = new ObservedStateMachine(this.name, state, checker);
    const opened = { process, log, rows, state, stateMachine, clock, logger: this.#logger() };
    const program = loadProgram && (await loadProgram(this, opened));
    if (loadProgram && !program) return this.#end(process, "killed");
    const driver = new RaftDriver({
      id: this.address.id,
      log,
      stateMachine,
      syncState: () => rows.sync(),
      transport: new SimulatedTransport(this.raftId, process, network, checker, program?.accepts),
      onRequest: program?.onRequest ?? (() => ({ status: 501, headers: {}, body: "" })),
      ...(program?.timing && { timing: program.timing }),
      clock,
      random: world.randomFor(`driver ${this.name} ${world.steps}`),
      logger: this.#logger(),
      snapshotFiles: simulatedFiles(this.disk, process),
      onFatal: (error) => this.#onFatal(process, error),
      compaction: {
        entries: this.#environment.faults.options.compactAfter,
        bytes: 96 * 1024 * 1024,
        keepEntries: Math.floor(this.#environment.faults.options.compactAfter / 4),
      },
    });
    for (const other of this.#environment.servers()) if (!other.retired) introduce(driver, other.address);
    const parts = {
      state,
      clock,
      random: world.randomFor(`leader ${this.name} ${world.steps}`),
      logger: this.#logger(),
    };
    const leaderContext = this.#environment.faults.options.nodes > 0 ? runLeaderLoops(driver, parts) : undefined;
    program?.attach(driver);
    await driver.start(bootstrap);
    const calls = new LeaderCalls((request) => this.#callLeader(process, driver, request), driver, clock);
    const consistency = new Consistency({ raft: driver, calls, clock, leaderWaitMs: LEADER_WAIT_MS });
    if (process.alive) this.#running = { process, driver, state, log, consistency, leaderContext };
    for (const other of this.#environment.servers())
      if (other.driver !== undefined) introduce(other.driver, this.address);
  }

  /** The bootstrap servers, if this server is one of them. */
  #bootstrapServers(): readonly ServerAddress[] | undefined {
    const { servers, faults } = this.#environment;
    if (!this.#isInitial) return undefined;
    return (this.#initial ??= servers()
      .slice(0, faults.options.servers)
      .map(({ address }) => address));
  }

  /** Kills the process, or cuts the machine's power. */
  crash(kind: CrashKind): void {
    const process = this.#process;
    if (process === undefined) return;
    this.#trace(kind === "killed" ? "is killed" : "loses power");
    this.#end(process, kind);
    // Peers notice a dead process because its port closes. A machine without power just stops responding.
    if (kind === "killed") this.#environment.network.processExited(this.raftId);
  }

  /** Switches the machine off for good. */
  retire(): void {
    this.crash("killed");
    this.retired = true;
  }

  /** Shuts the process down gracefully. */
  stop(): void {
    const running = this.#running;
    if (running === undefined) return this.crash("killed");
    this.#trace("is stopped");
    const { process, driver, log } = running;
    this.#running = undefined;
    driver
      .stop()
      .then(() => log.close())
      .catch((error: unknown) => this.#trace(`cannot stop: ${errorMessage(error)}`))
      .finally(() => {
        if (this.#process !== process) return;
        this.#end(process, "killed");
        this.#environment.network.processExited(this.raftId);
      });
  }

  #end(process: SimulatedProcess, kind: CrashKind): void {
    process.kill();
    this.#process = undefined;
    this.#running = undefined;
    this.disk.settle(kind);
  }

  #cannotStart(error: unknown): void {
    if (error instanceof Violation) return this.#environment.world.fail(error);
    const process = this.#process!;
    this.#trace(`refuses to start: ${errorMessage(error)}`);
    if (isDiskError(error)) this.#end(process, "killed");
    else if (this.disk.damaged && isCorruptionError(error)) {
      this.diskCorrupt = true;
      this.#end(process, "killed");
    } else {
      const text = `${this.name} does not start, though its disk is sound: ${errorMessage(error)}`;
      this.#environment.world.fail(new Violation("starts after every crash", text, error));
    }
  }

  #onFatal(process: SimulatedProcess, error: unknown): void {
    if (error instanceof Violation) return this.#environment.world.fail(error);
    const expected = isDiskError(error) || (this.disk.damaged && isCorruptionError(error));
    if (!expected) {
      const text = `${this.name}: ${error instanceof Error ? (error.stack ?? error.message) : String(error)}`;
      return this.#environment.world.fail(new Violation("no invariant broken", text, error));
    }
    this.#trace(`ends itself: ${errorMessage(error)}`);
    // Kill it at once: the process must not do any further work.
    if (this.#process === process) this.#end(process, "killed");
  }

  /** Reports this server's state to the checker after every step. */
  observe(): void {
    const running = this.#running;
    if (running === undefined) return;
    const { driver, log, state } = running;
    const { checker } = this;
    // During a snapshot installation the log lags behind the state.
    if (state.appliedIndex !== this.#observedIndex && log.pendingRestore === undefined) {
      this.#observedIndex = state.appliedIndex;
      checker.knowsMembership(this.name, log.configuration.index, state.appliedIndex);
    }
    this.#observeLog(log);
    this.#crashInInstall(log.pendingRestore !== undefined);
    if (log.configuration !== this.#observedConfiguration) {
      this.#observedConfiguration = log.configuration;
      checker.configuration(log.configuration);
    }
    if (!driver.isLeader() || driver.term() === this.#observedTerm) return;
    this.#observedTerm = driver.term();
    const status = driver.status();
    if (status?.raftState !== "leader") return;
    this.#trace(`leads in term ${status.term}`);
    checker.elected(status, (index) =>
      index < log.firstIndex() || index > log.lastIndex() ? undefined : log.term(index),
    );
  }

  /** Reports new log entries to the checker. */
  #observeLog(log: LogStore): void {
    const { last, term } = this.#observedLog;
    const lastIndex = log.lastIndex();
    if (lastIndex < log.firstIndex()) return;
    if (lastIndex === last && log.term(last) === term) return;
    const appended = last < lastIndex && last >= log.firstIndex() && log.term(last) === term;
    this.#observedLog = { last: lastIndex, term: log.term(lastIndex) };
    this.checker.stored(this.name, log, appended ? last + 1 : log.firstIndex());
  }

  /** Cuts the power between the writes of a snapshot installation, which must be recoverable at every point. */
  #crashInInstall(installing: boolean): void {
    const { world, faults } = this.#environment;
    const begins = installing && !this.#installing;
    this.#installing = installing;
    if (!begins || !faults.chance(this.#random, faults.options.installCrashPercent)) return;
    const process = this.#process;
    this.disk.afterWrites(1 + Math.floor(this.#random.next() * INSTALL_WRITES), () => {
      if (this.#process !== process) return;
      this.crash("powerLoss");
      world.after(INSTALL_DOWN_MS, () => this.start());
    });
  }

  // Requests

  /** Handles a client's request. Rejects with the error that the client would receive. */
  async request(request: ClientRequest): Promise<ClientResponse> {
    const body = Buffer.from(JSON.stringify(request));
    const response = await this.#serve(makeRequest({ method: "PUT", url: "/", body }));
    return readResponse(response);
  }

  /** Serves a request as the HTTP pipeline does, with the same decisions about consistency. */
  async #serve(request: ApiRequest): Promise<ApiResponse> {
    const running = this.#running;
    if (running === undefined) throw new Error("connection refused");
    const { consistency, driver, state } = running;
    const { mode, write, key } = JSON.parse(request.body!.toString()) as ClientRequest;
    if (write === undefined) {
      if (mode === "stale" || (mode === "default" && consistency.hasLeaderLease)) return readRow(state, key);
      const verdict = await consistency.forRead(mode, request, undefined);
      return verdict === "local" ? readRow(state, key) : verdict;
    }
    for (;;) {
      const verdict = await consistency.forWrite(request);
      if (verdict !== "local") return verdict;
      try {
        const data = encodeCommand("metaSet", { key, value: write.token, checkIndex: write.checkIndex });
        const { index } = await driver.propose(data);
        return response({ index, token: write.token, rowIndex: index });
      } catch (error) {
        // Nothing was put into the log.
        if (!(error instanceof SteppeError) || error.code !== "noLeader") throw error;
      }
    }
  }

  /** Forwards a request to the leader over the simulated network. */
  async #callLeader(process: SimulatedProcess, driver: RaftDriver, request: ApiRequest): Promise<ApiResponse> {
    const { network, servers } = this.#environment;
    const leader = driver.leaderId();
    const target = await network.hop(process, this.raftId, leader).catch((error: unknown) => {
      throw new SteppeError("notSent", errorMessage(error), 500);
    });
    return new Promise((resolve) => {
      target.process.after(0, () => {
        const server = servers().find(({ raftId }) => raftId === leader)!;
        server
          .#serve(request)
          .catch(errorResponse)
          .then((found) =>
            network.send(leader, this.raftId, (endpoint) => {
              if (endpoint.process === process) resolve(found);
            }),
          )
          .catch((error: unknown) => this.#environment.world.fail(error));
      });
    });
  }

  #trace(text: string): void {
    this.#environment.world.trace(`${this.name} ${text}`);
  }

  #logger(): Logger {
    const trace = (text: string): void => this.#trace(text);
    return { debug: () => undefined, info: trace, warn: trace, error: trace };
  }
}

/** Gives a driver another server's address, as gossip would. */
function introduce(driver: RaftDriver, { id, name, address }: ServerAddress): void {
  driver.updatePeerAddress(id, name, address);
}

function readRow(state: StateStore, key: string): ApiResponse {
  const row = state.get("meta", key);
  return response({
    index: state.appliedIndex,
    token: row?.Value as string | undefined,
    rowIndex: row?.ModifyIndex ?? 0,
  });
}

function response(found: ClientResponse): ApiResponse {
  return { status: 200, headers: {}, body: JSON.stringify(found) };
}

function errorResponse(error: unknown): ApiResponse {
  const code = error instanceof SteppeError ? error.code : "unknown";
  return { status: 500, headers: {}, body: JSON.stringify({ code, message: errorMessage(error) }) };
}

/** Parses a response as a client would, throwing for an error. */
function readResponse({ status, body }: ApiResponse): ClientResponse {
  if (status === 200) return JSON.parse((body as string).toString()) as ClientResponse;
  const { code, message } = JSON.parse((body as string).toString()) as { code: string; message: string };
  throw new SteppeError(code, message, status);
}

/** The simulated disk refused a write. */
function isDiskError(error: unknown): boolean {
  return error instanceof Error && /input\/output error/.test(error.message);
}

/** Whether the server has detected that its log is damaged. */
function isCorruptionError(error: unknown): boolean {
  return (
    error instanceof SteppeError &&
    ["logHole", "logCorrupt", "logTruncated", "logReadFailed", "stateAhead"].includes(error.code)
  );
}
