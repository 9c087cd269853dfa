import { errorMessage, type Logger } from "@steppe/shared";

import { ConfigReader } from "./config-reader.js";
import { configuredMs, type DriverSettings, isFalse } from "./driver-settings.js";
import { assertFields, type Fields } from "./fields.js";

/** The labels that the `plugin` block of Nomad's device plugin has had. */
export const NVIDIA_PLUGIN_NAMES: readonly string[] = ["nomad-device-nvidia", "nvidia-gpu", "nvidia"];

const DEFAULT_PERIOD_MS = 60_000;
const PERIOD_MIN_MS = 100;

const FIELDS: Fields = {
  enabled: { kind: "boolean", byDefault: "true", about: "Offer the node's cards." },
  ignored_gpu_ids: { kind: "strings", about: "UUIDs of cards that are not offered." },
  fingerprint_period: { kind: "durationMs", byDefault: "1m", about: "How often the cards are checked." },
};

export interface NvidiaSettings {
  readonly enabled: boolean;
  readonly ignoredIds: readonly string[];
  readonly periodMs: number;
}

/** With an invalid block no card is offered, because the block may be meant to withhold one. */
export function nvidiaSettings({ plugin }: DriverSettings, logger: Logger): NvidiaSettings {
  const configs = NVIDIA_PLUGIN_NAMES.map((name) => plugin?.[name]?.config);
  const values = Object.assign({}, ...configs) as Record<string, unknown>;
  try {
    assertFields("nomad-device-nvidia", values, FIELDS);
    const reader = new ConfigReader(values);
    const periodMs = Math.max(PERIOD_MIN_MS, configuredMs(reader.string("fingerprint_period"), DEFAULT_PERIOD_MS));
    return { enabled: !isFalse(values["enabled"]), ignoredIds: reader.strings("ignored_gpu_ids"), periodMs };
  } catch (error) {
    logger.warn("GPUs are not offered", { reason: errorMessage(error) });
    return { enabled: false, ignoredIds: [], periodMs: DEFAULT_PERIOD_MS };
  }
}
