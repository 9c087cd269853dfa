import { resolveInside } from "@steppe/linux";
import { type Clock, errorMessage, type Logger, sleep } from "@steppe/shared";

import { ConfigReader } from "../config/config-reader.js";
import type {
  Driver,
  DriverFingerprint,
  HandleState,
  SandboxRequest,
  TaskConfig,
  TaskHandle,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { Engine, type EngineTls, type EngineVersion } from "../engine/engine.js";
import { DockerHandle, LostHandle } from "./container-handle.js";
import { assertKnownFields, containerSpec } from "./container-spec.js";
import { addressOf, type ContainerState, inspectContainer, removeContainer } from "./containers.js";
import type { DockerRules } from "./docker-rules.js";
import { ImageCleaner } from "./image-cleaner.js";
import { credentialsFromFile, credentialsFromHelper, Images, type RegistryCredentials } from "./images.js";
import { LogCopy } from "./log-copy.js";
import { assertEngineSupports } from "./podman.js";
import { createSandbox } from "./sandbox.js";
import { createVolumes } from "./volumes.js";

/** How to clean up dangling containers: those that this agent created and that belong to none of its allocations. */
export interface SweepRules {
  readonly enabled: boolean;
  /** Only log them. */
  readonly dryRun: boolean;
  readonly periodMs: number;
  /** Younger containers are skipped, except in the first sweep after the agent starts. */
  readonly graceMs: number;
}

export interface DockerOptions {
  readonly enabled: boolean;
  /** Why the driver is disabled. */
  readonly reason?: string;
  /** Tried in order until one responds. */
  readonly endpoints: readonly string[];
  readonly rules: DockerRules;
  readonly tls?: EngineTls | undefined;
  /** The path of a file written by `docker login`, or "". */
  readonly authFile: string;
  /** The NAME of a program `docker-credential-NAME`, which is used if the file has no credentials for a registry. */
  readonly authHelper?: string;
  /** The timeout for a whole pull, unless the task sets its own. */
  readonly pullTimeoutMs: number;
  readonly pullActivityTimeoutMs?: number;
  /** The image of the pause container, which holds a group's network namespace. */
  readonly infraImage: string;
  readonly infraPullTimeoutMs: number;
  /** Do not copy the output of containers into the tasks' log files. */
  readonly disableLogs?: boolean;
  /** Do not remove the containers of tasks that have exited. */
  readonly keepContainers?: boolean;
  readonly sweep?: SweepRules;
  /** How long images are kept after their last use. Forever by default. */
  readonly imageDelayMs?: number | undefined;
  /** The label value that marks this agent's containers. Other containers on the same engine are never touched. */
  readonly owner: string;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Runs tasks as containers on Docker, or on Podman's service, which has the same API. */
export class DockerDriver implements Driver {
  readonly name = "docker";
  readonly defaultKillSignal = "SIGTERM";
  readonly inheritsHostVariables = false;
  readonly isolated = true;
  readonly refreshes = true;
  readonly #options: DockerOptions;
  #engine: Engine | undefined;
  #images: Images | undefined;
  readonly #cleaner: ImageCleaner | undefined;
  /** The gateway of the engine's default network, cached until the engine's version changes. */
  #bridge: { readonly version: EngineVersion; readonly address: string } | undefined;
  #sweep: { readonly isLive: (allocationId: string) => boolean; atMs: number } | undefined;

  constructor(options: DockerOptions) {
    this.#options = options;
    const { imageDelayMs, clock, logger } = options;
    this.#cleaner = imageDelayMs === undefined ? undefined : new ImageCleaner(imageDelayMs, clock, logger);
  }

  needsDirectories(): boolean {
    return true;
  }

  async fingerprint(): Promise<DriverFingerprint> {
    const absent = { detected: false, healthy: false, attributes: {} };
    if (!this.#options.enabled) return { ...absent, description: this.#options.reason ?? "disabled" };
    try {
      const { engine, version } = await this.#find();
      const { rules } = this.#options;
      const bridge = await this.#bridgeAddress(engine, version);
      await this.#sweepIfDue(engine);
      return {
        detected: true,
        healthy: true,
        description: "Healthy",
        attributes: {
          "driver.docker": "true",
          "driver.docker.version": version.Version ?? "",
          "driver.docker.os_type": version.Os ?? "linux",
          ...(bridge !== "" && { "driver.docker.bridge_ip": bridge }),
          ...(rules.privileged && { "driver.docker.privileged.enabled": "true" }),
          ...(rules.volumes && { "driver.docker.volumes.enabled": "true" }),
        },
      };
    } catch (error) {
      const known = this.#engine !== undefined;
      // An engine that has stopped responding is unhealthy. One that never responded is just not detected, which is
      // normal.
      return { ...absent, detected: known, description: errorMessage(error) };
    }
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertKnownFields(task.config);
    const reader = new ConfigReader(task.config);
    const image = imageOf(reader);
    if (image === "") throw errors.imageMissing();
    const { engine, version } = await this.#find();
    const { rules, owner } = this.#options;
    // Validate the job before its image is pulled.
    assertEngineSupports(version, reader);
    const spec = containerSpec(image, reader, task, rules, owner);
    this.#cleaner?.acquire(image);
    try {
      const imageId = await this.#ensureImage(image, reader, task);
      await createVolumes(engine, reader);
      const id = await this.#create(engine, { ...spec, Image: imageId }, task, reader);
      await this.#startContainer(engine, id);
      const started = await inspectContainer(engine, id).catch(() => undefined);
      return this.#handle(engine, id, task, reader.boolean("tty"), started);
    } catch (error) {
      this.#cleaner?.release(engine, image);
      throw error;
    }
  }

  async #startContainer(engine: Engine, id: string): Promise<void> {
    try {
      await engine.json({ method: "POST", path: `/containers/${id}/start` });
    } catch (error) {
      await this.#remove(engine, id);
      throw Object.assign(errors.containerFailed({ reason: errorMessage(error) }, error), { recoverable: true });
    }
  }

  async recover(state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    const known = state?.["containerId"];
    const engine = await this.#findWithRetries();
    const name = typeof known === "string" ? known : containerName(task);
    const found = await inspectContainer(engine, name);
    if (found === undefined) return typeof known === "string" ? new LostHandle(known) : undefined;
    if (found.Config.Labels?.["com.hashicorp.nomad.alloc_id"] !== task.allocationId) return undefined;
    if (found.State.Status === "created" || found.State.Status === "configured") {
      // The earlier agent died between creating and starting the container.
      await this.#remove(engine, found.Id);
      return undefined;
    }
    this.#cleaner?.acquire(imageOf(new ConfigReader(task.config)));
    return this.#handle(engine, found.Id, task, found.Config.Tty ?? false, found);
  }

  async createSandbox(request: SandboxRequest): Promise<{ id: string; pid: number }> {
    const { infraImage: image, infraPullTimeoutMs: pullTimeoutMs, owner } = this.#options;
    const { engine } = await this.#find();
    return await createSandbox(engine, this.#images as Images, { image, pullTimeoutMs, owner }, request);
  }

  async removeSandbox(id: string): Promise<void> {
    await removeContainer((await this.#find()).engine, id);
  }

  /** Removes containers of unknown allocations, which remain if an agent dies between a task's exit and its cleanup. */
  async sweep(isLive: (allocationId: string) => boolean): Promise<void> {
    if (!this.#options.enabled || this.#options.sweep?.enabled === false) return;
    this.#sweep = { isLive, atMs: this.#options.clock.monotonicMs() };
    const found = await this.#find().catch(() => undefined);
    if (found !== undefined) await this.#removeDangling(found.engine, isLive, 0);
  }

  /**
   * Sweeps periodically, because a start that the engine reported as failed may still have left a running container.
   */
  async #sweepIfDue(engine: Engine): Promise<void> {
    const { sweep, clock } = this.#options;
    if (!sweep || !this.#sweep || clock.monotonicMs() - this.#sweep.atMs < sweep.periodMs) return;
    this.#sweep.atMs = clock.monotonicMs();
    await this.#removeDangling(engine, this.#sweep.isLive, sweep.graceMs);
  }

  async #removeDangling(engine: Engine, isLive: (allocationId: string) => boolean, graceMs: number): Promise<void> {
    const { owner, sweep, keepContainers, clock, logger } = this.#options;
    const filters = encodeURIComponent(JSON.stringify({ label: [`steppe.owner=${owner}`] }));
    const all = keepContainers ? "" : "all=1&";
    const rows = await engine.json<ListedContainer[]>({ path: `/containers/json?${all}filters=${filters}` });
    for (const { Id: id, Labels: labels, Created: createdSeconds = 0 } of rows) {
      const allocation = labels?.["com.hashicorp.nomad.alloc_id"] ?? "";
      if (isLive(allocation) || clock.nowMs() - createdSeconds * 1_000 < graceMs) continue;
      if (sweep?.dryRun) logger.warn("a container belongs to no allocation", { container: id, allocation });
      else await this.#remove(engine, id);
    }
  }

  /** The gateway of the network `bridge`. Empty with Podman, which has no such network. */
  async #bridgeAddress(engine: Engine, version: EngineVersion): Promise<string> {
    if (this.#bridge?.version === version) return this.#bridge.address;
    const network = await engine
      .json<{ IPAM?: { Config?: { Gateway?: string }[] | null } }>({
        path: "/networks/bridge",
        timeoutMs: PING_TIMEOUT_MS,
      })
      .catch(() => undefined);
    const address = network?.IPAM?.Config?.[0]?.Gateway ?? "";
    this.#bridge = { version, address };
    return address;
  }

  #handle(
    engine: Engine,
    id: string,
    task: TaskConfig,
    terminal: boolean,
    found: ContainerState | undefined,
  ): DockerHandle {
    const { clock, logger, disableLogs = false, keepContainers = false } = this.#options;
    const { stateDirectory } = task;
    const logs = disableLogs ? undefined : task.logs;
    const copy = logs && new LogCopy({ engine, containerId: id, terminal, logs, stateDirectory, clock, logger });
    const reader = new ConfigReader(task.config);
    return new DockerHandle({
      engine,
      id,
      address: found
        ? addressOf(found, reader.boolean("advertise_ipv6_address") ? "GlobalIPv6Address" : "IPAddress")
        : "",
      user: task.user,
      copy,
      dispose: async () => {
        if (!keepContainers) await removeContainer(engine, id);
        this.#cleaner?.release(engine, imageOf(reader));
      },
      clock,
      logger,
    });
  }

  /** Returns the first endpoint that responds. Once one has, only that one is used. @throws `engineAbsent` */
  async #find(): Promise<{ engine: Engine; version: EngineVersion }> {
    const candidates = this.#engine
      ? [this.#engine]
      : this.#options.endpoints.map((endpoint) => new Engine(endpoint, this.#options.tls));
    const reasons: string[] = [];
    for (const engine of candidates) {
      try {
        const version = await engine.version(PING_TIMEOUT_MS);
        this.#engine = engine;
        this.#images ??= new Images(engine, this.#options.clock);
        return { engine, version };
      } catch (error) {
        reasons.push(errorMessage(error));
      }
    }
    throw errors.engineAbsent({ reason: reasons.join("; ") || "no endpoint is configured" });
  }

  /** Containers keep running while their engine restarts, so recovery has to wait until the engine responds. */
  async #findWithRetries(): Promise<Engine> {
    const deadlineMs = this.#options.clock.monotonicMs() + RECOVER_TIMEOUT_MS;
    for (;;) {
      try {
        return (await this.#find()).engine;
      } catch (error) {
        if (this.#options.clock.monotonicMs() > deadlineMs) throw error;
        await sleep(this.#options.clock, 500);
      }
    }
  }

  async #ensureImage(image: string, reader: ConfigReader, task: TaskConfig): Promise<string> {
    const archive = reader.string("load");
    const images = this.#images as Images;
    const { pullTimeoutMs, pullActivityTimeoutMs: activityTimeoutMs } = this.#options;
    return await images.ensure({
      image,
      forcePull: reader.boolean("force_pull"),
      timeoutMs: reader.durationMs("image_pull_timeout") ?? pullTimeoutMs,
      ...(activityTimeoutMs !== undefined && { activityTimeoutMs }),
      credentials: await this.#credentials(image, reader),
      softFail: reader.boolean("auth_soft_fail"),
      archive: archive === "" ? undefined : resolveInside(task.directories.local, archive),
      notify: task.notify,
      signal: task.abort,
    });
  }

  async #credentials(image: string, reader: ConfigReader): Promise<RegistryCredentials | undefined> {
    const [auth] = reader.blocks("auth");
    const given = {
      username: auth?.string("username") ?? "",
      password: auth?.string("password") ?? "",
      email: auth?.string("email") ?? "",
      serverAddress: auth?.string("server_address") ?? "",
    };
    if (given.username !== "" || given.password !== "") return given;
    const { authFile, authHelper = "" } = this.#options;
    try {
      const found = authFile === "" ? undefined : await credentialsFromFile(authFile, image);
      return found ?? (authHelper === "" ? undefined : await credentialsFromHelper(authHelper, image));
    } catch (error) {
      if (reader.boolean("auth_soft_fail")) return undefined;
      throw error;
    }
  }

  async #create(engine: Engine, spec: object, task: TaskConfig, reader: ConfigReader): Promise<string> {
    const name = containerName(task);
    const path = `/containers/create?name=${encodeURIComponent(name)}`;
    const attempts = reader.number("container_exists_attempts") || CREATE_ATTEMPTS;
    for (let attempt = 1; ; attempt++) {
      try {
        return (await engine.json<{ Id: string }>({ method: "POST", path, body: spec })).Id;
      } catch (error) {
        const old = await inspectContainer(engine, name).catch(() => undefined);
        if (old?.Config.Labels?.["com.hashicorp.nomad.alloc_id"] !== task.allocationId || attempt >= attempts)
          throw Object.assign(errors.containerFailed({ reason: errorMessage(error) }, error), { recoverable: true });
        // An earlier start of the same task left this container.
        await this.#remove(engine, old.Id);
      }
    }
  }

  async #remove(engine: Engine, id: string): Promise<void> {
    await removeContainer(engine, id).catch((error: unknown) =>
      this.#options.logger.warn("cannot remove a container", { container: id, error: errorMessage(error) }),
    );
  }
}

/** An engine that hangs must not block the agent's start. It is fingerprinted again later. */
const PING_TIMEOUT_MS = 10_000;
const RECOVER_TIMEOUT_MS = 30_000;
const CREATE_ATTEMPTS = 5;

interface ListedContainer {
  readonly Id: string;
  readonly Labels?: Readonly<Record<string, string>>;
  readonly Created?: number;
}

const imageOf = (reader: ConfigReader): string => reader.string("image").replace(/^(docker|https?):\/\//, "");

/** The same name as in Nomad, because operators and scripts search for it. */
function containerName(task: Pick<TaskConfig, "taskName" | "allocationId">): string {
  return `${task.taskName.replace(/[^A-Za-z0-9_.-]/g, "_")}-${task.allocationId}`;
}
