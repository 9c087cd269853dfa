import { defineErrors, errorMessage } from "@steppe/shared";
import type { Setting } from "@steppe/structs/setting";
import { evaluate, parseTemplate, PURE_FUNCTIONS } from "@steppe/template";

import { addressFunctions } from "./address-functions.js";
import { type InterfaceAddress, machineAddresses } from "./interface-addresses.js";
import { type ConfigurationFile, SETTINGS } from "./settings.js";
import { settingsIn } from "./written-settings.js";

const errors = defineErrors({
  failed: { message: '"{key}": {template} cannot be evaluated: {reason}' },
  nothing: { message: '"{key}": {template} gives no address. This machine has {addresses}' },
  noAddress: { message: '"{key}": {template} gives "{text}", which is not an address: end it with | attr "address"' },
  several: { message: '"{key}" takes one address, and {given} gives {text}: put | limit 1 before | attr "address"' },
  noCommand: { message: '"{key}": exec= needs a command that prints the addresses of the servers' },
  cloud: {
    message:
      '"{key}": cloud auto-join ({value}) is not built in: list the servers, or write exec= and a command of your cloud that prints their addresses',
  },
});

/** Replaces address templates with this machine's addresses. @throws if a template fails or gives no address */
export function renderAddresses(file: ConfigurationFile, machine = machineAddresses): ConfigurationFile {
  return renderSetting(SETTINGS, file, [], machine) as ConfigurationFile;
}

function renderSetting(
  row: Setting,
  value: unknown,
  path: readonly string[],
  machine: () => InterfaceAddress[],
): unknown {
  const key = path.join(".");
  const inner = settingsIn(row, value);
  if (inner !== undefined)
    return Object.fromEntries(
      inner.map(([name, child, written]) => [name, renderSetting(child, written, [...path, name], machine)]),
    );
  if (!row.addresses) return value;
  if (Array.isArray(value)) return value.flatMap((text) => renderMember(String(text), key, machine));
  return typeof value === "string" ? renderOne(value, key, machine) : value;
}

function renderOne(value: string, key: string, machine: () => InterfaceAddress[]): string {
  const texts = render(value, key, machine);
  if (texts.length > 1) throw errors.several({ key, given: value, text: texts.join(" ") });
  return texts[0] ?? value;
}

function renderMember(value: string, key: string, machine: () => InterfaceAddress[]): string[] {
  if (value.startsWith("provider=")) throw errors.cloud({ key, value: value.split(/\s/)[0] ?? value });
  if (value.trim() === "exec=") throw errors.noCommand({ key });
  // A command's arguments may be templates of its own.
  if (value.startsWith("exec=")) return [value];
  return render(value, key, machine);
}

/** Evaluates a go-sockaddr expression, for task templates. @throws if it is invalid */
export function renderAddressExpression(expression: string): string {
  const addresses = machineAddresses();
  const functions = { ...PURE_FUNCTIONS, ...addressFunctions(addresses) };
  const template = parseTemplate(`{{ ${expression} }}`, { left: "", right: "" });
  return evaluate(template, { functions, missingKeyFails: true, data: addresses });
}

/** Evaluates a value to addresses. A value without a template is returned as it is. */
function render(value: string, key: string, machine: () => InterfaceAddress[]): string[] {
  if (!value.includes("{{")) return [value];
  const addresses = machine();
  let text: string;
  try {
    const functions = { ...PURE_FUNCTIONS, ...addressFunctions(addresses) };
    const template = parseTemplate(value, { left: "", right: "" });
    text = evaluate(template, { functions, missingKeyFails: true, data: addresses }).trim();
  } catch (error) {
    throw errors.failed(
      { key, template: value, reason: errorMessage(error).replace(/^template: line 1: /, "") },
      error,
    );
  }
  // If only the port after the template is left, the template gave no address.
  if (text === "" || /^:\d+$/.test(text))
    throw errors.nothing({
      key,
      template: value,
      addresses: addresses.map(({ name, address }) => `${address} (${name})`).join(", "),
    });
  if (!/^[\w.:/[\]%\s-]+$/.test(text) || text.includes("map[")) throw errors.noAddress({ key, template: value, text });
  return text.split(/\s+/);
}
