import { type ContainerCgroups, ContainerProcessLimits } from "@steppe/linux";
import type { Clock, Logger } from "@steppe/shared";

import { driverEnabled, driverSetting, type DriverSettings, listOf } from "./config/driver-settings.js";
import type { Driver } from "./contract/driver.js";
import type { DiskThresholds, ImageSource } from "./contract/image-source.js";
import { createDockerDriver } from "./docker/index.js";
import type { DriverName } from "./driver-fields.js";
import { MockDriver } from "./mock/mock-driver.js";
import { whyUnavailable } from "./availability.js";
import { createPodmanDriver } from "./podman/index.js";
import { ExecDriver } from "./process/exec-driver.js";
import type { IsolationRules } from "./process/isolation.js";
import { JavaDriver } from "./process/java-driver.js";
import { MeshDriver } from "./process/mesh-driver.js";
import { RawExecDriver } from "./process/raw-exec.js";
import type { UserRules } from "./process/user-rules.js";
import { QemuDriver, type QemuRules } from "./qemu/qemu-driver.js";

/** Creates this node's drivers, by name. raw_exec is off by default, because its tasks get the agent's privileges. */
export function createDrivers(options: {
  config: DriverSettings;
  devMode: boolean;
  /** Identifies this agent in the labels of its containers. */
  owner: string;
  /** Where the container drivers record which images they have pulled. */
  stateDirectory?: string;
  cgroups?: ContainerCgroups | undefined;
  imageSource?: ImageSource;
  diskThresholds?: DiskThresholds;
  usesExternalConsul?: boolean;
  clock: Clock;
  logger: Logger;
}): ReadonlyMap<string, Driver> {
  const { config, devMode, owner, stateDirectory, cgroups, usesExternalConsul = false, clock, logger } = options;
  const availability = (driver: DriverName, byDefault: boolean): { enabled: boolean; reason?: string } => {
    const reason = whyUnavailable(config, driver);
    if (reason === undefined) return { enabled: driverEnabled(config, driver) ?? byDefault };
    logger.warn("a driver is not offered", { driver, reason });
    return { enabled: false, reason };
  };
  // A development agent leaves the machine's cgroups as they are.
  const processLimits = devMode ? undefined : new ContainerProcessLimits();
  const engineOptions = {
    config,
    owner,
    devMode,
    stateDirectory,
    cgroups,
    processLimits,
    imageSource: options.imageSource,
    diskThresholds: options.diskThresholds,
    clock,
    logger,
  };
  const drivers: Driver[] = [
    new RawExecDriver({ ...availability("raw_exec", devMode), rules: rawExecRules(config), clock, logger }),
    new ExecDriver({ ...availability("exec", true), rules: isolationRules(config, "exec"), clock, logger }),
    new JavaDriver({ ...availability("java", true), rules: isolationRules(config, "java"), clock, logger }),
    createDockerDriver({ ...availability("docker", true), ...engineOptions }),
    createPodmanDriver({ ...availability("podman", true), ...engineOptions }),
    new QemuDriver({ ...availability("qemu", true), rules: qemuRules(config), clock, logger }),
    new MeshDriver({ usesExternalConsul, clock, logger }),
    new MockDriver({ ...availability("mock_driver", true), clock, logger }),
  ];
  return new Map(drivers.map((driver) => [driver.name, driver]));
}

const DENIED_USERS = "root,Administrator";
/** The drivers to which `user.denylist` applies by default. raw_exec is exempt: it is for trusted jobs only. */
const CHECKED_DRIVERS = "exec,qemu,java";

function userRules(config: DriverSettings, driver: string): UserRules {
  const { "user.denylist": denied = DENIED_USERS, "user.checked_drivers": checked = CHECKED_DRIVERS } =
    config.options ?? {};
  const text = (key: string): string => {
    const value = driverSetting(config, driver, key);
    return typeof value === "string" || typeof value === "number" ? String(value) : "";
  };
  return {
    deniedUsers: listOf(checked)?.includes(driver) ? (listOf(denied) ?? []) : [],
    deniedUids: text("denied_host_uids"),
    deniedGids: text("denied_host_gids"),
  };
}

function rawExecRules(config: DriverSettings) {
  const denied = driverSetting(config, "raw_exec", "denied_envvars");
  return { ...userRules(config, "raw_exec"), deniedVariables: Array.isArray(denied) ? denied.map(String) : [] };
}

function isolationRules(config: DriverSettings, driver: string): IsolationRules {
  const [allowed, pidMode, ipcMode] = ["allow_caps", "default_pid_mode", "default_ipc_mode"].map((key) =>
    driverSetting(config, driver, key),
  );
  const { chroot_env: chroot } = config;
  return {
    ...userRules(config, driver),
    chrootEnv: chroot && Object.fromEntries(Object.entries(chroot).map(([host, inside]) => [host, String(inside)])),
    capabilities: Array.isArray(allowed) ? allowed.map(String) : undefined,
    ...(typeof pidMode === "string" && { pidMode }),
    ...(typeof ipcMode === "string" && { ipcMode }),
  };
}

function qemuRules(config: DriverSettings): QemuRules {
  const list = (key: string): string[] => listOf(driverSetting(config, "qemu", key))?.filter(Boolean) ?? [];
  return {
    ...userRules(config, "qemu"),
    imagePaths: list("image_paths"),
    allowedArguments: list("args_allowlist"),
    allowedEmulators: list("emulators_allowlist"),
  };
}
