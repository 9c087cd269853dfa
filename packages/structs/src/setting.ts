import { type Static, type TSchema, Type } from "@sinclair/typebox";
import { must, parseDuration } from "@steppe/shared";

/** What a row of a table of settings says beside the type. */
export interface SettingNotes {
  /** What it does; for the reference page. */
  readonly about: string;
  /** Its value where nobody sets it. */
  readonly byDefault?: unknown;
  /** The same for people, where it follows from something else. */
  readonly otherwise?: string;
  /** A reload of the agent puts it into force. */
  readonly reloads?: true;
  /** No answer and no log shows it. */
  readonly secret?: true;
  /** It may be a template that gives addresses of this machine. */
  readonly addresses?: true;
  /** It is accepted and does nothing: what there is instead. */
  readonly instead?: string;
  /** The value of such a setting that says what the agent does anyway, and gives no warning; off, empty or 0 unless told. */
  readonly always?: unknown;
}

/** One setting: how it is written in a file, and what the agent reads in its place. */
export interface Setting<Written = unknown, Value = unknown> extends TSchema, SettingNotes {
  static: Written;
  /** The value in force: the default for what is not set, durations in milliseconds. */
  settle(written: Written | undefined): Value;
}

type Rows = Readonly<Record<string, Setting>>;

/** Settings in a block of their own; each may be left out, and a name that is not among them is an error. */
export interface Block<R extends Rows> extends Setting<
  { readonly [Name in keyof R]?: Static<R[Name]> | undefined },
  { readonly [Name in keyof R]: ReturnType<R[Name]["settle"]> }
> {
  readonly properties: R;
}

type Notes = Partial<Omit<SettingNotes, "about" | "byDefault">>;
type Bounds = Notes & { readonly minimum?: number; readonly maximum?: number; readonly exclusiveMinimum?: number };
/** The default's type, unless it is one particular text or number. */
type Or<Value, Default> = Default extends undefined ? Value | undefined : Value;

export function block<R extends Rows>(rows: R, about = "", required: readonly (keyof R)[] = []): Block<R> {
  const settle = (written: Readonly<Record<string, unknown>> = {}) =>
    Object.fromEntries(Object.entries(rows).map(([name, row]) => [name, row.settle(written[name])]));
  const schema = Type.Partial(Type.Object({ ...rows }, { additionalProperties: false }));
  return { ...schema, required, about, settle } as unknown as Block<R>;
}

function setting<Written, Default extends Written | undefined>(
  schema: TSchema,
  byDefault: Default,
  notes: SettingNotes,
): Setting<Written, Or<Written, Default>> {
  const settle = (written: Written | undefined) => written ?? byDefault;
  return { ...schema, ...notes, byDefault, settle } as Setting<Written, Or<Written, Default>>;
}

const TEXT_MAX = 4096;
const Text = Type.String({ maxLength: TEXT_MAX });
const Duration = Type.String({ format: "duration" });

/** An empty text says as little as none. */
export function text<Default extends string | undefined>(
  byDefault: Default,
  about: string,
  notes: Notes & { readonly pattern?: string; readonly maxLength?: number; readonly format?: string } = {},
): Setting<string, Or<string, Default>> {
  const row = setting<string, Default>(Type.String({ maxLength: TEXT_MAX }), byDefault, { about, ...notes });
  return { ...row, settle: (written) => row.settle(written === "" ? undefined : written) };
}

export function texts<Default extends readonly string[] | undefined>(
  byDefault: Default,
  about: string,
  notes: Notes = {},
) {
  return setting<readonly string[], Default>(Type.Array(Text, { maxItems: 1024 }), byDefault, { about, ...notes });
}

export function toggle<Default extends boolean | undefined>(byDefault: Default, about: string, notes: Notes = {}) {
  return setting<boolean, Default>(Type.Boolean(), byDefault, { about, ...notes });
}

export function integer<Default extends number | undefined>(byDefault: Default, about: string, notes: Bounds = {}) {
  return setting<number, Default>(Type.Integer(), byDefault, { about, ...notes });
}

export function decimal<Default extends number | undefined>(byDefault: Default, about: string, notes: Bounds = {}) {
  return setting<number, Default>(Type.Number(), byDefault, { about, ...notes });
}

