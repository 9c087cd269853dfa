import { parseDuration } from "@steppe/shared";

import type { CLIENT } from "./settings.js";

/** The `client` block of the agent's configuration as it is written, with what the agent has made of `plugin`, `meta` and `options`. */
export type ClientConfig = Omit<(typeof CLIENT)["static"], "meta" | "options"> & {
  readonly meta?: Readonly<Record<string, string>> | undefined;
  /** Free-form switches, e.g. `{"driver.raw_exec.enable": "true"}`. */
  readonly options?: Readonly<Record<string, string>> | undefined;
  /** The agent's `plugin` blocks by name, e.g. `{"raw_exec": {"config": {"enabled": true}}}`. */
  readonly plugin?: Readonly<Record<string, { config?: Record<string, unknown> }>> | undefined;
};

/** A setting of a driver: `plugin "NAME" { config { KEY } }`, with dots for blocks in it, or the client option `NAME.KEY`. */
export function driverSetting(config: ClientConfig, driver: string, key: string): unknown {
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
export function driverEnabled(config: ClientConfig, driver: string): boolean | undefined {
  const fromPlugin = driverSetting({ plugin: config.plugin }, driver, "enabled");
  if (fromPlugin !== undefined) return fromPlugin === true || fromPlugin === "true";
  const fromOptions = config.options?.[`driver.${driver}.enable`];
  return fromOptions === undefined ? undefined : fromOptions === "true" || fromOptions === "1";
}

/** The agent's environment without the variables that the option `env.denylist` names. */
export function inheritedVariables({ options }: ClientConfig, variables: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const denied = options?.["env.denylist"]?.split(",").map((name) => name.trim());
  return denied ? Object.fromEntries(Object.entries(variables).filter(([name]) => !denied.includes(name))) : variables;
}
