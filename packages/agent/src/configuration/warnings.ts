import { isDeepStrictEqual } from "node:util";

import { unreadDriverSettings } from "@steppe/drivers";
import type { Setting } from "@steppe/structs/setting";

import { pluginBlocks } from "./resolve.js";
import { type ConfigurationFile, SETTINGS } from "./settings.js";
import { isMap, writtenSettings } from "./written-settings.js";

/** What a valid configuration says in vain: one line for all settings with the same way out. */
export function configurationWarnings(file: ConfigurationFile): string[] {
  const byWayOut = new Map<string, string[]>();
  const add = (name: string, instead: string) => byWayOut.set(instead, [...(byWayOut.get(instead) ?? []), name]);
  for (const { name, row, value } of writtenSettings(file))
    if (row.instead !== undefined) for (const each of namesWithoutEffect(name, row, value)) add(each, row.instead);
  const { options } = SETTINGS.properties.client.settle(file.client);
  for (const [name, reason] of unreadDriverSettings({ options, plugin: pluginBlocks(file.plugin) })) add(name, reason);
  return [...byWayOut].map(
    ([instead, names]) => `${names.join(", ")} ${names.length === 1 ? "has" : "have"} no effect: ${instead}`,
  );
}

function namesWithoutEffect(name: string, { always }: Setting, value: unknown): string[] {
  if (always !== undefined) return isDeepStrictEqual([value].flat(), [always]) ? [] : [name];
  // What is off, empty or 0 asks for nothing.
  if (!value) return [];
  const isList = Array.isArray(value) && value.some((item) => !isMap(item));
  return typeof value === "object" && !isList ? namesIn(value).map((inner) => `${name}.${inner}`) : [name];
}

/** The settings that say something else than when the agent was started, and are not heeded before it is started again. */
export function awaitingRestart(started: ConfigurationFile, changed: ConfigurationFile): string[] {
  const [before, after] = [started, changed].map(
    (file) => new Map([...writtenSettings(file)].map((setting) => [setting.name, setting])),
  );
  return [...new Map([...(before ?? []), ...(after ?? [])]).values()]
    .filter(({ row }) => !row.reloads && row.instead === undefined)
    .map(({ name }) => name)
    .filter((name) => !isDeepStrictEqual(before?.get(name)?.value, after?.get(name)?.value));
}

/** The names in a block that nobody reads, or in several of them. A block that is switched off promises nothing. */
function namesIn(value: object): string[] {
  const blocks: unknown[] = Array.isArray(value) ? value : [value];
  return [
    ...new Set(
      blocks
        .filter(isMap)
        .filter((one) => one["enabled"] !== false)
        .flatMap(Object.keys),
    ),
  ];
}
