import { existsSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import * as path from "node:path";

import { createDrivers, describeDrivers } from "@steppe/drivers";
import { ContainerCgroups, MemoryDirectories } from "@steppe/linux";
import { type Clock, errorMessage, inBackground, type Logger, must, pause } from "@steppe/shared";
import { type Node, nodeToken, USAGE_SLOT_MS } from "@steppe/structs";

import { NodeBackups, type NodeBackupsOptions } from "./backup/node-backups.js";
import type { Client, ClientOptions, ClientStats } from "./client-interface.js";
import { type ClientConfig, inheritedVariables } from "./config/config.js";
import { diskLimits } from "./config/disk-limits.js";
import { CLIENT, type ClientSettings } from "./config/settings.js";
import { ExternalConsul } from "./consul/external-consul.js";
import { LogRotator } from "./directory/log-files.js";
import { LogTimeRecorder } from "./directory/log-time-recorder.js";
import { computedClass } from "./fingerprint/computed-class.js";
import { fingerprintNode, hostVolumes, type NodeDescription } from "./fingerprint/node.js";
import { HOOK_STATE_DIRECTORIES, HOOKS } from "./hook-list.js";
import type { Gauge, HookProvider } from "./hooks/hook.js";
import type { HookFactory, NodeContext } from "./hooks/node-context.js";
import type { NodeRequest, NodeResponse, UPGRADED } from "./http/message.js";
import { ImagePulls } from "./http/image-pulls.js";
import { PortForwards } from "./http/port-forward.js";
import { NodeApi, type NodeApiOptions } from "./http/node-api.js";
import { findNodeNetworks, type NodeNetworks } from "./network/node-networks.js";
import { chooseBridge, withChosenBridge } from "./network/shared-bridge.js";
import { agentNeeds } from "./node/agent-needs.js";
import { AllocationSet } from "./node/allocation-set.js";
import { DeletedLogs } from "./node/deleted-logs.js";
import { followServers } from "./node/follow-servers.js";
import { interruptAllocations } from "./node/machine-shutdown.js";
import { createMonitors } from "./node/monitors.js";
import { NodeMetadata } from "./node/node-metadata.js";
import { drainOwnNode } from "./node/own-drain.js";
import type { AllocationRunner } from "./runners/allocation-runner.js";
import type { AssignmentWatch } from "./servers/assignment-watch.js";
import { connect, type Connection, type OwnNode } from "./servers/connection.js";
import { IdentitySigner } from "./servers/identity-signer.js";
import { imagesOfServers } from "./servers/images.js";
import { hasIdentity, loadIdentity, type NodeIdentity } from "./servers/node-identity.js";
import { NodeProof } from "./servers/node-proof.js";
import { createStandby } from "./standby/access.js";
import type { Standby } from "./standby/standby.js";
import { removeCopiesIn } from "./state/state-file.js";
import { isFromEarlierRelease, StateStore } from "./state/state-store.js";
import { TaskRecords } from "./state/task-records.js";
import { startedTasksOf } from "./tasks/started-tasks.js";
import { HostStatistics } from "./usage/host-statistics.js";
import { UsageHistory } from "./usage/usage-history.js";
import { UsageSampler } from "./usage/usage-sampler.js";
import { HostVolumes, type HostVolumesOptions } from "./volumes/host-volumes.js";
import { NodeWatchdog } from "./watchdog/node-watchdog.js";

/** How long a `pre_stop` command or a shutdown waits for servers that cannot be reached. */
const DEREGISTRATION_WAIT_MS = 5000;

/** The agent serves HTTP requests before its client has started. */
const STATS_BEFORE_START: ClientStats = {
  nodeId: "",
  knownServers: [],
  lastContactMs: undefined,
  heartbeatTtlMs: 0,
  allocations: 0,
  allocationsByStatus: {},
};

const DEFAULT_VERSIONS = { nomad: "1.10.5", steppe: "0.2.0" };
/** How long a stopping agent tries to send its last updates to the servers. */
const FINAL_FLUSH_MS = 3_000;
/** For this long after the start, a shutdown waits for the recovery of tasks. With a broken engine that never ends. */
const RECOVERY_MAX_MS = 10_000;

/** Creates a node agent. It does nothing until `start` is called. */
export function createClient(options: ClientOptions): Client {
  return new NodeAgent(options);
}

/** Holds the node's row, which is replaced on every change. */
interface LiveNode {
  row: Node;
}

/** The components that `start` creates. */
interface Parts extends Connection, ReturnType<typeof createMonitors> {
  identity: NodeIdentity;
  node: LiveNode;
  store: StateStore;
  records: TaskRecords;
  watchdog: NodeWatchdog;
  standby: Standby;
  rotator: LogRotator;
  watch: AssignmentWatch;
  consul: ExternalConsul | undefined;
  hooks: readonly HookProvider[];
  allocations: AllocationSet;
  backups: NodeBackups;
  api: NodeApi;
  history: UsageHistory;
}

class NodeAgent implements Client {
  readonly ready: Promise<void>;
  readonly #options: ClientOptions;
  readonly #cgroups = new ContainerCgroups();
  readonly #ready = Promise.withResolvers<void>();
  #parts: Parts | undefined;
  #stopped: Promise<void> | undefined;
  #restoredAtMs = 0;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.ready = this.#ready.promise;
  }

  get started(): boolean {
    return this.#parts !== undefined;
  }

  get nodeId(): string {
    return this.#running.identity.nodeId;
  }

  get secretId(): string {
    return this.#running.identity.secretId;
  }

  get node(): Node {
    return this.#running.node.row;
  }

  get #running(): Parts {
    return must(this.#parts, "the client has not been started");
  }

  allocation(id: string): AllocationRunner | undefined {
    return this.#running.allocations.get(id);
  }

  allocations(): Iterable<AllocationRunner> {
    return this.#running.allocations.values();
  }

  serve(request: NodeRequest): Promise<NodeResponse | typeof UPGRADED> {
    return this.#running.api.serve(request);
  }

  checkCaller(raftClusterId: string | undefined): void {
    this.#running.cluster.checkCaller(raftClusterId);
  }

  async start(): Promise<void> {
    const parts = await this.#assemble();
    this.#parts = parts;
    parts.rotator.start();
    // Restore before contacting a server, because the allocations that it assigns may be running already.
    await parts.allocations.restore(parts.store.entries());
    this.#restoredAtMs = this.#options.clock.monotonicMs();
    // No `await` may come between: a task that the watchdog has stopped would be taken for crashed or finished.
    parts.contact.start();
    parts.consul?.start(parts.node, () => parts.registration.renew());
    await parts.disk.start();
    parts.registration.start();
    parts.drivers.start();
    parts.addresses.start();
    parts.attributes.start();
    parts.history.start();
    parts.firewall.start();
    if (!this.#options.devMode) this.#cgroups.start(this.#options.clock);
    // The servers return assignments only for a registered node.
    inBackground(
      parts.registration.ready.then(() => {
        this.#ready.resolve();
        parts.watch.start();
      }),
    );
  }

  async drain(): Promise<void> {
    if (this.#parts) await drainOwnNode({ ...this.#options, ...this.#parts });
  }

  async announceShutdown(): Promise<void> {
    await this.#parts?.registration.announceShutdown(DEREGISTRATION_WAIT_MS);
  }

  async interruptTasks(): Promise<void> {
    if (!this.#parts) return;
    const { watch, backups, allocations, queue, services, registration, pool } = this.#parts;
    const { clock } = this.#options;
    await watch.stop();
    // A backup may have paused tasks.
    await backups.slots.stop();
    // A task of an earlier agent that has not been found yet would count as stopped.
    const recovered = Promise.all([...allocations.values()].map((runner) => runner.recovered)).then(() => undefined);
    const leftMs = this.#restoredAtMs + RECOVERY_MAX_MS - clock.monotonicMs();
    if (leftMs > 0) await pause(clock, leftMs, new AbortController().signal, recovered);
    const senders = pool.addresses().length > 0 ? [queue, services] : [];
    const reported = () => Promise.all(senders.map((sender) => sender.drain(DEREGISTRATION_WAIT_MS)));
    await interruptAllocations(allocations.values(), { ...this.#options, registration, reported });
  }

  async stop(options: { leaveTasksRunning: boolean }): Promise<void> {
    if (this.#parts) await (this.#stopped ??= this.#stop(this.#parts, options.leaveTasksRunning));
  }

  stats(): ClientStats {
    if (this.#parts === undefined) return STATS_BEFORE_START;
    const { identity, pool, cluster, instance, registration, allocations } = this.#parts;
    const byStatus: Record<string, number> = {};
    for (const runner of allocations.values()) {
      const { status } = runner.status;
      byStatus[status] = (byStatus[status] ?? 0) + 1;
    }
    return {
      nodeId: identity.nodeId,
      conflict: instance.refusal ?? cluster.conflict,
      knownServers: pool.addresses(),
      lastContactMs: registration.lastContactMs,
      heartbeatTtlMs: registration.heartbeatTtlMs,
      allocations: allocations.size,
      allocationsByStatus: byStatus,
    };
  }

  servers(): readonly { address: string; failed: boolean }[] {
    return this.#running.pool.servers();
  }

  gauges(): Promise<Gauge[]> {
    const { api, registration } = this.#running;
    return api.gauges(registration.row);
  }

  async hookMetrics(): Promise<Gauge[]> {
    return (await Promise.all(this.#running.hooks.flatMap((provider) => provider.metrics?.() ?? []))).flat();
  }

  #imageOptions(
    nodeId: string,
    isUpgraded: boolean,
    { disk_min_free_mb: minFreeMB }: ReturnType<typeof CLIENT.settle>,
  ): Pick<Parameters<typeof createDrivers>[0], "imageSource" | "diskThresholds"> {
    const imageSource = imagesOfServers(() => this.#running.pool, nodeId, {
      isUpgraded,
      startedTasks: () => startedTasksOf(this.allocations()),
      onlyTenant: () => this.#parts?.registration.onlyNamespace,
    });
    return { imageSource, diskThresholds: (totalBytes) => diskLimits("bytes", totalBytes, minFreeMB) };
  }

  async #assemble(): Promise<Parts> {
    const { dataDir, region, tls, sockaddr, catalogDns, clock, random, logger, devMode = false } = this.#options;
    const config = { ...(devMode && { network_interface: "lo", disk_min_free_mb: 0 }), ...this.#options.config };
    const settings = CLIENT.settle(config);
    const { clientDirectory, allocationsDirectory, isUpgraded } = await prepareDirectories(dataDir, settings);
    // Unlike the node's ID, this survives the loss of the data directory, so containers and services are still found.
    const owner = `${this.#options.nodeName}:${allocationsDirectory}`;
    const consul = await ExternalConsul.open({ ...this.#options, directory: clientDirectory, owner });
    const identity = await loadIdentity(clientDirectory, random);
    const { proof, ...state } = await openState(config, clientDirectory, clock, logger);
    const ownership = { owner, stateDirectory: path.join(clientDirectory, "state"), cgroups: this.#cgroups };
    const sources = { usesExternalConsul: !!consul, ...this.#imageOptions(identity.nodeId, isUpgraded, settings) };
    const drivers = createDrivers({ ...ownership, ...sources, config, devMode, clock, logger });
    const providersDirectory = path.join(settings.common_plugin_dir || path.join(dataDir, "common_plugins"), "secrets");
    const needs = agentNeeds(this.#options, settings, state.store.entries());
    const networks = findNodeNetworks(withChosenBridge(config, clientDirectory, logger), logger, needs.listeners);
    const machine = { allocationsDirectory, drivers, providersDirectory, networks, needs };
    const stored = { directory: path.join(clientDirectory, "state"), clientDirectory, dataDir, config, clock, logger };
    const changeMeta = (meta: Node["Meta"]): void => changeNode({ ...node.row, Meta: meta });
    const metadata = await NodeMetadata.open({ ...stored, configured: config.meta ?? {}, onChange: changeMeta });
    const { volumes, backups } = await openStorage({
      ...stored,
      node: (): Node => node.row,
      onChange: () => changeNode(volumes.fingerprint(node.row, hostVolumes(config))),
      runners: () => allocations.values(),
      pool: (): Connection["pool"] => pool,
    });
    const changeNode = (row: Node): void => {
      node.row = { ...row, ComputedClass: computedClass(row) };
      registration.renew();
    };
    const node = { row: await this.#describe({ ...config, meta: metadata.meta }, identity, machine, volumes) };
    consul?.describe(node);
    const hasAllocations = (): boolean => [...this.allocations()].some((runner) => !runner.terminal);
    const own = { identity, node: () => node.row, proof, directory: clientDirectory, hasAllocations };
    const contact = await this.#connect({ ...own, changeNode });
    const { pool, registration, queue, services, standby } = contact;
    const logs = { rotator: new LogRotator({ clock, logger }), logTimes: new LogTimeRecorder({ clock, logger }) };
    const common = { ...state, clientDirectory, node: () => node.row, region, drivers, consul, clock, random, logger };
    const given = { ...machine, tls, sockaddr, catalogDns, config, changeNode, pool, standby, pauses: backups.pauses };
    const nodeContext: NodeContext = {
      ...common,
      ...given,
      networks: await machine.networks,
      consulToken: nodeToken(identity.nodeId, identity.secretId),
      signer: new IdentitySigner(pool, identity.nodeId, clock),
      registerServices: (id, rows, stale) => services.set(id, rows, stale),
      firewall: () => this.#parts?.firewall,
      onClusterNetwork: (onClusterNetwork) => registration.listen({ onClusterNetwork }),
    };
    const hooks = await createHooks(this.#options.hooks ?? HOOKS, nodeContext);
    const context = {
      ...common,
      hooks,
      allocationsDirectory,
      driversDirectory: path.join(clientDirectory, "drivers"),
      servicesSent: () => services.drain(DEREGISTRATION_WAIT_MS),
      outageMs: () => registration.outageMs,
      ordersRestarts: () => registration.ordersRestarts,
      maxKillTimeoutMs: settings.max_kill_timeout,
      hostVariables: inheritedVariables(config, process.env),
      ...logs,
    };
    const disk = { keepTerminal: settings.gc_max_allocs, onDiskFull: (): void => inBackground(monitors.disk.check()) };
    const allocations = new AllocationSet({ ...state, context, queue, ...disk });
    const watch = followServers({ ...this.#options, ...contact, nodeId: identity.nodeId, allocations });
    const shared = { backups, config, allocations, hooks, node };
    const http = makeNodeApi({ ...nodeContext, ...shared, ...contact, ...state, metadata, proof, volumes });
    const monitors = createMonitors({ ...nodeContext, ...shared, ...state, registration, watch, dataDir });
    return { ...contact, ...state, ...logs, identity, node, consul, hooks, watch, allocations, ...http, ...monitors };
  }

  async #connect(own: OwnNode & Pick<NodeContext, "changeNode">): Promise<Connection & Pick<Parts, "standby">> {
    const contact = await connect(this.#options, own);
    return { ...contact, standby: createStandby({ ...this.#options, ...own, pool: contact.pool }) };
  }

  async #describe(
    config: ClientConfig,
    identity: NodeIdentity,
    machine: Pick<NodeDescription, "allocationsDirectory" | "drivers" | "providersDirectory" | "needs"> & {
      networks: Promise<NodeNetworks>;
    },
    volumes: HostVolumes,
  ): Promise<Node> {
    const { nodeName, region, datacenter, httpAdvertiseAddress, tlsEnabled, versions, clock } = this.#options;
    const found = await fingerprintNode({
      ...machine,
      config,
      identity,
      name: nodeName,
      region,
      datacenter,
      httpAddress: httpAdvertiseAddress,
      tlsEnabled: tlsEnabled === true,
      versions: versions ?? DEFAULT_VERSIONS,
      revision: this.#options.revision ?? "",
      nowMs: clock.nowMs(),
    });
    this.#options.logger.info(describeDrivers(found.Drivers ?? {}));
    const row = volumes.fingerprint(found, hostVolumes(config));
    return { ...row, ComputedClass: computedClass(row) };
  }

  async #stop(parts: Parts, leaveTasksRunning: boolean): Promise<void> {
    const { registration, watch, queue, services, allocations, rotator, store, transport } = parts;
    parts.drivers.stop();
    parts.addresses.stop();
    parts.attributes.stop();
    parts.contact.stop();
    parts.history.stop();
    this.#cgroups.stop();
    await parts.disk.stop();
    await parts.firewall.stop();
    await parts.backups.slots.stop();
    await watch.stop();
    if (leaveTasksRunning) allocations.detachAll();
    else await allocations.stopAll();
    await Promise.all([
      Promise.all(parts.hooks.flatMap((hook) => hook.close?.() ?? [])).finally(() => parts.standby.close()),
      queue.drain(FINAL_FLUSH_MS),
      services.drain(FINAL_FLUSH_MS),
      parts.consul?.stop(FINAL_FLUSH_MS),
    ]);
    await Promise.all([registration.stop(), queue.stop(), services.stop()]);
    await parts.watchdog.close();
    rotator.stop();
    await allocations.close();
    // A full disk must not keep the agent from stopping. The next agent finds the tasks through their supervisors.
    for (const state of [store, parts.records])
      await state
        .close()
        .catch((error: unknown) =>
          this.#options.logger.error("cannot save the client's state", { error: errorMessage(error) }),
        );
    transport.close();
    parts.queries.close();
  }
}

type StorageParts = Omit<NodeBackupsOptions, "volumes" | "volumesDirectory" | "minFreeMB"> &
  Pick<HostVolumesOptions, "directory" | "onChange" | "logger"> & { config: ClientConfig; dataDir: string };

async function openStorage({ config, dataDir, ...parts }: StorageParts) {
  const volumesDirectory = CLIENT.settle(config).host_volumes_dir || path.join(dataDir, "host_volumes");
  const volumes = await HostVolumes.open({ ...parts, volumesDirectory });
  const backups = new NodeBackups({ ...parts, volumesDirectory, volumes, minFreeMB: config.disk_min_free_mb });
  await backups.recover();
  return { volumes, backups };
}

async function createHooks(factories: readonly HookFactory[], node: NodeContext): Promise<HookProvider[]> {
  const providersByRow = await Promise.all(factories.map(async (create) => await create(node)));
  return providersByRow.flat();
}

/** Call this before any state is read, and before the journal is written again. */
async function prepareDirectories(
  dataDir: string,
  settings: ClientSettings,
): Promise<{ clientDirectory: string; allocationsDirectory: string; isUpgraded: boolean }> {
  const clientDirectory = settings.state_dir || path.join(dataDir, "client");
  const allocationsDirectory = settings.alloc_dir || path.join(dataDir, "alloc");
  // Tasks can run as any user, and must be able to traverse this directory but not to list it.
  await mkdir(allocationsDirectory, { recursive: true, mode: 0o711 });
  if (!hasIdentity(clientDirectory)) await chooseBridge(clientDirectory);
  const marker = path.join(clientDirectory, "state", "upgraded");
  const isFirstStart = await isFromEarlierRelease(path.dirname(marker));
  if (isFirstStart) {
    // The engine may respond only to a later agent. A full disk must not stop this one.
    await writeFile(marker, "").catch(() => undefined);
    for (const name of [".", "state", ...HOOK_STATE_DIRECTORIES])
      await removeCopiesIn(path.join(clientDirectory, name));
  }
  return { clientDirectory, allocationsDirectory, isUpgraded: isFirstStart || existsSync(marker) };
}

/** The introduction token comes from the configuration, the environment, or a file in `state`, in this order. */
async function openState(config: ClientConfig, clientDirectory: string, clock: Clock, logger: Logger) {
  const directory = path.join(clientDirectory, "state");
  const introduction = config.intro_token || process.env["NOMAD_CLIENT_INTRO_TOKEN"] || "";
  const proof = await NodeProof.open({ directory, introduction, clock });
  const inMemory = CLIENT.settle(config).secrets_in_memory;
  const memory = new MemoryDirectories(inMemory ? undefined : "client.secrets_in_memory is false");
  const records = await TaskRecords.open({ directory: path.join(clientDirectory, "secrets"), memory, logger });
  const deletedLogs = await DeletedLogs.open(path.join(clientDirectory, "deleted-logs.json"));
  const store = await StateStore.open(directory, logger);
  const watchdog = await NodeWatchdog.open(path.join(clientDirectory, "watchdog"), clock, logger);
  return { proof, memory, records, deletedLogs, store, watchdog };
}

interface NodeApiParts extends Omit<
  NodeApiOptions,
  "host" | "sampler" | "history" | "images" | "ports" | "execDisabled"
> {
  networks: NodeContext["networks"];
  node: LiveNode;
  backups: NodeBackups;
  config: ClientConfig;
  allocationsDirectory: string;
}

function makeNodeApi(options: NodeApiParts): Pick<Parts, "api" | "history" | "backups"> {
  const { node, config, allocations, allocationsDirectory, clock, logger } = options;
  const coreMHz = (): number => {
    const { CpuShares: totalMHz, TotalCpuCores: cores } = node.row.NodeResources.Cpu;
    return totalMHz / Math.max(1, cores);
  };
  const maxAgeMs = 2 * USAGE_SLOT_MS;
  const history = new UsageHistory({
    allocations: () => allocations.values(),
    host: new HostStatistics({ clock, coreMHz, allocationsDirectory, maxAgeMs }),
    sampler: new UsageSampler(clock, coreMHz, maxAgeMs),
    clock,
    logger,
  });
  const api = new NodeApi({
    ...options,
    host: new HostStatistics({ clock, coreMHz, allocationsDirectory }),
    sampler: new UsageSampler(clock, coreMHz),
    history,
    images: new ImagePulls(options.drivers, clock, options.hooks),
    ports: new PortForwards(options.networks),
    execDisabled: CLIENT.settle(config).disable_remote_exec,
  });
  return { api, history, backups: options.backups };
}
