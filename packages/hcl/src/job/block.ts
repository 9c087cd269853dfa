/**
 * The type of an attribute in a job file. A duration is written as `15s` or as a number of nanoseconds, and is decoded
 * to nanoseconds.
 */
export type FieldType = "text" | "int" | "bool" | "duration" | "texts" | "ints" | "textMap" | "textsMap" | "freeform";

/** Attributes of these types may also be written as a block: `meta { a = "b" }`. */
export const MAP_TYPES: ReadonlySet<string> = new Set<FieldType>(["textMap", "textsMap", "freeform"]);

/** The spec of one attribute: its key in the API's job, its type and its defaults. */
export interface Field {
  readonly name: string;
  readonly type: FieldType;
  /** The value of an unset attribute before canonicalization. */
  readonly initial: unknown;
  /** The value that canonicalization substitutes for `initial`. Undefined keeps `initial`. */
  readonly canonical?: unknown;
}

/** The spec of a nested block. */
export interface Child {
  readonly name: string;
  readonly block: BlockSpec;
  /** How the block is stored. `one`: an object or null. `list`: one element per block. `map`: keyed by its label. */
  readonly cardinality: "one" | "list" | "map";
  /** If true, a missing block leaves the key absent instead of null. */
  readonly omitted?: boolean;
  /** If true, canonicalization replaces a missing block with an empty one that has the canonical values. */
  readonly canonical?: boolean;
}

export type Values = Record<string, unknown>;

/** The schema of one block type. */
export interface BlockSpec {
  /** The keys under which the block's labels are stored. */
  readonly labels?: readonly string[];
  readonly attributes?: Readonly<Record<string, Field>>;
  readonly blocks?: Readonly<Record<string, Child>>;
  /** Attributes that hold a name or a type instead of a value. HCL's JSON syntax writes them as strings. */
  readonly rawExpressions?: readonly string[];
  /** Keys that a job file cannot set, with their fixed values. */
  readonly constants?: Readonly<Values>;
  /** The values of `constants` after canonicalization, if they differ. */
  readonly canonicalConstants?: Readonly<Values>;
  /**
   * Post-processes the decoded values for rules that the spec cannot express. It receives the block's labels, and
   * throws an Error that says what is wrong.
   */
  readonly finish?: (values: Values, labels: readonly string[]) => Values;
}

const field =
  (type: FieldType, initial: unknown) =>
  (name: string, canonical?: unknown): Field => ({ name, type, initial, canonical });

export const text = field("text", "");
export const textOrNull = field("text", null);
export const int = field("int", 0);
export const intOrNull = field("int", null);
export const bool = field("bool", false);
export const boolOrNull = field("bool", null);
export const duration = field("duration", 0);
export const durationOrNull = field("duration", null);
export const texts = field("texts", null);
export const ints = field("ints", null);
export const textMap = field("textMap", null);
export const textsMap = field("textsMap", null);
export const freeform = field("freeform", null);

/** Overrides the value that an attribute has when it is unset. */
export function withInitial(attribute: Field, initial: unknown): Field {
  return { ...attribute, initial };
}

/** An attribute that Nomad does not have. Its key is absent unless the file sets it. */
export const extension = (attribute: Field): Field => withInitial(attribute, undefined);

export const one = (name: string, block: BlockSpec, extra: Partial<Child> = {}): Child => ({
  name,
  block,
  cardinality: "one",
  ...extra,
});
export const list = (name: string, block: BlockSpec): Child => ({ name, block, cardinality: "list" });
export const mapped = (name: string, block: BlockSpec): Child => ({ name, block, cardinality: "map" });
