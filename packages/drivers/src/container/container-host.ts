import { readFile, stat } from "node:fs/promises";

import {
  type ContainerCgroups,
  containerParent,
  type ContainerProcessLimits,
  findMount,
  sharesMountNamespaceWith,
} from "@steppe/linux";
import { type Clock, errorMessage, inBackground, type Logger, sleep } from "@steppe/shared";

import type { HandleState, ImageStore, TaskConfig, TaskHandle, TaskStorage } from "../contract/driver.js";
import type { DiskThresholds, ImageSource } from "../contract/image-source.js";
import { errors } from "../contract/errors.js";
import { handOverNewVolumes } from "../contract/new-volumes.js";
import { Engine, type EngineTls, type EngineVersion } from "../engine/engine.js";
import { ContainerHandle } from "./container-handle.js";
import { engineRun, ensureRecord, runOfRecovered } from "./container-record.js";
import { containerStorage } from "./container-storage.js";
import { containerUser } from "./container-user.js";
import {
  addressOf,
  ALLOCATION_LABEL,
  containerLocation,
  containerName,
  type ContainerState,
  engineTimeMs,
  inspectContainer,
  isUnstarted,
  OWNER_LABEL,
  removeContainer,
} from "./containers.js";
import { directoriesOf, type EngineDirectories, removeAbortedPulls } from "./engine-directories.js";
import { ImageAccess } from "./image-access.js";
import { ImageCleaner, type ImageRules } from "./image-cleaner.js";
import { ImageSpace } from "./image-space.js";
import { Images } from "./images.js";
import { StoredImages } from "./stored-images.js";
import { LogCopy } from "./log-copy.js";

/** How to clean up dangling containers: those that this agent created and that belong to none of its allocations. */
export interface SweepRules {
  readonly enabled: boolean;
  /** Only log them. */
  readonly dryRun: boolean;
  readonly periodMs: number;
  /** Younger containers are skipped, except in the first sweep after the agent starts. */
  readonly graceMs: number;
}

export interface ContainerHostOptions {
  /** Tried in order until one responds. */
  readonly endpoints: readonly string[];
  readonly tls?: EngineTls | undefined;
  /** The timeout of requests that neither stream nor block. */
  readonly requestTimeoutMs?: number | undefined;
  /** Do not copy the output of containers into the tasks' log files. */
  readonly disableLogs?: boolean;
  /** Do not remove the containers of tasks that have exited. */
  readonly keepContainers?: boolean;
  readonly sweep?: SweepRules;
  /** Limits the cgroups that have containers. All engines of a node share it. */
  readonly processLimits?: ContainerProcessLimits | undefined;
  readonly cgroups?: ContainerCgroups | undefined;
  readonly imageSource?: ImageSource | undefined;
  /** Without them, pulls and loads do not look at the disk. */
  readonly diskThresholds?: DiskThresholds | undefined;
  /** Where the node records which namespaces may run an image. Without it that is known only in memory. */
  readonly stateDirectory?: string | undefined;
  /** When to remove images. Never by default. */
  readonly imageRules?: ImageRules | undefined;
  /** The label value that marks this driver's containers. Other containers on the same engine are never touched. */
  readonly owner: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

export interface EngineConnection {
  readonly engine: Engine;
  readonly version: EngineVersion;
  readonly images: Images;
  readonly access: ImageAccess;
  readonly space: ImageSpace;
  readonly stored: StoredImages;
}

export interface ContainerOptions {
  /** How often to try the creation. A leftover container of the same task is removed between attempts. */
  readonly createAttempts?: number;
  readonly advertiseIPv6?: boolean;
  /** The image that the name in the container's specification must still mean. */
  readonly imageId?: string | undefined;
  /** An exit with 0 ends the task for good, also in a service. */
  readonly endsOnSuccess?: boolean;
  readonly beforeStart?: (containerId: string) => Promise<void>;
}

interface ListedContainer {
  readonly Id: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly Created?: number;
}

interface StartedContainer {
  readonly id: string;
  readonly terminal: boolean;
  readonly found: ContainerState | undefined;
  /** From `engineRun`. */
  readonly run: string | undefined;
  readonly isRecovered?: boolean;
}

interface ListedVolume {
  readonly Name: string;
  readonly Labels?: Readonly<Record<string, string>> | null;
}

/** An engine that hangs must not block the agent's start. It is fingerprinted again later. */
export const PING_TIMEOUT_MS = 10_000;
export const DEFAULT_SWEEP_MS = 5 * 60_000;
const RECOVER_TIMEOUT_MS = 30_000;
const RECOVER_RETRY_MS = 500;
const CREATE_ATTEMPTS = 5;
/** Podman's error for a container whose namespaces other containers have joined. */
const HAS_DEPENDENTS = /has dependent containers/;

/** The life cycle of this agent's containers on one engine, for the drivers `docker` and `podman`. */
export class ContainerHost {
  readonly cleaner: ImageCleaner | undefined;
  readonly #options: ContainerHostOptions;
  #connection: Omit<EngineConnection, "version"> | undefined;
  /** Set when the agent knows its allocations. */
  #isLive: ((allocationId: string) => boolean) | undefined;
  #sweptAtMs: number | undefined;
  /** Containers of exited tasks that can be removed only after the containers that joined their namespaces. */
  readonly #awaitingRemoval = new Set<string>();
  #sharesEngineMounts = false;
  #hasHadContainers = false;
  #hasEarlierTasks = false;
  #needsOwners = false;
  /** Cached, because the request is expensive. */
  #directories: Promise<EngineDirectories | undefined> | undefined;

