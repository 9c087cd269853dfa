import { errorMessage } from "@steppe/shared";
import type { DriverInfo } from "@steppe/structs";

import { type DriverSettings, pluginConfig } from "./config/driver-settings.js";
import { assertFields } from "./config/fields.js";
import { DRIVER_FIELDS, type DriverName } from "./driver-fields.js";

/**
 * Why the node's configuration disables a driver, or undefined. A `plugin` block with an unsupported field disables it,
 * because that field may be a restriction that the operator relies on.
 */
export function whyUnavailable({ options = {}, plugin }: DriverSettings, driver: DriverName): string | undefined {
  const listed = (key: string): boolean | undefined => options[key]?.split(",").some((name) => name.trim() === driver);
  if (listed("driver.allowlist") === false) return "it is not in driver.allowlist";
  if (listed("driver.denylist")) return "it is in driver.denylist";
  try {
    assertFields(driver, pluginConfig({ plugin }, driver), DRIVER_FIELDS[driver].plugin);
    return undefined;
  } catch (error) {
    return `plugin "${driver}": ${errorMessage(error)}`;
  }
}

/** The startup log line about the drivers. Operators read it to learn why a job is not placed on this node. */
export function describeDrivers(drivers: Readonly<Record<string, DriverInfo>>): string {
  const all = Object.entries(drivers);
  const offered = all.filter(([, { Detected }]) => Detected).map(([name]) => name);
  const missing = all.filter(([, { Detected }]) => !Detected);
  const reasons = missing.map(([name, { HealthDescription: reason }]) => `${name} (${reason})`);
  const rest = reasons.length === 0 ? "" : `; not ${reasons.join(", ")}`;
  return `this node offers ${offered.length === 0 ? "no driver" : `the drivers ${offered.join(", ")}`}${rest}`;
}
