import { parseDuration } from "@steppe/shared";

import { errors } from "./errors.js";
import { flagHint, ownName } from "./foreign-flags.js";

/** The value that a flag takes. A `switch` such as `-json` takes none, and a `list` flag may be repeated. */
export type FlagKind = "switch" | "text" | "number" | "duration" | "list";

export interface FlagSpec {
  readonly kind: FlagKind;
  readonly help: string;
  /** One letter that means the same. */
  readonly short?: string;
  /** The flag is accepted only so that command lines for Nomad work. */
  readonly isIgnored?: boolean;
}

export type FlagSpecs = Readonly<Record<string, FlagSpec>>;

/** The part of a command that affects parsing. */
interface CommandSyntax {
  readonly name: string;
  /** Everything after the first argument is an argument too. */
  readonly rawArguments?: boolean;
}

/** The flags of one call, by name. */
export class Flags {
  readonly #values = new Map<string, string[]>();

  add(name: string, value: string): void {
    this.#values.set(name, [...this.list(name), value]);
  }

  /** A copy in which these flags have other values. Undefined removes one. */
  with(changes: Readonly<Record<string, string | boolean | undefined>>): Flags {
    const copy = new Flags();
    for (const [name, values] of this.#values) if (!Object.hasOwn(changes, name)) copy.#values.set(name, values);
    for (const [name, value] of Object.entries(changes))
      if (value !== undefined) copy.#values.set(name, [String(value)]);
    return copy;
  }

  get names(): string[] {
    return [...this.#values.keys()];
  }

  has(name: string): boolean {
    return this.#values.has(name);
  }

  /** The last value of the flag. */
  text(name: string): string | undefined {
    return this.#values.get(name)?.at(-1);
  }

  list(name: string): readonly string[] {
    return this.#values.get(name) ?? [];
  }

  /** Accepts `-x` and `-x=false`. Returns undefined if the switch was not given. */
  optionalSwitch(name: string): boolean | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : TRUE.has(text.toLowerCase());
  }

  switch(name: string): boolean {
    return this.optionalSwitch(name) ?? false;
  }

  number(name: string): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : Number(text);
  }

  /** In nanoseconds. */
  duration(name: string): number | undefined {
    const text = this.text(name);
    return text === undefined ? undefined : parseDuration(text);
  }
}

const TRUE = new Set(["", "1", "t", "true"]);
const FALSE = new Set(["0", "f", "false"]);

/** Parses flags as Go does: `-flag` equals `--flag`, and `-flag value` equals `-flag=value`. `--` ends the flags. */
export function parseFlags(
  command: CommandSyntax,
  specs: FlagSpecs,
  argv: readonly string[],
): { flags: Flags; args: string[] } {
  const flags = new Flags();
  const args: string[] = [];
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at] ?? "";
    const match = /^--?([a-zA-Z][\w-]*)(?:=([\s\S]*))?$/.exec(word);
    if (word === "--") return { flags, args: [...args, ...argv.slice(at + 1)] };
    if (match === null) {
      args.push(word);
      if (command.rawArguments === true) return { flags, args: [...args, ...withoutSeparator(argv.slice(at + 1))] };
      continue;
    }
    const name = ownName(specs, match[1] ?? "", match[2] ?? (word.startsWith("--") ? argv[at + 1] : undefined));
    const spec = Object.hasOwn(specs, name) ? specs[name] : undefined;
    if (spec === undefined && match[2] === undefined && joinedSwitches(specs, name)) {
      for (const letter of name) flags.add(ownName(specs, letter, undefined), "");
      continue;
    }
    if (spec === undefined) throw unknownFlag(command, specs, word, name);
    let value = match[2];
    if (value === undefined && spec.kind !== "switch") {
      value = argv[++at];
      if (value === undefined) throw errors.flagMissing({ flag: name });
    }
    flags.add(name, validateValue(name, spec, value ?? ""));
  }
  return { flags, args };
}

/** kubectl separates the remote command: `exec ALLOC -- ls`. */
const withoutSeparator = (words: readonly string[]): readonly string[] =>
  words[0] === "--" && words.length > 1 ? words.slice(1) : words;

/** Accepts `-it` for `-i -t`, as Docker does. */
const joinedSwitches = (specs: FlagSpecs, name: string): boolean =>
  [...name].every((letter) => specs[ownName(specs, letter, undefined)]?.kind === "switch");

function unknownFlag(command: CommandSyntax, specs: FlagSpecs, word: string, name: string): Error {
  const hint = flagHint(command.name, specs, name);
  // The value may be a password.
  return errors.unknownFlag({ flag: word.replace(/=[^]*/, ""), hint, command: `steppe ${command.name}` });
}

function validateValue(flag: string, { kind }: FlagSpec, value: string): string {
  if (kind === "number" && !/^-?\d+(\.\d+)?$/.test(value))
    throw errors.flagValue({ flag, expected: "a number", value });
  if (kind === "duration" && parseDuration(value) === undefined)
    throw errors.flagValue({ flag, expected: "a duration such as 30s", value });
  if (kind === "switch" && !TRUE.has(value.toLowerCase()) && !FALSE.has(value.toLowerCase()))
    throw errors.flagValue({ flag, expected: "true or false", value });
  return value;
}

/** Splits an argument of the form `KEY=VALUE`. The error omits the word, which may be a secret. @throws `invalid` */
export function argumentPair(pair: string, position: number): [string, string] {
  if (pair.indexOf("=") < 1) throw errors.invalid({ reason: `argument ${position} must have the form KEY=VALUE` });
  return keyAndValue("", pair);
}

/** Splits `KEY=VALUE`. @throws `flagValue` */
export function keyAndValue(flag: string, pair: string): [string, string] {
  const equals = pair.indexOf("=");
  if (equals < 1) throw errors.flagValue({ flag, expected: "KEY=VALUE", value: pair });
  return [pair.slice(0, equals), pair.slice(equals + 1)];
}
