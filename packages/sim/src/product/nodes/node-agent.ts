import { nodeInstance } from "@steppe/api";
import {
  AllocationSet,
  type Connection,
  connectOver,
  csiVolumeHook,
  dependenciesHook,
  DisconnectGuard,
  followServers,
  interruptAllocations,
  previousAllocationHook,
  type RunnerContext,
  servicesHook,
  templatesHook,
  type TemplateStorage,
  type VolumeContext,
  volumesHook,
} from "@steppe/client";
import { type Clock, inBackground, type Logger } from "@steppe/shared";
import type { Node } from "@steppe/structs";

import type { SimulatedProcess } from "../../process.js";
import { SimulatedHttpClient } from "../cluster/http-client.js";
import { httpAddressOf } from "../cluster/server-context.js";
import type { Servers } from "../cluster/servers.js";
import { SimulatedJournal, simulatedRecords } from "./agent-disk.js";
import { simulatedClusterNetwork } from "./cluster-network.js";
import { DIRECTORIES, SimulatedDirectory } from "./directory.js";
import { SimulatedDriver } from "./driver.js";
import type { Machine } from "./machine.js";
import { simulatedMounts } from "./mounts.js";
import { describeNode } from "./node-row.js";
import type { StorageSystem } from "./storage-system.js";

const DRIVERS = ["raw_exec", "docker"] as const;
const WRITE_MS = 1;
const REPORT_MS = 5000;
const CONTACT_PATH = /^\/v1\/node\/[^/]+\/(register|heartbeat)\b/;

interface Surroundings {
  readonly servers: Servers;
  readonly storage: StorageSystem;
  readonly mountsHostVolumes: boolean | undefined;
  readonly recall: Parameters<typeof simulatedClusterNetwork>[0]["recall"];
}

/**
 * One process of a node agent. Its registration, its reports, its runners, and its hooks for predecessors,
 * dependencies, volumes, templates and services are the real ones. Its driver and its files are simulated.
 */
export class SimulatedNodeAgent {
  readonly process: SimulatedProcess;
  readonly allocations: AllocationSet;
  readonly csi: VolumeContext["csi"];
  readonly instanceId: string;
  readonly #machine: Machine;
  readonly #storage: StorageSystem;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #journal: SimulatedJournal;
  readonly #connection: Connection;
  readonly #clusterNetwork: ReturnType<typeof simulatedClusterNetwork>;
  readonly #killRules: Pick<RunnerContext, "drivers" | "maxKillTimeoutMs">;
  #row: Node;
  #watch: ReturnType<typeof followServers> | undefined;

