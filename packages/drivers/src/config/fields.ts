import type { CONFIG_FIELD_RULES } from "@steppe/structs";

import { errors } from "../contract/errors.js";
import { ConfigReader } from "./config-reader.js";

/** One field of what a driver is configured with: a task's `config` block, or the agent's `plugin` block. */
export interface Field {
  /** How it is read: a method of `ConfigReader`. */
  readonly kind: "string" | "strings" | "number" | "boolean" | "durationMs" | "map" | "blocks";
  /** What it does. */
  readonly about: string;
  readonly byDefault?: string;
  /** Where it is not as Nomad's field of the same name. */
  readonly differs?: string;
  /** Why it can have no effect here: any value but the default is refused. */
  readonly refused?: string;
  /** Of a block. */
  readonly fields?: Fields;
}

export type Fields = Readonly<Record<string, Field>>;

type Rules = typeof CONFIG_FIELD_RULES;
/** The fields of a driver's tasks: those that have a rule for what they name of the node, each of them, in blocks too. */
export type TaskFields<Driver extends keyof Rules> = RuledFields<Rules[Driver]>;
export type RuledFields<Table> = {
  readonly [Name in keyof Table]: Field &
    (Table[Name] extends string ? { readonly fields?: never } : { readonly fields: RuledFields<Table[Name]> });
};

/**
 * Refuses what a driver does not know, cannot do or cannot read, in blocks too: whatever is accepted has its effect.
 * @throws `unknownField`, `fieldRefused`, `badConfig`
 */
export function assertFields(
  driver: string,
  values: Readonly<Record<string, unknown>>,
  fields: Fields,
  path = "",
): void {
  const reader = new ConfigReader(values, path);
  for (const [name, value] of Object.entries(values)) {
    if (value === null || value === undefined) continue;
    const field = `${path}${name}`;
    const known = Object.hasOwn(fields, name) ? fields[name] : undefined;
    if (known === undefined) throw errors.unknownField({ driver, field });
    if (known.refused !== undefined && !isNeutral(value, known))
      throw errors.fieldRefused({ driver, field, reason: known.refused });
    if (known.fields === undefined) reader[known.kind](name);
    else for (const block of reader.blocks(name)) assertFields(driver, block.values, known.fields, `${field}.`);
  }
}

function isNeutral(value: unknown, { byDefault = "" }: Field): boolean {
  return [byDefault, "", "false", "0"].includes(String(value));
}
