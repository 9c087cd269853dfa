import { errorMessage } from "@steppe/shared";
import { FAILED_SOCKETS_ATTRIBUTE, type ImagePull, type ImageReport, isStoredImage } from "@steppe/structs";

import { ConfigReader } from "../config/config-reader.js";
import { assertFields } from "../config/fields.js";
import { withGpus } from "../container/container-gpus.js";
import { ContainerHost, type ContainerHostOptions, startFailure } from "../container/container-host.js";
import { hasContainerEnded } from "../container/container-record.js";
import type { ContainerRules } from "../container/container-rules.js";
import type { ContainerSpec } from "../container/container-spec.js";
import { writeHostsFile } from "../container/hosts-file.js";
import { RELEASE } from "../container/image-cleaner.js";
import { DEFAULT_PULL_TIMEOUT_MS, type Images, rightsOf } from "../container/images.js";
import { findLoadedImage, loadArchive } from "../container/loaded-images.js";
import { type CredentialSources, findCredentials } from "../container/registry-credentials.js";
import {
  loadingTaskOf,
  pullForRelease,
  type PullSettings,
  reportLoaded,
  taskConfigOf,
} from "../container/release-images.js";
import type {
  ArchiveDownload,
  Driver,
  DriverFingerprint,
  HandleState,
  ImageStore,
  TaskConfig,
  TaskHandle,
} from "../contract/driver.js";
import { errors } from "../contract/errors.js";
import { type Engine, type EngineVersion, isPodman } from "../engine/engine.js";
import { archiveFile } from "./archives.js";
import { PODMAN_TASK_FIELDS } from "./podman-fields.js";
import { initPath, podmanSpec, withOwnInit } from "./podman-spec.js";
import { admitServiceUser } from "./rootless.js";

export const DEFAULT_SOCKET = "default";

export interface PodmanOptions extends Omit<ContainerHostOptions, "endpoints">, CredentialSources {
  readonly enabled: boolean;
  /** Why the driver is disabled. */
  readonly reason?: string | undefined;
  /** The endpoints of Podman's services by name. The first is the default, unless one is named `default`. */
  readonly sockets: ReadonlyMap<string, string>;
  readonly rules: ContainerRules;
}

interface PodmanInfo {
  readonly host?: { readonly cgroupVersion?: string; readonly security?: { readonly rootless?: boolean } };
}

/**
 * Runs tasks as containers on Podman, with the fields of Nomad's plugin. Containers go through Podman's
 * Docker-compatible API. Images go through its own, which resolves short names and knows its transports.
 */
export class PodmanDriver implements Driver {
  readonly name = "podman";
  readonly defaultKillSignal = "SIGTERM";
  readonly inheritsHostVariables = false;
  readonly recordsLogTimes = true;
  readonly isolated = true;
  readonly refreshes = true;
  readonly hasEnded = hasContainerEnded;
  readonly #options: PodmanOptions;
  readonly #hosts: ReadonlyMap<string, ContainerHost>;
  readonly #defaultSocket: string;
  /** Cached until the service's version changes, because the request is expensive. */
  readonly #infos = new WeakMap<EngineVersion, PodmanInfo>();

  constructor(options: PodmanOptions) {
    this.#options = options;
    const { sockets, imageRules: rules } = options;
    const createHost = (name: string, endpoint: string): ContainerHost => {
      const imageRules = rules && { ...rules, file: rules.file && `${rules.file}.${encodeURIComponent(name)}` };
      return new ContainerHost({ ...options, imageRules, endpoints: [endpoint] });
    };
    this.#hosts = new Map([...sockets].map(([name, endpoint]) => [name, createHost(name, endpoint)]));
    this.#defaultSocket = sockets.has(DEFAULT_SOCKET) ? DEFAULT_SOCKET : ([...sockets.keys()][0] ?? DEFAULT_SOCKET);
  }

  needsDirectories(): boolean {
    return true;
  }

  seesMounts({ config, taskDirectory }: Pick<TaskConfig, "config" | "taskDirectory">): Promise<boolean> {
    return this.#hostOf(new ConfigReader(config)).seesMounts(taskDirectory);
  }

