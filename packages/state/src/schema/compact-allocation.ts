import { isRecord } from "@steppe/shared";
import { decodeValue, type EncodedValues, encodeValues, type Template } from "../collections/encoded-values.js";
import { sharedObject, sharedString } from "../collections/shared-values.js";
import type { Allocation, RestorePart } from "./rows.js";

// A server may hold millions of allocations, so each is few objects. The fields that scans and the scheduler read stay
// ordinary properties, and share equal values. The others are getters that decode their value from one string.
// A row of an uploaded snapshot can have any form, so no type is taken for granted.

type Fields = Record<string, unknown>;

const SHARED_STRINGS = new Set<string>([
  "Namespace",
  "EvalID",
  "NodeID",
  "NodeName",
  "JobID",
  "TaskGroup",
  "DesiredDescription",
  "ClientDescription",
  "DeploymentID",
  "SigningKeyID",
] satisfies (keyof Allocation)[]);

const SHARED_OBJECTS = new Set<string>([
  "AllocatedResources",
  "DesiredTransition",
  "NetworkStatus",
] satisfies (keyof Allocation)[]);

/** The encoded values are these fields, and then each task's events, which most readers of a task's state skip. */
const ENCODED_FIELDS: readonly string[] = [
  "DeploymentStatus",
  "TaskStates",
  "Metrics",
  "Resources",
  "SharedResources",
  "TaskResources",
] satisfies (keyof Allocation)[];

/**
 * Lets a subclass add private fields to a plain object that exists already: in JavaScript, an object that a base
 * constructor returns becomes `this`. Unlike properties, such fields are invisible to JSON, spreads and comparisons.
 */
class Existing {
  constructor(object: object) {
    return object;
  }
}

class EncodedRow extends Existing {
  readonly #template: Template;
  readonly #variables: string;

  constructor({ template, variables }: EncodedValues) {
    super({});
    this.#template = template;
    this.#variables = variables;
  }

  static valuesOf(row: object): EncodedValues | undefined {
    return #template in row ? { template: row.#template, variables: row.#variables } : undefined;
  }
}

/** The encoded part of a compact allocation. Undefined for any other object. */
export const encodedValuesOf = (row: object): EncodedValues | undefined => EncodedRow.valuesOf(row);

/** Whether the field is a getter, which holds no memory of its own. */
export const isEncodedField = (row: object, field: string): boolean =>
  GETTERS.has(field) && Object.getOwnPropertyDescriptor(row, field)?.get !== undefined;

/** All rows use the same getters, so V8 gives those with equal keys one hidden class. */
const GETTERS = new Map<string, PropertyDescriptor>(
  ENCODED_FIELDS.map((field, position) => {
    function get(this: object): unknown {
      return decodedField(this, position);
    }
    return [field, { enumerable: true, get }];
  }),
);

/** The fields of the row that was read last. Code often reads a field of one row many times in succession. */
let lastRead: { readonly row: object; readonly fields: unknown[] } | undefined;

function decodedField(row: object, position: number): unknown {
  if (lastRead?.row !== row) lastRead = { row, fields: [] };
  const values = encodedValuesOf(row) as EncodedValues;
  return (lastRead.fields[position] ??=
    ENCODED_FIELDS[position] === "TaskStates"
      ? withEventGetters(decodeValue(values, position) as Fields, values)
      : decodeValue(values, position));
}

const hasEvents = (state: unknown): state is Fields => isRecord(state) && state["Events"] !== undefined;

function withEventGetters(states: Fields, values: EncodedValues): Fields {
  for (const state of Object.values(states).filter(hasEvents)) {
    const position = state["Events"] as number;
    let events: unknown;
    Object.defineProperty(state, "Events", { get: () => (events ??= decodeValue(values, position)) });
  }
  return states;
}

function encodeFields(row: Fields): EncodedValues {
  const values = ENCODED_FIELDS.map((field): unknown => (isRecord(row[field]) ? row[field] : null));
  const states = row["TaskStates"];
  if (isRecord(states)) {
    const withPosition = (state: unknown): unknown =>
      hasEvents(state) ? { ...state, Events: values.push(state["Events"]) - 1 } : state;
    const entries = Object.entries(states).map(([task, state]): [string, unknown] => [task, withPosition(state)]);
    values[ENCODED_FIELDS.indexOf("TaskStates")] = Object.fromEntries(entries);
  }
  return encodeValues(values);
}

/**
 * A copy of the allocation with the same JSON, in less memory and fewer objects. `before` is the
 * row that it replaces. The copy of a compact allocation shares its encoded part.
 */
export function compactAllocation(allocation: Allocation, before?: Allocation): Allocation {
  const [fields, known] = [allocation, before] as unknown as [Fields, Fields?];
  const encoded = encodedValuesOf(fields);
  const row = new EncodedRow(encoded ?? encodeFields(fields));
  for (const name of Object.keys(fields)) {
    const getter = GETTERS.get(name);
    const isEncoded = getter !== undefined && (encoded ? isEncodedField(fields, name) : isRecord(fields[name]));
    // After many assignments with computed names, V8 would keep the properties in a hash table, which is larger.
    Object.defineProperty(row, name, isEncoded ? getter : dataProperty(sharedValue(name, fields[name], known)));
  }
  return row as unknown as Allocation;
}

const dataProperty = (value: unknown): PropertyDescriptor => ({
  value,
  enumerable: true,
  writable: true,
  configurable: true,
});

function sharedValue(name: string, value: unknown, known: Fields | undefined): unknown {
  if (typeof value === "string" && SHARED_STRINGS.has(name))
    return value === known?.[name] ? known[name] : sharedString(value);
  return SHARED_OBJECTS.has(name) && isRecord(value) && value !== known?.[name] ? sharedObject(value) : value;
}

/** Staged rows are compacted too. Otherwise a restore would need more memory than the state that it replaces. */
export function compactRestorePart(part: RestorePart): RestorePart {
  if (!("Rows" in part) || part.Table !== "allocations") return part;
  return { ...part, Rows: part.Rows.map((staged) => compactAllocation(staged as Allocation)) };
}