  constructor(machine: Machine, { servers, storage, mountsHostVolumes, recall }: Surroundings) {
    const { random, settings } = machine;
    const process = (this.process = machine.newProcess());
    const clock = (this.#clock = process.clock());
    const logger = (this.#logger = loggerOf(machine, servers));
    this.#machine = machine;
    this.#storage = storage;
    const [location, unique] = [settings.id.slice(0, 8), random.uuid().slice(0, 8)];
    this.instanceId = nodeInstance({ startedMs: clock.nowMs(), location, random: unique });
    this.#row = this.#describeNode();
    this.#journal = new SimulatedJournal(machine, process);
    this.csi = simulatedMounts(machine, process, storage);
    const common = { node: () => this.#row, clock, random, logger };
    const { pool, services, queue } = (this.#connection = this.#connect(servers));
    const connection = this.#connection;
    this.#clusterNetwork = simulatedClusterNetwork({ machine, process, connection, recall, clock, random, logger });
    const hookContext: VolumeContext = {
      ...common,
      config: {},
      pool,
      csi: this.csi,
      registerServices: (id, rows, stale) => services.set(id, rows, stale),
      consul: undefined,
      sockaddr: undefined,
    };
    const drivers = new Map(DRIVERS.map((name) => [name, new SimulatedDriver(name, machine, process)]));
    this.#killRules = { drivers, maxKillTimeoutMs: 30_000 };
    const context = {
      ...common,
      ...DIRECTORIES,
      region: servers.region,
      ...this.#killRules,
      hooks: [
        previousAllocationHook(hookContext),
        dependenciesHook(hookContext),
        this.#clusterNetwork.hook,
        csiVolumeHook(hookContext),
        ...(mountsHostVolumes ? [volumesHook(hookContext)] : []),
        templatesHook(hookContext, ({ allocation }) => this.#templateStorage(allocation.ID)),
        servicesHook(hookContext),
      ],
      hostVariables: {},
      servicesSent: () => services.drain(REPORT_MS),
      outageMs: () => this.#connection.registration.outageMs,
      ordersRestarts: () => this.#connection.registration.ordersRestarts,
      rotator: { add: () => undefined, remove: () => undefined },
      logTimes: { add: () => Promise.resolve(), remove: () => Promise.resolve() },
      store: this.#journal,
      records: simulatedRecords(machine.records, process),
      directoryOf: (allocationId: string) => new SimulatedDirectory(allocationId, machine, process),
    };
    this.allocations = new AllocationSet({ context, queue, keepTerminal: 3, onDiskFull: () => undefined });
  }

  async start(): Promise<void> {
    const { allocations } = this;
    const { registration } = this.#connection;
    const sources = { clock: this.#clock, random: this.#machine.random, logger: this.#logger };
    const watch = followServers({ ...sources, ...this.#connection, nodeId: this.#row.ID, allocations });
    await allocations.restore(this.#journal.entries(), ({ isKnown }) =>
      Promise.resolve(this.#machine.killUnknown(isKnown)),
    );
    this.#watch = watch;
    registration.start();
    this.#clusterNetwork.start();
    const watchdog = this.#machine.watchdog.connect(this.process);
    new DisconnectGuard({ ...sources, ...this.#killRules, allocations, registration, watch, watchdog }).start();
    inBackground(registration.ready.then(() => watch.start()));
  }

  /** Resolves when the machine may go off. An agent that is still starting just exits. */
  async shutDown(): Promise<void> {
    if (!this.#watch) return;
    const { registration, queue, services } = this.#connection;
    const announced = registration.announceShutdown(REPORT_MS);
    await this.#watch.stop();
    const reported = () => Promise.all([queue.drain(REPORT_MS), services.drain(REPORT_MS)]);
    await interruptAllocations(this.allocations.values(), {
      registration,
      reported,
      clock: this.#clock,
      logger: this.#logger,
    });
    await Promise.all([announced, reported()]);
  }

  /** Call this after a change of the machine's settings. */
  fingerprintAgain(): void {
    this.#row = this.#describeNode();
    this.#connection.registration.renew();
  }

  #describeNode(): Node {
    const { name, address, settings, engine } = this.#machine;
    const { hasController } = this.#storage;
    return describeNode(name, address, settings, { hasController, isEngineUp: engine.isUp });
  }

  #connect(servers: Servers): Connection {
    const machine = this.#machine;
    const { random, settings } = machine;
    const [clock, logger] = [this.#clock, this.#logger];
    const transport = new SimulatedHttpClient(servers, this.process, random, () => machine.isCutOff);
    const { world } = servers.environment;
    machine.agentStartedMs = world.nowMs;
    transport.onSuccess = ({ path }) => {
      if (CONTACT_PATH.test(path)) machine.contactsMs.push(world.nowMs);
    };
    const done = (): Promise<void> => Promise.resolve();
    const refuse = (reason: string): Promise<void> => Promise.resolve(logger.error(`is refused: ${reason}`));
    return connectOver(
      { servers: () => servers.all.map(({ address }) => httpAddressOf(address)), clock, random, logger },
      {
        identity: { nodeId: settings.id, secretId: settings.secret },
        node: () => this.#row,
        transport,
        queries: transport,
        wireClock: clock,
        proof: { credentials: () => ({}), renewalRequest: () => ({}), accept: done },
        cluster: {
          headers: () => ({}),
          conflict: undefined,
          checkCaller: () => undefined,
          accepted: ({ FormerClusters }) => Promise.resolve(void (machine.formerClusters = FormerClusters ?? [])),
          refused: () => undefined,
        },
        instance: { id: this.instanceId, refusal: undefined, refuse },
      },
    );
  }

  #templateStorage(allocationId: string): TemplateStorage {
    const { files } = this.#machine;
    return {
      source: ({ EmbeddedTmpl }) => Promise.resolve(EmbeddedTmpl),
      current: () => Promise.resolve(files.get(allocationId)),
      exists: () => files.has(allocationId),
      write: (_template, text) => this.process.sleep(WRITE_MS).then(() => void files.set(allocationId, text)),
      readable: (name) => name,
    };
  }
}

/** An agent with a sound disk logs an error only for a bug of its own. */
export function loggerOf({ name }: Machine, { environment: { world } }: Servers): Logger {
  const line = (text: string, fields: Record<string, unknown> = {}): string =>
    `${name} ${text} ${JSON.stringify(fields, (_key, value: unknown) => (value instanceof Error ? value.stack : value))}`;
  const trace = (text: string, fields?: Record<string, unknown>): void => world.trace(line(text, fields));
  return { debug: () => undefined, info: trace, warn: trace, error: (text, fields) => world.fail(line(text, fields)) };
}