  constructor(options: ContainerHostOptions) {
    this.#options = options;
    this.cleaner = options.imageRules && new ImageCleaner(options.imageRules, options.clock, options.logger);
  }

  /** An engine that has responded or has tasks is unhealthy while it is away. Another is not detected. */
  get isExpected(): boolean {
    return this.#connection !== undefined || this.#hasEarlierTasks;
  }

  /** Returns the first endpoint that responds. Once one has, only that one is used. @throws `engineAbsent` */
  async connect(): Promise<EngineConnection> {
    const { endpoints, tls, requestTimeoutMs } = this.#options;
    const candidates = this.#connection
      ? [this.#connection.engine]
      : endpoints.map((endpoint) => new Engine(endpoint, tls, requestTimeoutMs));
    const reasons: string[] = [];
    for (const engine of candidates) {
      try {
        const version = await engine.version(PING_TIMEOUT_MS);
        this.#connection ??= this.#connectImages(engine);
        return { ...this.#connection, version };
      } catch (error) {
        reasons.push(errorMessage(error));
      }
    }
    throw errors.engineAbsent({ reason: reasons.join("; ") || "no endpoint is configured" });
  }

  /** Containers keep running while their engine restarts, so recovery has to wait until the engine responds. */
  async connectWithRetries(): Promise<EngineConnection> {
    const { clock } = this.#options;
    this.#hasEarlierTasks = true;
    const deadlineMs = clock.monotonicMs() + RECOVER_TIMEOUT_MS;
    for (;;) {
      try {
        return await this.connect();
      } catch (error) {
        if (clock.monotonicMs() > deadlineMs) throw error;
        await sleep(clock, RECOVER_RETRY_MS);
      }
    }
  }

  /** Creates and starts a task's container. @throws `containerFailed`, which is recoverable */
  async run(engine: Engine, spec: { Tty: boolean }, task: TaskConfig, options: ContainerOptions): Promise<TaskHandle> {
    const [id, run] = await Promise.all([
      this.#create(engine, spec, task, options.createAttempts || CREATE_ATTEMPTS),
      engineRun(engine).catch(() => undefined),
    ]);
    try {
      if (options.imageId && (await inspectContainer(engine, id))?.Image !== options.imageId)
        throw new Error("a pull has just given the image's name to another image");
      await handOverNewVolumes(task.mounts, () => containerUser(engine, id));
      await options.beforeStart?.(id);
      await task.beforeLaunch?.(containerLocation(engine, { id, pid: 0, isLocal: false }));
      await engine.json({ method: "POST", path: `/containers/${id}/start` });
    } catch (error) {
      await this.#remove(engine, id);
      throw startFailure(error);
    }
    const started = await inspectContainer(engine, id).catch(async () => {
      // An engine that stops now ends the container, of which the agent does not know the process yet.
      await this.connect();
      return await inspectContainer(engine, id).catch(() => undefined);
    });
    if (started) await this.#limit(started, task);
    return this.#handle(engine, { id, terminal: spec.Tty, found: started, run }, task, options);
  }

  /** See `Driver.recover`. */
  async recover(
    engine: Engine,
    state: HandleState | undefined,
    task: TaskConfig,
    options: ContainerOptions,
  ): Promise<TaskHandle | undefined> {
    const known = state?.["containerId"];
    const runBefore = await engineRun(engine).catch(() => undefined);
    // The earlier agent may have replaced the known container, and died before recording that.
    const found =
      (await inspectContainer(engine, containerName(task))) ??
      (typeof known === "string" ? await inspectContainer(engine, known) : undefined);
    if (found?.Config.Labels?.[ALLOCATION_LABEL] !== task.allocationId) return undefined;
    if (isUnstarted(found)) {
      // The earlier agent died between creating and starting the container.
      await this.#remove(engine, found.Id);
      return undefined;
    }
    await this.#limit(found, task);
    const run = await runOfRecovered(engine, found, runBefore);
    const terminal = found.Config.Tty ?? false;
    return this.#handle(engine, { id: found.Id, terminal, found, run, isRecovered: true }, task, options);
  }

  /** See `Driver.seesMounts`. An engine in another mount namespace sees only the mounts that propagate to it. */
  async seesMounts(directory: string): Promise<boolean> {
    if ((await findMount(directory))?.isShared) return true;
    const connection = this.#connection ?? (await this.connect().catch(() => undefined));
    const endpoint = connection?.engine.endpoint;
    // An unreachable engine passes this check, because the task's start reports that failure.
    if (endpoint === undefined) return true;
    if (!endpoint.startsWith("unix://")) return false;
    const socket = await stat(endpoint.slice("unix://".length)).catch(() => undefined);
    if (socket === undefined) return true;
    // A rootless engine has a mount namespace of its own.
    if (socket.uid !== 0) return false;
    return (this.#sharesEngineMounts ||= await sharesMountNamespaceWith(["dockerd", "podman"]));
  }

  /** Removes containers of unknown allocations, which remain if an agent dies between a task's exit and its cleanup. */
  async sweep(isLive: (allocationId: string) => boolean): Promise<void> {
    this.#isLive = isLive;
    if (this.cleaner) this.cleaner.isLive = isLive;
    const { imageSource } = this.#options;
    this.#needsOwners = Boolean(imageSource && (imageSource.isUpgraded || imageSource.startedTasks().length > 0));
    inBackground(this.#findImageOwners());
    if (this.#options.sweep?.enabled === false) return;
    this.#sweptAtMs = this.#options.clock.monotonicMs();
    const found = await this.connect().catch(() => undefined);
    if (found !== undefined) await this.#removeDangling(found.engine, isLive, 0);
  }

  /** The allocations and namespaces of today tell whose the images of an earlier release are, so this cannot wait. */
  async #findImageOwners(): Promise<void> {
    if (!this.#needsOwners) return;
    const isDone = await this.connect()
      .then(({ access }) => access.open())
      .catch(() => false);
    if (isDone) this.#needsOwners = false;
  }

  /** See `Driver.imageStores`. Empty while the engine is unreachable. */
  async imageStores(): Promise<ImageStore[]> {
    const engine = this.#connection?.engine;
    if (!engine || !(this.#hasHadContainers || (await this.cleaner?.hasImages()))) return [];
    const found = await this.#findDirectories(engine);
    if (!found) return [];
    const removeOldest = async (): Promise<boolean> => (await this.cleaner?.removeEarly(engine)) ?? false;
    const images = { directory: found.layerRoot, removeOldest };
    if (found.dataRoot === found.layerRoot) return [images];
    // The data root is watched too, but the removal of an image frees nothing there.
    return [images, { directory: found.dataRoot, removeOldest: () => Promise.resolve(false) }];
  }

  #connectImages(engine: Engine): Omit<EngineConnection, "version"> {
    const { clock, imageSource: source, diskThresholds: thresholds } = this.#options;
    const { cleaner } = this;
    const access = new ImageAccess(engine, clock, this.#options);
    const space = new ImageSpace({
      directory: () => this.#findLayerRoot(engine),
      removeAborted: async () => {
        if ((await this.#findDirectories(engine))?.hasContainerdStore) await removeAbortedPulls(engine);
      },
      hasClassicStore: async () => (await this.#findDirectories(engine))?.hasContainerdStore === false,
      removeUnused: async (keptIds) => (await cleaner?.removeForRoom(engine, keptIds)) ?? false,
      thresholds,
      clock,
    });
    const images = new Images(engine, clock, cleaner, access, source, space);
    const stored = new StoredImages({ engine, source, cleaner, access, space, clock });
    return { engine, access, space, images, stored };
  }

  #findDirectories(engine: Engine): Promise<EngineDirectories | undefined> {
    return (this.#directories ??= directoriesOf(engine).catch(() => (this.#directories = undefined)));
  }

  async #findLayerRoot(engine: Engine): Promise<string | undefined> {
    return (await this.#findDirectories(engine))?.layerRoot;
  }

  /** Removes expired images. Also sweeps, because a start that the engine reported as failed can leave a container. */
  async sweepIfDue(engine: Engine): Promise<void> {
    const { sweep, clock } = this.#options;
    inBackground(this.#findImageOwners());
    if (this.cleaner) inBackground(this.cleaner.removeExpired(engine));
    if (!sweep || !this.#isLive || clock.monotonicMs() - (this.#sweptAtMs ?? Infinity) < sweep.periodMs) return;
    this.#sweptAtMs = clock.monotonicMs();
    await this.#removeDangling(engine, this.#isLive, sweep.graceMs);
  }

  /** Sets the limits again, because a reload of systemd resets those of its slices. */
  async restoreLimits(): Promise<void> {
    await this.#options.processLimits?.apply();
    await this.#options.cgroups?.restore();
  }

  async #limit({ Id: id, State: { Pid: pid }, HostConfig: host }: ContainerState, task: TaskConfig): Promise<void> {
    const { processLimits, cgroups } = this.#options;
    if (!processLimits || !pid) return;
    const memberships = await readFile(`/proc/${pid}/cgroup`, "utf8").catch(() => "");
    const hasSwap = !host?.Memory || host.MemorySwap !== host.Memory;
    await cgroups?.add(memberships, id, { cpuShares: task.resources.cpuShares, hasSwap });
    const parent = containerParent(memberships, id);
    if (parent !== undefined) await processLimits.add(parent);
  }

  async #removeDangling(engine: Engine, isLive: (allocationId: string) => boolean, graceMs: number): Promise<void> {
    const { owner, sweep, keepContainers = false, clock, logger } = this.#options;
    const rows = await listContainers(engine, `${OWNER_LABEL}=${owner}`, !keepContainers);
    for (const { Id: id, Labels: labels, Created: createdSeconds = 0 } of rows) {
      const allocation = labels?.[ALLOCATION_LABEL] ?? "";
      if (isLive(allocation) || clock.nowMs() - createdSeconds * 1_000 < graceMs) continue;
      if (sweep?.dryRun) logger.warn("a container belongs to no allocation", { container: id, allocation });
      else await this.#remove(engine, id);
    }
    await this.removeEndedVolumes(engine);
  }

  /** Removes the volumes that were kept for allocations which have ended. After a failure the next sweep does. */
  async removeEndedVolumes(engine: Engine): Promise<void> {
    const { owner, sweep, keepContainers, logger } = this.#options;
    const isLive = this.#isLive;
    if (!isLive || sweep?.dryRun || keepContainers) return;
    const filters = encodeURIComponent(JSON.stringify({ label: [`${OWNER_LABEL}=${owner}`] }));
    try {
      const { Volumes } = await engine.json<{ Volumes: ListedVolume[] | null }>({
        path: `/volumes?filters=${filters}`,
      });
      for (const { Name, Labels } of Volumes ?? [])
        if (Name.startsWith(`steppe-${Labels?.[ALLOCATION_LABEL]}-`) && !isLive(Labels?.[ALLOCATION_LABEL] ?? ""))
          await engine.json({ method: "DELETE", path: `/volumes/${encodeURIComponent(Name)}` });
    } catch (error) {
      logger.debug("cannot remove the volumes of ended allocations", { error: errorMessage(error) });
    }
  }

  #handle(
    engine: Engine,
    { id, terminal, found, run, isRecovered = false }: StartedContainer,
    task: TaskConfig,
    { advertiseIPv6, endsOnSuccess }: ContainerOptions,
  ): TaskHandle {
    const { clock, logger, disableLogs = false, keepContainers = false } = this.#options;
    const { stateDirectory, user } = task;
    const logs = disableLogs ? undefined : task.logs;
    const copy = logs && new LogCopy({ engine, containerId: id, terminal, logs, stateDirectory, clock, logger });
    const address = found ? addressOf(found, advertiseIPv6 ? "GlobalIPv6Address" : "IPAddress") : "";
    const dispose = async (): Promise<void> => {
      if (!keepContainers) await this.#removeExited(engine, id);
      if (this.cleaner) inBackground(this.cleaner.release(engine, task.allocationId));
    };
    const storage = (): Promise<TaskStorage> =>
      containerStorage(engine, id, { isKept: keepContainers, layerRoot: () => this.#findLayerRoot(engine) });
    this.#hasHadContainers = true;
    const hadExited = found?.State.Running === false;
    const isFinished = endsOnSuccess ? () => hasNetwork(engine, task) : undefined;
    const record = found && ensureRecord(engine, found, stateDirectory, run);
    const options = { engine, id, record, address, user, hadExited, isFinished, copy, storage, dispose };
    const startedAtMs = engineTimeMs(found?.State.StartedAt);
    return new ContainerHandle({ ...options, pid: found?.State.Pid ?? 0, startedAtMs, isRecovered, clock, logger });
  }

  /** Removes an exited container, or defers that while others use its namespaces. Retries the deferred removals. */
  async #removeExited(engine: Engine, exited: string): Promise<void> {
    for (const id of [exited, ...this.#awaitingRemoval]) {
      this.#awaitingRemoval.delete(id);
      await removeContainer(engine, id).catch((error: unknown) => {
        if (!HAS_DEPENDENTS.test(errorMessage(error))) throw error;
        this.#awaitingRemoval.add(id);
      });
    }
  }

  async #create(engine: Engine, spec: object, task: TaskConfig, attempts: number): Promise<string> {
    const name = containerName(task);
    const path = `/containers/create?name=${encodeURIComponent(name)}`;
    for (let attempt = 1; ; attempt++) {
      try {
        return (await engine.json<{ Id: string }>({ method: "POST", path, body: spec })).Id;
      } catch (error) {
        const old = await inspectContainer(engine, name).catch(() => undefined);
        if (old?.Config.Labels?.[ALLOCATION_LABEL] !== task.allocationId || attempt >= attempts)
          throw startFailure(error);
        // An earlier start of the same task left this container.
        await this.#remove(engine, old.Id);
      }
    }
  }

  /** Removes a container and those that joined it. They lose their network with it, so their tasks must restart. */
  async #remove(engine: Engine, id: string): Promise<void> {
    try {
      await removeContainer(engine, id).catch(async (error: unknown) => {
        if (!HAS_DEPENDENTS.test(errorMessage(error))) throw error;
        await engine.json({ method: "DELETE", path: `/libpod/containers/${id}?force=true&v=true&depend=true` });
      });
    } catch (error) {
      this.#options.logger.warn("cannot remove a container", { container: id, error: errorMessage(error) });
    }
  }
}

/** `label` is `NAME` or `NAME=VALUE`. */
export function listContainers(engine: Engine, label: string, withExited: boolean): Promise<ListedContainer[]> {
  const filters = encodeURIComponent(JSON.stringify({ label: [label] }));
  return engine.json<ListedContainer[]>({ path: `/containers/json?${withExited ? "all=1&" : ""}filters=${filters}` });
}

/** False after a restart of the engine, which ends the pause container too. */
async function hasNetwork(engine: Engine, { network }: TaskConfig): Promise<boolean> {
  return !network?.container || (await inspectContainer(engine, network.container))?.State.Running === true;
}

export const startFailure = (error: unknown): Error =>
  Object.assign(errors.containerFailed({ reason: errorMessage(error) }, error), { recoverable: true });
