import * as path from "node:path";

import type { ContainerCgroups, ContainerProcessLimits } from "@steppe/linux";
import { type Clock, errorMessage, type Logger } from "@steppe/shared";

import { ConfigReader } from "../config/config-reader.js";
import { driverSetting, type DriverSettings, pluginConfig } from "../config/driver-settings.js";
import { DEFAULT_SWEEP_MS } from "../container/container-host.js";
import { containerRules } from "../container/container-rules.js";
import { imageDelayMs } from "../container/image-cleaner.js";
import type { DiskThresholds, ImageSource } from "../contract/image-source.js";
import { errors } from "../contract/errors.js";
import { DEFAULT_SOCKET, PodmanDriver, type PodmanOptions } from "./podman-driver.js";
import { logDriver } from "./podman-spec.js";

/** Creates the podman driver from the agent's configuration. A block with a wrong value disables it. */
export function createPodmanDriver(options: {
  enabled: boolean;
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
}): PodmanDriver {
  const { enabled, reason, config, clock, logger } = options;
  // The docker driver may use the same service, and must not sweep these containers by its own rules.
  const common = {
    owner: `${options.owner}-podman`,
    imageSource: options.imageSource,
    diskThresholds: options.diskThresholds,
    stateDirectory: options.stateDirectory,
    cgroups: options.cgroups,
    processLimits: options.processLimits,
    clock,
    logger,
  };
  const disabled = (why: string | undefined): PodmanDriver =>
    new PodmanDriver({ ...common, ...readOptions({}), enabled: false, reason: why });
  if (!enabled) return disabled(reason);
  try {
    const delayMs = imageDelayMs((key) => driverSetting(config, "podman", key), options.devMode ?? false);
    const file = options.stateDirectory && path.join(options.stateDirectory, "podman-images");
    const imageRules = delayMs === undefined ? undefined : { delayMs, file, libpod: true };
    return new PodmanDriver({ ...common, ...readOptions(config), imageRules, enabled });
  } catch (error) {
    const why = `plugin "podman": ${errorMessage(error)}`;
    logger.warn("a driver is not offered", { driver: "podman", reason: why });
    return disabled(why);
  }
}

function readOptions(config: DriverSettings): Omit<PodmanOptions, "enabled" | "owner" | "clock" | "logger"> {
  const setting = (key: string): unknown => driverSetting(config, "podman", key);
  const read = (key: string): ConfigReader => new ConfigReader({ [key]: setting(key) });
  const text = (key: string): string => read(key).string(key);
  const logging = { type: logDriver(text("logging.driver")), config: read("logging.options").map("logging.options") };
  return {
    sockets: socketsOf(new ConfigReader(pluginConfig(config, "podman")).blocks("socket"), text("socket_path")),
    rules: {
      ...containerRules(setting),
      logging,
      unlimitedSwap: text("allow_unlimited_swap") === "true",
      dnsServers: read("dns_servers").stringOrList("dns_servers"),
    },
    authFile: text("auth.config") || (process.env["REGISTRY_AUTH_FILE"] ?? ""),
    authHelper: text("auth.helper"),
    requestTimeoutMs: read("client_http_timeout").durationMs("client_http_timeout"),
    disableLogs: text("disable_log_collection") === "true",
    keepContainers: text("gc.container") === "false",
    sweep: { enabled: true, dryRun: false, periodMs: DEFAULT_SWEEP_MS, graceMs: DEFAULT_SWEEP_MS },
  };
}

function socketsOf(blocks: readonly ConfigReader[], single: string): Map<string, string> {
  if (blocks.length === 0) return new Map([[DEFAULT_SOCKET, endpointOf(single)]]);
  if (single !== "") throw errors.badConfig({ field: "socket_path", expected: "left out if there are socket blocks" });
  const sockets = new Map(
    blocks.map((block) => [block.string("name") || DEFAULT_SOCKET, endpointOf(block.string("socket_path"))]),
  );
  if (sockets.size < blocks.length) throw errors.badConfig({ field: "socket.name", expected: "unique" });
  return sockets;
}

/** Accepts `unix://run/...` too, as the documentation of Nomad's plugin writes it. */
function endpointOf(configured: string): string {
  if (configured !== "") return configured.replace(/^(unix:\/*|\/)/, "unix:///");
  const { CONTAINER_HOST: named = "", XDG_RUNTIME_DIR: runtime } = process.env;
  if (named.startsWith("unix://")) return named;
  const uid = process.getuid?.() ?? 0;
  return `unix://${uid === 0 ? "/run" : (runtime ?? `/run/user/${uid}`)}/podman/podman.sock`;
}
