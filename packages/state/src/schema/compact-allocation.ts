import { isRecord, must } from "@steppe/shared";
import type { TaskState } from "@steppe/structs";
import {
  type EncodedTexts,
  encodeTexts,
  type Template,
  type TextAt,
  textDecoder,
} from "../collections/encoded-texts.js";
import { jsonText, objectText } from "../collections/json-text.js";
import { sharedObject, sharedString } from "../collections/shared-values.js";
import type { Allocation } from "./rows.js";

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

/**
 * The encoded texts are these fields, and then each task's events, which most readers of a task's state skip. The log
 * entries of a restore contain them, so a change of their layout needs a new log version.
 */
const ENCODED_FIELDS: readonly string[] = [
  "DeploymentStatus",
  "TaskStates",
  "Metrics",
  "Resources",
  "SharedResources",
  "TaskResources",
] satisfies (keyof Allocation)[];

const TASK_STATES = ENCODED_FIELDS.indexOf("TaskStates");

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

  constructor({ template, variables }: EncodedTexts) {
    super({});
    this.#template = template;
    this.#variables = variables;
  }

  static textsOf(row: object): EncodedTexts | undefined {
    return #template in row ? { template: row.#template, variables: row.#variables } : undefined;
  }
}

/** The encoded part of a compact allocation. Undefined for any other object. */
export const encodedTextsOf = (row: object): EncodedTexts | undefined => EncodedRow.textsOf(row);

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
let lastRead: { readonly row: object; readonly textAt: TextAt; readonly fields: unknown[] } | undefined;

function decodedField(row: object, position: number): unknown {
  if (lastRead?.row !== row) lastRead = { row, textAt: textDecoder(encodedTextsOf(row) as EncodedTexts), fields: [] };
  const { fields, textAt } = lastRead;
  return (fields[position] ??= position === TASK_STATES ? decodedTaskStates(textAt) : JSON.parse(textAt(position)));
}

/** False only if none of the allocation's task states has this field. It decodes nothing, so it suits scans. */
export function mayHaveTaskField(allocation: Allocation, field: keyof TaskState): boolean {
  return encodedTextsOf(allocation)?.template[TASK_STATES]?.some((constant) => constant.includes(field)) ?? true;
}

/** In the encoded task states, `Events` is the position of the text that has the events. */
const hasEvents = (state: unknown): state is Fields => isRecord(state) && state["Events"] !== undefined;

function decodedTaskStates(textAt: TextAt): Fields {
  const states = JSON.parse(textAt(TASK_STATES)) as Fields;
  for (const state of Object.values(states).filter(hasEvents)) {
    const position = state["Events"] as number;
    let events: unknown;
    Object.defineProperty(state, "Events", { get: (): unknown => (events ??= JSON.parse(textAt(position))) });
  }
  return states;
}

function encodeFields(fields: Fields): EncodedTexts {
  const events: string[] = [];
  const withPosition = ([task, state]: [string, unknown]): [string, unknown] => {
    if (!hasEvents(state)) return [task, state];
    return [task, { ...state, Events: ENCODED_FIELDS.length + events.push(jsonText(state["Events"])) - 1 }];
  };
  const texts = ENCODED_FIELDS.map((field, position) => {
    const value = fields[field];
    if (!isRecord(value)) return "null";
    return jsonText(position === TASK_STATES ? Object.fromEntries(Object.entries(value).map(withPosition)) : value);
  });
  return encodeTexts([...texts, ...events]);
}

/**
 * A copy of the allocation with the same JSON, in less memory and fewer objects. `before` is the row that it replaces.
 * The copy of a compact allocation shares its encoded part.
 */
export function compactAllocation(allocation: Allocation, before?: Allocation): Allocation {
  const [fields, known] = [allocation, before] as unknown as [Fields, Fields?];
  const texts = encodedTextsOf(fields);
  if (texts === undefined) return joinAllocation(fields, encodeFields(fields), known);
  const row = new EncodedRow(texts);
  for (const name of Object.keys(fields)) {
    const getter = isEncodedField(fields, name) ? GETTERS.get(name) : undefined;
    if (getter) Object.defineProperty(row, name, getter);
    else addField(row, name, fields[name]);
  }
  return row as unknown as Allocation;
}