export function port<Default extends number | undefined>(byDefault: Default, about: string, notes: Notes = {}) {
  return integer(byDefault, about, { minimum: 0, maximum: 65535, ...notes });
}

/** One of several words. */
export function choice<const Word extends string, Default extends Word | undefined>(
  words: readonly Word[],
  byDefault: Default,
  about: string,
  notes: Notes = {},
) {
  const schema = Type.Union(words.map((word) => Type.Literal(word)));
  return setting<Word, Default>(schema, byDefault, { about, ...notes });
}

/** Written as Go writes durations, `1h30m`; in force as milliseconds. */
export function duration<Default extends string | undefined>(byDefault: Default, about: string, notes: Notes = {}) {
  return measured(Duration, byDefault, { about, ...notes }, (written) => {
    return must(parseDuration(written), "durations are checked when the file is read") / 1e6;
  });
}

const SIZE_UNITS: Readonly<Record<string, number>> = { "": 1, K: 1e3, M: 1e6, G: 1e9, T: 1e12 };
const BINARY_UNITS: Readonly<Record<string, number>> = { "": 1, K: 2 ** 10, M: 2 ** 20, G: 2 ** 30, T: 2 ** 40 };
const SIZE = /^\s*(\d+(?:\.\d+)?)\s*([KMGT]?)(i?)B?\s*$/i;

/** Written as `100GB` or `1GiB`; in force as bytes. What is no size is as good as nothing. */
export function size<Default extends string>(byDefault: Default, about: string, notes: Notes = {}) {
  return measured(Text, byDefault, { about, ...notes }, (written) => {
    const [, digits, unit = "", binary] = SIZE.exec(written) ?? must(SIZE.exec(byDefault), "defaults are sizes");
    return Math.floor(Number(digits) * ((binary ? BINARY_UNITS : SIZE_UNITS)[unit.toUpperCase()] ?? 1));
  });
}

function measured<Default extends string | undefined>(
  schema: TSchema,
  byDefault: Default,
  notes: SettingNotes,
  measure: (written: string) => number,
): Setting<string, Or<number, Default>> {
  const settle = (written: string | undefined) => {
    const effective = written ?? byDefault;
    return effective === undefined ? undefined : measure(effective);
  };
  return { ...schema, ...notes, byDefault, settle } as Setting<string, Or<number, Default>>;
}

const Scalar = Type.Union([Text, Type.Number(), Type.Boolean()]);

/** Texts by name; numbers and booleans are read as texts. */
export function textMap(
  about: string,
  notes: Notes = {},
): Setting<Record<string, string | number | boolean>, Readonly<Record<string, string>>> {
  const settle = (written: Record<string, string | number | boolean> = {}) =>
    Object.fromEntries(Object.entries(written).map(([name, value]) => [name, String(value)]));
  return { ...Type.Record(Type.String(), Scalar), about, ...notes, settle };
}

/** Blocks of one kind with a name each: `host_volume "data" { … }`. */
export function named<Written, Value>(
  row: Setting<Written, Value>,
  about: string,
  notes: Notes & { readonly byDefault?: Readonly<Record<string, Written>> } = {},
): Setting<Record<string, Written>, Readonly<Record<string, Value>>> {
  const settle = (written: Readonly<Record<string, Written>> = notes.byDefault ?? {}) =>
    Object.fromEntries(Object.entries(written).map(([name, value]) => [name, row.settle(value)]));
  return { ...Type.Record(Type.String(), row), about, ...notes, settle };
}

/** What another part of the program, or nobody, looks into. */
export function anything(about: string, notes: Notes = {}): Setting<unknown, unknown> {
  return setting<unknown, undefined>(Type.Unknown(), undefined, { about, ...notes });
}

const UNUSED = {
  anything: Type.Unknown(),
  decimal: Type.Number(),
  duration: Duration,
  integer: Type.Integer(),
  text: Text,
  texts: Type.Array(Text),
  toggle: Type.Boolean(),
};

/** A setting of Nomad's that does nothing here. The log tells what there is instead. */
export function unused<Kind extends keyof typeof UNUSED>(
  kind: Kind,
  instead: string,
  notes: Pick<SettingNotes, "always"> = {},
): Setting<Static<(typeof UNUSED)[Kind]>, unknown> {
  return { ...UNUSED[kind], about: "", instead, ...notes, settle: (written: unknown) => written };
}
