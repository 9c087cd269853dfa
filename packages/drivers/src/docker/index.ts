import { existsSync } from "node:fs";
import * as os from "node:os";
import * as path from "node:path";

import { type ContainerCgroups, type ContainerProcessLimits, GO_ARCHITECTURE } from "@steppe/linux";
import type { Clock, Logger } from "@steppe/shared";

import {
  configuredMs,
  driverEnabled,
  driverSetting,
  type DriverSettings,
  isFalse,
  isTrue,
  type Setting,
  textOf,
} from "../config/driver-settings.js";
import { DEFAULT_SWEEP_MS } from "../container/container-host.js";
import { containerRules } from "../container/container-rules.js";
import { imageDelayMs } from "../container/image-cleaner.js";
import { DEFAULT_PULL_TIMEOUT_MS } from "../container/images.js";
import type { DiskThresholds, ImageSource } from "../contract/image-source.js";
import type { EngineTls } from "../engine/engine.js";
import { DockerDriver, type DockerOptions } from "./docker-driver.js";

/** The default sockets of Docker and of Podman's service. */
const DEFAULT_SOCKETS = ["/var/run/docker.sock", "/run/podman/podman.sock"];
const DEFAULT_ACTIVITY_TIMEOUT_MS = 2 * 60_000;
const MIN_ACTIVITY_TIMEOUT_MS = 60_000;
/** The same pause image as Nomad's: a program of a few hundred kilobytes that only sleeps. */
const INFRA_IMAGE = `registry.k8s.io/pause-${GO_ARCHITECTURE}:3.3`;

/** Creates the docker driver from the agent's configuration. */
export function createDockerDriver(options: {
  /** True by default. */
  enabled?: boolean;
  reason?: string;
  config: DriverSettings;
  owner: string;
  devMode?: boolean;
  stateDirectory?: string | undefined;
  imageSource?: ImageSource | undefined;
  diskThresholds?: DiskThresholds | undefined;
  cgroups?: ContainerCgroups | undefined;
  processLimits?: ContainerProcessLimits | undefined;
  clock: Clock;
  logger: Logger;
}): DockerDriver {
  const { enabled = driverEnabled(options.config, "docker") ?? true, reason, config, owner, clock, logger } = options;
  const setting = (key: string): unknown => driverSetting(config, "docker", key);
  const duration = (key: string, byDefaultMs: number): number => configuredMs(textOf(setting(key)), byDefaultMs);
  const delayMs = imageDelayMs(setting, options.devMode ?? false);
  const file = options.stateDirectory && path.join(options.stateDirectory, "docker-images");
  return new DockerDriver({
    enabled,
    ...(reason !== undefined && { reason }),
    ...connection(setting),
    rules: containerRules(setting),
    imageSource: options.imageSource,
    diskThresholds: options.diskThresholds,
    stateDirectory: options.stateDirectory,
    cgroups: options.cgroups,
    processLimits: options.processLimits,
    authFile: textOf(setting("auth.config")),
    authHelper: textOf(setting("auth.helper")),
    pullTimeoutMs: duration("image_pull_timeout", duration("pull_timeout", DEFAULT_PULL_TIMEOUT_MS)),
    pullActivityTimeoutMs: Math.max(
      MIN_ACTIVITY_TIMEOUT_MS,
      duration("pull_activity_timeout", DEFAULT_ACTIVITY_TIMEOUT_MS),
    ),
    infraImage: textOf(setting("infra_image")) || INFRA_IMAGE,
    infraPullTimeoutMs: duration("infra_image_pull_timeout", DEFAULT_PULL_TIMEOUT_MS),
    disableLogs: isTrue(setting("disable_log_collection")),
    keepContainers: isFalse(setting("gc.container") ?? setting("cleanup.container")),
    imageRules: delayMs === undefined ? undefined : { delayMs, file },
    sweep: {
      enabled: !isFalse(setting("gc.dangling_containers.enabled")),
      dryRun: isTrue(setting("gc.dangling_containers.dry_run")),
      periodMs: duration("gc.dangling_containers.period", DEFAULT_SWEEP_MS),
      graceMs: duration("gc.dangling_containers.creation_grace", DEFAULT_SWEEP_MS),
    },
    owner,
    clock,
    logger,
  });
}

/** Chooses the engine's endpoints. The TLS variables of the environment apply only to DOCKER_HOST. */
function connection(setting: Setting): Pick<DockerOptions, "endpoints" | "tls"> {
  const configured = textOf(setting("endpoint"));
  if (configured !== "") return { endpoints: [configured], tls: tlsOf(setting) };
  const { DOCKER_HOST: named = "" } = process.env;
  if (named !== "") return { endpoints: [named], tls: tlsOfEnvironment() };
  const usual = DEFAULT_SOCKETS.filter((file, i) => i === 0 || existsSync(file));
  return { endpoints: usual.map((file) => `unix://${file}`) };
}

/** Reads the TLS variables as Docker's own client does (docs.docker.com, "docker", environment variables). */
function tlsOfEnvironment(): EngineTls | undefined {
  const { DOCKER_TLS_VERIFY: verify = "", DOCKER_CERT_PATH: directory = "" } = process.env;
  if (verify === "" && directory === "") return undefined;
  const file = (name: string): string => path.join(directory || path.join(os.homedir(), ".docker"), name);
  return { ca: file("ca.pem"), cert: file("cert.pem"), key: file("key.pem"), verify: verify !== "" };
}

function tlsOf(setting: Setting): EngineTls | undefined {
  const [ca, cert, key] = ["tls.ca", "tls.cert", "tls.key"].map((name) => textOf(setting(name)));
  return ca || cert || key ? { ca, cert, key, verify: true } : undefined;
}
