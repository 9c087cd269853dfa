import { containerProcessLimit, joinInside, makeDirectoryInside, makeLinkInside, resolveInside } from "@steppe/linux";
import { errorMessage } from "@steppe/shared";
import { type ImagePull, type ImageReport, isLikeCompose, isStoredImage } from "@steppe/structs";

import { ConfigReader } from "../config/config-reader.js";
import { assertFields } from "../config/fields.js";
import { withGpus } from "../container/container-gpus.js";
import {
  ContainerHost,
  type ContainerHostOptions,
  type ContainerOptions,
  type EngineConnection,
  listContainers,
  PING_TIMEOUT_MS,
} from "../container/container-host.js";
import { engineStartedAtMs, hasContainerEnded } from "../container/container-record.js";
import { temporaryMounts } from "../container/container-mounts.js";
import type { ContainerRules } from "../container/container-rules.js";
import { type ContainerSpec, containerSpec } from "../container/container-spec.js";
import {
  ALLOCATION_LABEL,
  containerName,
  inspectContainer,
  OWNER_LABEL,
  removeContainer,
} from "../container/containers.js";
import { groupHostname, writeHostsFile } from "../container/hosts-file.js";
import { inspectImage } from "../container/image-details.js";
import { type Images, rightsOf } from "../container/images.js";
import { findLoadedImage, loadArchive, loadedImageId, type LoadingTask } from "../container/loaded-images.js";
import { type CredentialSources, findCredentials } from "../container/registry-credentials.js";
import {
  loadingTaskOf,
  pullForRelease,
  type PullSettings,
  reportLoaded,
  taskConfigOf,
} from "../container/release-images.js";
import { tenantOf } from "../container/tenants.js";
import type {
  ArchiveDownload,
  Attach,
  Driver,
  DriverFingerprint,
  ExitResult,
  HandleState,
  ImageStore,
  SandboxRequest,
  TaskConfig,
  TaskHandle,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { type Engine, type EngineVersion, isPodman } from "../engine/engine.js";
import { Attachments } from "./attachments.js";
import { hasInit, startsPostgres } from "./default-init.js";
import { copyToVolumes } from "./image-volumes.js";
import { findKeptImage, keepImage, withKeptVolumes } from "./kept-state.js";
import { assertEngineSupports } from "./podman-service.js";
import { exitFromEvents } from "./removed-containers.js";
import { createSandbox } from "./sandbox.js";
import { DOCKER_TASK_FIELDS } from "./task-fields.js";
import { createVolumes } from "./volumes.js";

export interface DockerOptions extends ContainerHostOptions, CredentialSources {
  readonly enabled: boolean;
  /** Why the driver is disabled. */
  readonly reason?: string;
  readonly rules: ContainerRules;
  /** The timeout for a whole pull, unless the task sets its own. */
  readonly pullTimeoutMs: number;
  readonly pullActivityTimeoutMs?: number;
  /** The image of the pause container, which holds a group's network namespace. */
  readonly infraImage: string;
  readonly infraPullTimeoutMs: number;
}

const SHARED_ENGINE_WARNING =
  "the container engine also runs containers of Nomad, which by default removes Steppe's containers after a few " +
  'minutes: set gc { dangling_containers { enabled = false } } in the plugin "docker" of the Nomad agent';

/** Runs tasks as containers on Docker, or on Podman's service, which has the same API. */
export class DockerDriver implements Driver {
  readonly name = "docker";
  readonly defaultKillSignal = "SIGTERM";
  readonly inheritsHostVariables = false;
  readonly recordsLogTimes = true;
  readonly isolated = true;
  readonly refreshes = true;
  readonly hasEnded = hasContainerEnded;
  readonly #options: DockerOptions;
  readonly #host: ContainerHost;
  readonly #attachments: Attachments;
  /** The gateway of the engine's default network, cached until the engine's version changes. */
  #bridge: { readonly version: EngineVersion; readonly address: string } | undefined;
  /** Cached until the engine's version changes, because the request is expensive. */
  readonly #cgroupDrivers = new WeakMap<EngineVersion, string>();

  constructor(options: DockerOptions) {
    this.#options = options;
    this.#host = new ContainerHost(options);
    this.#attachments = new Attachments(options.clock);
  }

  needsDirectories(): boolean {
    return true;
  }

  seesMounts({ taskDirectory }: Pick<TaskConfig, "taskDirectory">): Promise<boolean> {
    return this.#host.seesMounts(taskDirectory);
  }

  async fingerprint(): Promise<DriverFingerprint> {
    const absent = { detected: false, healthy: false, attributes: {} };
    if (!this.#options.enabled) return { ...absent, description: this.#options.reason ?? "disabled" };
    try {
      const { engine, version } = await this.#host.connect();
      const { rules } = this.#options;
      const bridge = await this.#bridgeAddress(engine, version);
      await this.#host.sweepIfDue(engine);
      await this.#host.restoreLimits();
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
      return { ...absent, detected: this.#host.isExpected, description: errorMessage(error) };
    }
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertFields(this.name, task.config, DOCKER_TASK_FIELDS);
    const reader = new ConfigReader(task.config);
    const image = imageOf(reader);
    if (image === "") throw errors.imageMissing({ driver: this.name });
    const connection = await this.#host.connect();
    const { engine, version, images, stored } = connection;
    const { rules, owner } = this.#options;
    // This comes before the check of the mounts, whose sources must not lead out through one of these links.
    await createLinks(reader, task);
    // Validate the job before its image is pulled.
    assertEngineSupports(version, reader);
    const spec = withGpus(
      forEngine(containerSpec(image, reader, task, rules, owner), version, task),
      task,
      version,
      rules,
    );
    const Tmpfs = temporaryMounts(reader, isPodman(version));
    await writeHostsFile(reader, task, groupHostname(task));
    const archived = await this.#imageFromArchive(connection, reader, task);
    const loaded = isStoredImage(image) ? await stored.ensure(image, task) : archived;
    const likeCompose = isLikeCompose(task.config);
    const kept = likeCompose ? await findKeptImage(engine, task) : undefined;
    const digests = kept === undefined ? reader.strings("image_digests") : [kept];
    const id = loaded ?? (await this.#ensureImage(images, digests, reader, task));
    const mayAddInit = reader.values["init"] === undefined && hasInit(version);
    const addsInit = mayAddInit && startsPostgres(spec, (await inspectImage(engine, id))?.Config);
    const defaults = { ...(await this.#defaultProcessLimit(engine, version)), ...(addsInit && { Init: true }) };
    const HostConfig = { ...defaults, ...spec.HostConfig, Tmpfs };
    // `docker ps` and monitoring show the image as it is named here. Podman could resolve a short name differently.
    const isNamed = loaded === undefined && !isPodman(version) && (await inspectImage(engine, image))?.Id === id;
    const withImage = { ...spec, HostConfig, Image: isNamed ? image : id };
    for (const name of reader.strings("create_directories"))
      await (await makeDirectoryInside(task.directories.task, joinInside(task.directories.task, name))).close();
    await createVolumes(engine, reader);
    await copyToVolumes(engine, withImage, task, reader.strings("copy_to_volumes"));
    if (likeCompose) await keepImage(task, id);
    const complete = likeCompose ? await withKeptVolumes(engine, withImage, { reader, task, owner }) : withImage;
    const imageId = isNamed ? id : undefined;
    const options = { ...containerOptions(reader), imageId };
    if (!reader.boolean("await_attach")) return await this.#host.run(engine, complete, task, options);
    const attached = { ...complete, StdinOnce: true };
    return await this.#attachments.start(engine, task, spec.Tty, (beforeStart) =>
      this.#host.run(engine, attached, task, { ...options, beforeStart }),
    );
  }

  async engineStartedAtMs(): Promise<number> {
    return await engineStartedAtMs((await this.#host.connect()).engine);
  }

  findAttachment(allocationId: string, taskName: string): Attach | undefined {
    return this.#attachments.find(allocationId, taskName);
  }

  async recover(state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    const { engine } = await this.#host.connectWithRetries();
    const reader = new ConfigReader(task.config);
    // An earlier release has not recorded the images that it loaded.
    const loaded = await loadedImageId(task, imageOf(reader));
    if (loaded !== undefined) await this.#host.cleaner?.add(loaded, "", task.allocationId);
    // Nor has it recorded the image with which the task runs.
    const container = isLikeCompose(task.config) ? await inspectContainer(engine, containerName(task)) : undefined;
    // A full disk must not hinder the recovery.
    if (container) await keepImage(task, container.Image).catch(() => undefined);
    return await this.#host.recover(engine, state, task, containerOptions(reader));
  }

  findExit(state: HandleState, task: TaskConfig): Promise<ExitResult | undefined> {
    return this.#host
      .connect()
      .then(({ engine }) => exitFromEvents(engine, state, task, this.#options.clock.nowMs()))
      .catch(() => undefined);
  }

  async pullImage(pull: ImagePull, signal: AbortSignal, archive?: ArchiveDownload): Promise<ImageReport> {
    const reader = taskConfigOf(pull);
    const connection = await this.#host.connect();
    await archive?.fetch(resolveInside(archive.directories.local, reader.string("load")));
    const loaded = archive && (await this.#imageFromArchive(connection, reader, loadingTaskOf(pull, archive, signal)));
    if (loaded !== undefined) return await reportLoaded(connection, pull, loaded);
    return await pullForRelease(connection, pull, () => this.#pullSettings(pull.Image, reader), signal);
  }

  async createSandbox(request: SandboxRequest): Promise<{ id: string; pid: number }> {
    const { infraImage: image, infraPullTimeoutMs: pullTimeoutMs, owner } = this.#options;
    const { engine, images } = await this.#host.connect();
    // The default image needs no login, so a broken one must not keep every group from its network.
    const reader = new ConfigReader({ auth_soft_fail: true });
    const isPresent = (await inspectImage(engine, image)) !== undefined;
    const credentials = isPresent ? undefined : await findCredentials(image, reader, this.#options);
    return await createSandbox(engine, images, { image, pullTimeoutMs, credentials, owner }, request);
  }

  async isSandboxRunning(id: string): Promise<boolean> {
    return (await inspectContainer((await this.#host.connect()).engine, id))?.State.Running ?? false;
  }

  async removeSandbox(id: string): Promise<void> {
    const { engine } = await this.#host.connect();
    await removeContainer(engine, id);
    await this.#host.removeEndedVolumes(engine);
  }

  async sweep(isLive: (allocationId: string) => boolean): Promise<void> {
    if (!this.#options.enabled) return;
    await this.#host.sweep(isLive);
    await this.#warnAboutNomad();
  }

  imageStores(): Promise<ImageStore[]> {
    return this.#host.imageStores();
  }

  async #warnAboutNomad(): Promise<void> {
    const found = await this.#host.connect().catch(() => undefined);
    if (found === undefined) return;
    const rows = await listContainers(found.engine, ALLOCATION_LABEL, false);
    const foreign = rows.filter(({ Labels: labels }) => labels?.[OWNER_LABEL] === undefined);
    if (foreign.length > 0) this.#options.logger.warn(SHARED_ENGINE_WARNING, { containers: foreign.length });
  }

  /** Podman limits a container's processes by default, and so does systemd. Docker with `cgroupfs` does not. */
  async #defaultProcessLimit(engine: Engine, version: EngineVersion): Promise<{ PidsLimit?: number | undefined }> {
    if (this.#options.rules.pidsLimit !== undefined || isPodman(version)) return {};
    // A proxy in front of the engine may refuse this request. The limit then applies.
    const request = () => engine.json<{ CgroupDriver?: string }>({ path: "/info" }).catch(() => undefined);
    const driver = this.#cgroupDrivers.get(version) ?? (await request())?.CgroupDriver;
    if (driver !== undefined) this.#cgroupDrivers.set(version, driver);
    return driver === "systemd" ? {} : { PidsLimit: containerProcessLimit() };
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

  /** The ID of the task's image, if it is in the archive of `load` or in one that its allocation has loaded before. */
  async #imageFromArchive(
    connection: EngineConnection,
    reader: ConfigReader,
    task: LoadingTask,
  ): Promise<string | undefined> {
    const [archive, image] = [reader.string("load"), imageOf(reader)];
    const first =
      archive === ""
        ? undefined
        : await loadArchive(connection, "docker", resolveInside(task.directories.local, archive), task);
    // If the task's own image has just been removed, the start must fail rather than use the node's image of that name.
    const named = () => (archive === "" ? findLoadedImage(connection.engine, task, image) : loadedImageId(task, image));
    const id = reader.boolean("force_pull") ? undefined : await named();
    // An archive that lacks the name has still added an image, which the node has to remove one day.
    const added = id ?? first;
    if (added !== undefined) await this.#host.cleaner?.add(added, "", task.allocationId);
    return id;
  }

  async #ensureImage(
    images: Images,
    digests: readonly string[],
    reader: ConfigReader,
    task: TaskConfig,
  ): Promise<string> {
    // A credential helper can need the network too, so it is not run for an image that the engine has.
    const present = await images.findOneOf(digests, task.allocationId, tenantOf(task));
    if (present !== undefined) return present;
    const image = imageOf(reader);
    const request = {
      ...(await this.#pullSettings(image, reader)),
      image,
      allocationId: task.allocationId,
      forcePull: reader.boolean("force_pull"),
      ...rightsOf(reader, task),
      softFail: reader.boolean("auth_soft_fail"),
      notify: task.notify,
      signal: task.abort,
    };
    return await (digests.length > 0 ? images.pullOneOf(digests, request) : images.ensure(request));
  }

  /** `reader` has the task's own settings, which override the node's. */
  async #pullSettings(image: string, reader: ConfigReader): Promise<PullSettings> {
    const { pullTimeoutMs, pullActivityTimeoutMs: activityTimeoutMs } = this.#options;
    return {
      timeoutMs: reader.durationMs("image_pull_timeout") ?? pullTimeoutMs,
      ...(activityTimeoutMs !== undefined && { activityTimeoutMs }),
      credentials: await findCredentials(image, reader, this.#options),
    };
  }
}

const containerOptions = (reader: ConfigReader): ContainerOptions => ({
  createAttempts: reader.number("container_exists_attempts"),
  advertiseIPv6: reader.boolean("advertise_ipv6_address"),
  endsOnSuccess: reader.boolean("end_on_success"),
});

/** Adds what only one of the two engines takes. */
function forEngine(spec: ContainerSpec, version: EngineVersion, task: TaskConfig): ContainerSpec {
  // A kernel that does not account for swap ignores `MemorySwap`. With cgroups v2 Docker drops the swappiness.
  if (!isPodman(version)) return { ...spec, HostConfig: { ...spec.HostConfig, MemorySwappiness: 0 } };
  // Only Docker passes the host name of the pause container on.
  const joins = task.network && spec.HostConfig["NetworkMode"] === `container:${task.network.container}`;
  return joins ? { ...spec, Hostname: groupHostname(task) } : spec;
}

const imageOf = (reader: ConfigReader): string => reader.string("image").replace(/^(docker|https?):\/\//, "");

/** Only below `local`, where the task could also create them itself. */
async function createLinks(reader: ConfigReader, { directories }: TaskConfig): Promise<void> {
  for (const link of reader.blocks("create_link")) {
    const file = joinInside(directories.task, link.string("path"));
    await makeLinkInside(directories.task, "local", file, link.string("target"));
  }
}
