// Finds the commands, flags and settings that a text names, and that the product lacks.
import { SETTINGS } from "@steppe/agent/configuration";
import { commands, CONNECTION_FLAGS } from "@steppe/cli";

import { FLAGS as AGENT_FLAGS } from "../../../packages/cli/src/agent-command.js";
import { ownName } from "../../../packages/cli/src/foreign-flags.js";

interface Syntax {
  readonly flags: Readonly<Record<string, { readonly kind?: string; readonly help: string }>>;
  readonly rawArguments?: boolean;
}

const COMMANDS = new Map<string, Syntax>([
  ["agent", { flags: AGENT_FLAGS }],
  ["help", { flags: {} }],
  ...commands.flatMap((command) =>
    [command.name, ...(command.aliases ?? [])].map((name): [string, Syntax] => [
      name,
      { ...command, flags: { ...CONNECTION_FLAGS, ...command.flags } },
    ]),
  ),
]);
const prefixesOf = (words: readonly string[]): string[] => words.map((_, last) => words.slice(0, last + 1).join(" "));
const GROUPS = new Set([...COMMANDS.keys()].flatMap((name) => prefixesOf(name.split(" ")).slice(0, -1)));
const HELP_FLAGS = ["h", "help"];
const ALL_FLAGS = new Set([...HELP_FLAGS, ...[...COMMANDS.values()].flatMap(({ flags }) => Object.keys(flags))]);
const flagOf = (word: string): string | undefined => /^--?([a-zA-Z][\w-]*)/.exec(word)?.[1];

/** `line` is what follows `steppe`. A word in capitals is a placeholder. */
function unknownInCall(line: string): string[] {
  const [call = ""] = line.replaceAll(/"[^"]*"|'[^']*'/g, "TEXT").split(/[|;&<>#()`"]|[,.:](?: |$)/);
  const words = call.trim().split(/ +/);
  const known = prefixesOf(words).findLast((name) => COMMANDS.has(name) || GROUPS.has(name)) ?? "";
  const rest = words.slice(known === "" ? 0 : known.split(" ").length);
  const command = COMMANDS.get(known);
  if (GROUPS.has(known) || !command) {
    if (/^[a-z][a-z-]*$/.test(rest[0] ?? "")) return [`${known} ${rest[0]}`.trim()];
    if (!command) return [];
  }
  const unknown: string[] = [];
  for (let word = rest.shift(); word !== undefined; word = rest.shift()) {
    const flag = flagOf(word);
    if (flag === undefined && command.rawArguments) break;
    if (flag === undefined || HELP_FLAGS.includes(flag)) continue;
    const spec = command.flags[ownName(command.flags, flag, undefined)];
    if (!spec) unknown.push(`${known} -${flag}`);
    else if (spec.kind !== "switch" && !word.includes("=") && !flagOf(rest[0] ?? "")) rest.shift();
  }
  return unknown;
}

interface Setting {
  readonly properties?: Readonly<Record<string, Setting>>;
}

/** A block without `properties`, such as `meta` or `plugin`, takes any name. */
function isSetting([name, ...below]: readonly string[], block: Setting = SETTINGS): boolean {
  if (name === undefined || !block.properties) return true;
  const inner = block.properties[name];
  return inner !== undefined && isSetting(below, inner);
}

/** `consul`, `vault`, `ui` and `plugin` are also blocks of jobs or policies, so their names say nothing. */
const BLOCKS =
  "acl|addresses|advertise|audit|autopilot|client|consul_api|controller_api|limits|ports|server|telemetry|tls";
const DOTTED_SETTING = new RegExp(`(?<![\\w./-])(?:${BLOCKS})(?:\\.[a-z_]+)+(?![\\w-]|\\.\\w)`, "g");
const SETTINGS_BLOCK = new RegExp(`(?<![\\w-]|\\{\\s*)(?:${BLOCKS}) \\{\\s`, "g");
const NOT_A_SETTING = /\.(key|pem|hcl|json|js|md|nomad)$/;

/** The paths of the settings in the block with which `hcl` begins. */
function* settingsOfBlock(hcl: string): Generator<string[]> {
  const path: string[] = [];
  for (const [, name, sign] of hcl.replaceAll(/"[^"\n]*"|#.*/g, "").matchAll(/(\w*) *(= *\{|[={}])/g)) {
    if (name && sign !== "}") yield [...path, name];
    if (sign.endsWith("{")) path.push(name);
    else if (sign === "}") path.pop();
    if (path.length === 0) return;
  }
}

/** For a code block or a message: calls of `steppe`, and settings as `block.name` or `block { name = ... }`. */
export function unknownInText(text: string): string[] {
  const calls = [...text.matchAll(/(?<=^ *|[`"(]|(?:[|;&:]|=\S+|\b[Rr]un|\b[Uu]se) )steppe (?=(.+))/gm)];
  const dotted = (text.match(DOTTED_SETTING) ?? []).filter((name) => !NOT_A_SETTING.test(name));
  const inBlocks = [...text.matchAll(SETTINGS_BLOCK)].flatMap(({ index }) => [...settingsOfBlock(text.slice(index))]);
  const settings = [...dotted.map((name) => name.split(".")), ...inBlocks];
  return [
    ...calls.flatMap(([, line]) => unknownInCall(line)),
    ...settings.filter((path) => !isSetting(path)).map((path) => path.join(".")),
  ];
}

/** A flag without its command must be one of some command. */
export const unknownFlags = (text: string): string[] =>
  (text.match(/(?<=^|[ `(])-[a-z][a-z-]*[a-z]\b/g) ?? []).filter((flag) => !ALL_FLAGS.has(flag.slice(1)));

/** The text between backticks can also be a flag alone, or a command without `steppe`. */
export function unknownInSpan(span: string): string[] {
  if (span.startsWith("-")) return unknownFlags(span);
  return GROUPS.has(span.split(" ")[0]) && !span.includes("{") ? unknownInCall(span) : unknownInText(span);
}
