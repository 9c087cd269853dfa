import { parseDuration } from "@steppe/shared";

/** The part of the agent's configuration that drivers read. */
export interface DriverSettings {
  /** `client.options`, e.g. `{"driver.raw_exec.enable": "true"}`. */
  readonly options?: Readonly<Record<string, string>> | undefined;
  /** The `plugin` blocks by name, e.g. `{"raw_exec": {"config": {"enabled": true}}}`. */
  readonly plugin?: Readonly<Record<string, { config?: Record<string, unknown> }>> | undefined;
  /** `client.chroot_env`: path on the node to path in the task. */
  readonly chroot_env?: Readonly<Record<string, unknown>> | undefined;
}

/** A setting of a driver: `plugin "NAME" { config { KEY } }`, with dots for blocks in it, or the client option `NAME.KEY`. */
export function driverSetting(config: DriverSettings, driver: string, key: string): unknown {
  let value: unknown = config.plugin?.[driver]?.config;
  for (const part of key.split(".")) {
    // HCL's blocks are lists in JSON.
    const block: unknown = Array.isArray(value) ? value[0] : value;
    value = typeof block === "object" && block !== null ? (block as Record<string, unknown>)[part] : undefined;
  }
  return value ?? config.options?.[`${driver}.${key}`];
}

/** A duration of the configuration in milliseconds. */
export function configuredMs(text: string | undefined, byDefaultMs: number): number {
  const ns = parseDuration(text ?? "");
  return ns === undefined ? byDefaultMs : ns / 1e6;
}

/** Whether a driver is switched on by `plugin` or, the older way, by `options`; undefined where neither says. */
export function driverEnabled(config: DriverSettings, driver: string): boolean | undefined {
  const fromPlugin = driverSetting({ plugin: config.plugin }, driver, "enabled");
  if (fromPlugin !== undefined) return fromPlugin === true || fromPlugin === "true";
  const fromOptions = config.options?.[`driver.${driver}.enable`];
  return fromOptions === undefined ? undefined : fromOptions === "true" || fromOptions === "1";
}