/** The compact allocation with these fields. `texts` has the content of the encoded ones. */
export function joinAllocation(fields: Fields, texts: EncodedTexts, known?: Fields): Allocation {
  const row = new EncodedRow(texts);
  for (const name of Object.keys(fields)) {
    const value = fields[name];
    const getter = isRecord(value) ? GETTERS.get(name) : undefined;
    if (getter) Object.defineProperty(row, name, getter);
    else addField(row, name, sharedValue(name, value, known));
  }
  return row as unknown as Allocation;
}

/** The reverse of `joinAllocation`. An empty object keeps the place of each encoded field. */
export function splitAllocation(row: object): EncodedTexts & { fields: Fields } {
  const entries = Object.keys(row).map((name) => [name, isEncodedField(row, name) ? {} : (row as Fields)[name]]);
  return { fields: Object.fromEntries(entries) as Fields, ...must(encodedTextsOf(row), "The allocation is compact.") };
}

/**
 * After many assignments with computed names, V8 would keep the properties in a hash table, which is larger.
 * `defineProperty` avoids that, but takes several times as long, so the usual fields are assigned by their names.
 */
function addField(row: object, name: string, value: unknown): void {
  const assign = ASSIGNMENTS.get(name);
  if (assign) assign(row, value);
  else Object.defineProperty(row, name, { value, enumerable: true, writable: true, configurable: true });
}

const ASSIGNMENTS = new Map<string, (row: Partial<Record<keyof Allocation, unknown>>, value: unknown) => unknown>([
  ["ID", (row, value) => (row.ID = value)],
  ["Namespace", (row, value) => (row.Namespace = value)],
  ["EvalID", (row, value) => (row.EvalID = value)],
  ["Name", (row, value) => (row.Name = value)],
  ["NodeID", (row, value) => (row.NodeID = value)],
  ["NodeName", (row, value) => (row.NodeName = value)],
  ["JobID", (row, value) => (row.JobID = value)],
  ["Job", (row, value) => (row.Job = value)],
  ["TaskGroup", (row, value) => (row.TaskGroup = value)],
  ["AllocatedResources", (row, value) => (row.AllocatedResources = value)],
  ["DesiredStatus", (row, value) => (row.DesiredStatus = value)],
  ["ClientStatus", (row, value) => (row.ClientStatus = value)],
  ["ClientDescription", (row, value) => (row.ClientDescription = value)],
  ["DeploymentID", (row, value) => (row.DeploymentID = value)],
  ["CreateIndex", (row, value) => (row.CreateIndex = value)],
  ["ModifyIndex", (row, value) => (row.ModifyIndex = value)],
  ["AllocModifyIndex", (row, value) => (row.AllocModifyIndex = value)],
  ["CreateTime", (row, value) => (row.CreateTime = value)],
  ["ModifyTime", (row, value) => (row.ModifyTime = value)],
]);

function sharedValue(name: string, value: unknown, known: Fields | undefined): unknown {
  if (typeof value === "string" && SHARED_STRINGS.has(name))
    return value === known?.[name] ? known[name] : sharedString(value);
  return SHARED_OBJECTS.has(name) && isRecord(value) && value !== known?.[name] ? sharedObject(value) : value;
}

/** The JSON text of an allocation with this value as its `Job`. The encoded texts become parts of it unparsed. */
export function allocationText(allocation: Allocation, job: unknown): string {
  const texts = encodedTextsOf(allocation);
  if (texts === undefined) return jsonText({ ...allocation, Job: job });
  const textAt = textDecoder(texts);
  return objectText(allocation, (field) => {
    if (field === "Job") return jsonText(job);
    if (!isEncodedField(allocation, field)) return undefined;
    return field === "TaskStates" ? taskStatesText(textAt) : textAt(ENCODED_FIELDS.indexOf(field));
  });
}

function taskStatesText(textAt: TextAt): string {
  const states = JSON.parse(textAt(TASK_STATES)) as Fields;
  return objectText(states, (task) => {
    const state = states[task];
    if (!hasEvents(state)) return undefined;
    return objectText(state, (field) => (field === "Events" ? textAt(state[field] as number) : undefined));
  });
}