  /** The driver is healthy while one of its services responds. */
  async fingerprint(): Promise<DriverFingerprint> {
    const { enabled, reason = "disabled", rules } = this.#options;
    if (!enabled) return { detected: false, healthy: false, attributes: {}, description: reason };
    const results = await Promise.allSettled([...this.#hosts].map(([name, host]) => this.#attributes(name, host)));
    const found = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
    const failures = results.flatMap((result) => (result.status === "rejected" ? errorMessage(result.reason) : []));
    if (found.length === 0) {
      const detected = [...this.#hosts.values()].some((host) => host.isExpected);
      return { detected, healthy: false, attributes: {}, description: failures.join("; ") };
    }
    const failed = [...this.#hosts].filter(([, host], at) => host.isExpected && results[at]?.status === "rejected");
    const attributes = {
      "driver.podman": "true",
      ...(failed.length > 0 && { [FAILED_SOCKETS_ATTRIBUTE]: failed.map(([name]) => name).join() }),
      ...Object.fromEntries(found),
      ...(rules.privileged && { "driver.podman.privileged.enabled": "true" }),
      ...(rules.volumes && { "driver.podman.volumes.enabled": "true" }),
    };
    return { detected: true, healthy: true, attributes, description: ["Healthy", ...failures].join("; ") };
  }

  async start(task: TaskConfig): Promise<TaskHandle> {
    assertFields(this.name, task.config, PODMAN_TASK_FIELDS);
    const { rules, owner } = this.#options;
    const reader = new ConfigReader(task.config);
    const image = reader.string("image").replace(/^docker:\/\//, "");
    if (image === "") throw errors.imageMissing({ driver: this.name });
    // Validate the job before its image is pulled.
    const spec = podmanSpec(task, rules, owner);
    await writeHostsFile(reader, task, spec.Hostname);
    const archive = archiveFile(image, task, rules);
    const host = this.#hostOf(reader);
    const { engine, version, images, stored, access, space } = await host.connect().catch(async (error: Error) => {
      // The scheduler does not know which of several services is down, so a task must fail in order to leave the node.
      const hasOthers = this.#hosts.size > 1 && (await this.fingerprint()).healthy;
      throw hasOthers ? startFailure(error) : Object.assign(error, { recoverable: true });
    });
    const name = archive
      ? await loadArchive({ engine, access, space }, "libpod", archive, task)
      : await (isStoredImage(image) ? stored.ensure(image, task) : this.#pull(engine, images, image, task));
    const { Id: id, Config: config } = await engine.json<{ Id: string; Config: ContainerSpec }>({
      path: `/libpod/images/${encodeURIComponent(name)}/json`,
    });
    if (archive) await host.cleaner?.add(name, "", task.allocationId);
    const complete = { ...(initPath(reader) === "" ? spec : withOwnInit(spec, config)), Image: id };
    await admitServiceUser(engine.endpoint, task.directories);
    return await host.run(engine, withGpus(complete, task, version, rules), task, {});
  }

  async recover(state: HandleState | undefined, task: TaskConfig): Promise<TaskHandle | undefined> {
    const host = this.#hostOf(new ConfigReader(task.config));
    return await host.recover((await host.connectWithRetries()).engine, state, task, {});
  }

  async pullImage(pull: ImagePull, signal: AbortSignal, archive?: ArchiveDownload): Promise<ImageReport> {
    const reader = taskConfigOf(pull);
    const host = this.#hostOf(reader);
    const connection = await host.connect();
    const file = archive && archiveFile(pull.Image, archive, this.#options.rules);
    if (archive && file) {
      await archive.fetch(file);
      const id = await loadArchive(connection, "libpod", file, loadingTaskOf(pull, archive, signal));
      await host.cleaner?.add(id, "", RELEASE);
      return await reportLoaded(connection, pull, id);
    }
    const wanted = platformOf(reader).length > 0 ? { ...pull, Policy: "always" } : pull;
    return await pullForRelease(connection, wanted, () => this.#pullSettings(pull.Image, reader), signal);
  }

  async sweep(isLive: (allocationId: string) => boolean): Promise<void> {
    if (this.#options.enabled) await Promise.all([...this.#hosts.values()].map((host) => host.sweep(isLive)));
  }

  async imageStores(): Promise<ImageStore[]> {
    return (await Promise.all([...this.#hosts.values()].map((host) => host.imageStores()))).flat();
  }

  /** @throws `badConfig` */
  #hostOf(reader: ConfigReader): ContainerHost {
    const name = reader.string("socket") || DEFAULT_SOCKET;
    const host = this.#hosts.get(name === DEFAULT_SOCKET ? this.#defaultSocket : name);
    if (host) return host;
    throw errors.badConfig({
      field: "socket",
      expected: `a socket of this node: ${[...this.#hosts.keys()].join(", ")}`,
    });
  }

  /** The node's attributes for one service. Those of other sockets than the default have its name in their keys. */
  async #attributes(socket: string, host: ContainerHost): Promise<[string, string][]> {
    const { engine, version } = await host.connect();
    if (!isPodman(version)) throw errors.notPodman({ endpoint: engine.endpoint });
    const info = this.#infos.get(version) ?? (await engine.json<PodmanInfo>({ path: "/libpod/info" }));
    this.#infos.set(version, info);
    await host.sweepIfDue(engine);
    await host.restoreLimits();
    const prefix = socket === this.#defaultSocket ? "driver.podman" : `driver.podman.${socket}`;
    return [
      [`${prefix}.version`, version.Version ?? ""],
      [`${prefix}.rootless`, String(info.host?.security?.rootless ?? false)],
      [`${prefix}.cgroupVersion`, info.host?.cgroupVersion ?? ""],
    ];
  }

  async #pull(engine: Engine, images: Images, image: string, task: TaskConfig): Promise<string> {
    const reader = new ConfigReader(task.config);
    // The node may have the image for another platform under the same name.
    const forcePull = reader.boolean("force_pull") || platformOf(reader).length > 0;
    const loaded = forcePull ? undefined : await findLoadedImage(engine, task, image);
    if (loaded !== undefined) return loaded;
    return await images.ensure({
      ...(await this.#pullSettings(image, reader)),
      image,
      allocationId: task.allocationId,
      forcePull,
      ...rightsOf(reader, task),
      softFail: reader.boolean("auth_soft_fail"),
      notify: task.notify,
      signal: task.abort,
    });
  }

  async #pullSettings(image: string, reader: ConfigReader): Promise<PullSettings> {
    const [auth] = reader.blocks("auth");
    // Without the parameter, Podman follows the node's registries.conf.
    const skipsVerification = auth?.string("tls_verify") === "false";
    return {
      timeoutMs: reader.durationMs("image_pull_timeout") ?? DEFAULT_PULL_TIMEOUT_MS,
      credentials: await findCredentials(image, reader, this.#options),
      libpod: { ...Object.fromEntries(platformOf(reader)), ...(skipsVerification && { tlsVerify: "false" }) },
    };
  }
}

/** The parameters of a pull for the platform that the task names, if it does. */
const platformOf = (reader: ConfigReader): (readonly [string, string])[] =>
  Object.entries({ OS: "os", Arch: "arch", Variant: "variant" })
    .map(([key, field]) => [key, reader.string(field)] as const)
    .filter(([, value]) => value);
