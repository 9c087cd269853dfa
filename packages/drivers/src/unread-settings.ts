import { driverSetting, type DriverSettings, isTrue, PLUGIN_PREFIX } from "./config/driver-settings.js";
import type { Fields } from "./config/fields.js";
import { NVIDIA_PLUGIN_NAMES } from "./config/nvidia-settings.js";
import { DRIVER_FIELDS } from "./driver-fields.js";

const GENERAL_OPTIONS = [
  "driver.allowlist",
  "driver.denylist",
  "env.denylist",
  "user.denylist",
  "user.checked_drivers",
];

/** Older names of settings of the docker plugin. */
const DOCKER_OPTIONS = [
  "caps.allowlist",
  "cleanup.container",
  "cleanup.image",
  "cleanup.image.delay",
  "privileged.enabled",
  "pull_timeout",
];

const SWITCHES_WITHOUT_EFFECT = {
  no_pivot_root: "the driver uses chroot, which works on any root",
  recover_stopped: "a stopped task gets a new container",
};

function settingPaths(fields: Fields): string[] {
  return Object.entries(fields)
    .filter(([, { refused }]) => refused === undefined)
    .flatMap(([name, field]) =>
      field.fields ? settingPaths(field.fields).map((inner) => `${name}.${inner}`) : [name],
    );
}

function knownOptions(): string[] {
  const ofDrivers = Object.entries(DRIVER_FIELDS).flatMap(([driver, { plugin }]) => [
    `driver.${driver}.enable`,
    ...settingPaths(plugin)
      .filter((key) => key !== "enabled")
      .map((key) => `${driver}.${key}`),
  ]);
  return [...GENERAL_OPTIONS, ...DOCKER_OPTIONS.map((key) => `docker.${key}`), ...ofDrivers];
}

/** Lists the keys of `client.options` and the `plugin` blocks that have no effect, each with the reason. */
export function unreadDriverSettings(
  config: Pick<DriverSettings, "options" | "plugin">,
): [name: string, reason: string][] {
  const known = knownOptions();
  const unread: [string, string][] = [];
  for (const key of Object.keys(config.options ?? {}))
    if (!known.includes(key)) unread.push([`client.options."${key}"`, "there is no such option here"]);
  for (const block of Object.keys(config.plugin ?? {})) {
    if (NVIDIA_PLUGIN_NAMES.includes(block)) continue;
    const driver = block.startsWith(PLUGIN_PREFIX) ? block.slice(PLUGIN_PREFIX.length) : block;
    if (!Object.hasOwn(DRIVER_FIELDS, driver))
      unread.push([`plugin "${block}"`, `the drivers are ${Object.keys(DRIVER_FIELDS).join(", ")}`]);
    else
      for (const [key, reason] of Object.entries(SWITCHES_WITHOUT_EFFECT))
        if (isTrue(driverSetting(config, driver, key))) unread.push([`${key} of plugin "${block}"`, reason]);
  }
  return unread;
}
