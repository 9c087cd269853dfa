import { compareTexts, runToCompletion } from "@steppe/shared";

import type { Job } from "../objects/jobs/job.js";
import type { TaskGroup } from "../objects/jobs/task-group.js";
import type { Task } from "../objects/jobs/task.js";
import type { SchemaNode } from "../schema/schema-node.js";
import { deepEqual } from "./equal.js";
import { groupShape, jobShape, type DiffShape, type ObjectRule, taskShape } from "./job-diff-shapes.js";

export type DiffType = "None" | "Added" | "Deleted" | "Edited";

/** The old and new value of one field, as strings. `""` means no value. */
export interface FieldDiff {
  Type: DiffType;
  Name: string;
  Old: string;
  New: string;
  Annotations: string[] | null;
}

/** A block that differs. An edited block also lists its unchanged fields, as `None`, for context. */
export interface ObjectDiff {
  Type: DiffType;
  Name: string;
  Fields: FieldDiff[] | null;
  Objects: ObjectDiff[] | null;
}

export interface TaskDiff extends ObjectDiff {
  Annotations: string[] | null;
}

export interface TaskGroupDiff extends ObjectDiff {
  /** Every task, including unchanged ones. */
  Tasks: TaskDiff[] | null;
  /** The planned updates to the group's allocations, counted by kind. Only job plans set it. */
  Updates: Record<string, number> | null;
}

export interface JobDiff {
  Type: DiffType;
  ID: string;
  Fields: FieldDiff[] | null;
  Objects: ObjectDiff[] | null;
  /** Every group, including unchanged ones. */
  TaskGroups: TaskGroupDiff[] | null;
}

type Values = Readonly<Record<string, unknown>>;

/**
 * Compares two canonical jobs, in the format of Nomad's plan and versions endpoints. Undefined means that the job does
 * not exist. `Annotations` and `Updates` are left null for the planner to fill in.
 */
export function diffJobs(before: Job | undefined, after: Job | undefined): JobDiff {
  return runToCompletion(diffJobsInSteps(before, after));
}

/** `diffJobs` with a step for each group. */
export function* diffJobsInSteps(before: Job | undefined, after: Job | undefined): Generator<void, JobDiff> {
  const { Fields, Objects } = levelDiff(jobShape, before, after);
  const TaskGroups: TaskGroupDiff[] = [];
  for (const [old, now] of byName(before?.TaskGroups, after?.TaskGroups)) {
    TaskGroups.push(diffGroups(old, now));
    yield;
  }
  return {
    Type: typeOf(before, after, Fields, Objects, TaskGroups),
    ID: (after ?? before)?.ID ?? "",
    Fields,
    Objects,
    TaskGroups: orNull(TaskGroups),
  };
}

function diffGroups(before: TaskGroup | undefined, after: TaskGroup | undefined): TaskGroupDiff {
  const { Fields, Objects } = levelDiff(groupShape, before, after);
  const Tasks = byName(before?.Tasks, after?.Tasks).map(([old, now]) => diffTasks(old, now));
  const Type = typeOf(before, after, Fields, Objects, Tasks);
  return { Type, Name: (after ?? before)?.Name ?? "", Fields, Objects, Tasks: orNull(Tasks), Updates: null };
}

function diffTasks(before: Task | undefined, after: Task | undefined): TaskDiff {
  const { Fields, Objects } = levelDiff(taskShape, before, after);
  const Type = typeOf(before, after, Fields, Objects, []);
  return { Type, Name: (after ?? before)?.Name ?? "", Fields, Objects, Annotations: null };
}

/** Compares a job, group or task. It omits unchanged fields, or a plan's response would be as long as the job. */
function levelDiff(
  shape: DiffShape,
  before: object | undefined,
  after: object | undefined,
): Pick<ObjectDiff, "Fields" | "Objects"> {
  const [old, now] = [before as Values | undefined, after as Values | undefined];
  const fields = changedFields(plainFields(shape, old, now));
  const rules = old && now ? shape.objects : shape.objects.filter((rule) => !rule.onlyEdited);
  const objects = rules.flatMap((rule) => diffRule(rule, old?.[rule.key], now?.[rule.key]));
  return { Fields: orNull(fields), Objects: orNull(objects) };
}

function diffRule(rule: ObjectRule, before: unknown, after: unknown): ObjectDiff[] {
  if (deepEqual(before ?? null, after ?? null)) return [];
  const kind = rule.kind;
  if (kind === "texts") return asList(textsDiff(rule.name, texts(before), texts(after)));
  if (kind === "free") return asList(freeDiff(rule.name, before, after));
  if (kind === "struct") return asList(structDiff(rule, before as Values | null, after as Values | null));
  const pairs =
    kind === "map" ? mapPairs(before, after) : listPairs(rule.identity, valuesList(before), valuesList(after));
  return pairs.flatMap(([old, now]) => asList(structDiff(rule, old, now)));
}

function structDiff(
  rule: ObjectRule,
  before: Values | null | undefined,
  after: Values | null | undefined,
): ObjectDiff | undefined {
  const { shape } = rule;
  if (!shape || (!before && !after) || deepEqual(before, after)) return undefined;
  const all = plainFields(shape, before, after);
  const fields = rule.withoutContext ? changedFields(all) : all;
  const objects = shape.objects.flatMap((inner) => diffRule(inner, before?.[inner.key], after?.[inner.key]));
  const visible = objects.length > 0 || fields.some((field) => field.Type !== "None");
  if (!visible && !rule.withoutContext) return undefined;
  return { Type: sideType(before, after), Name: rule.name, Fields: orNull(fields), Objects: orNull(objects) };
}

/** Compares free-form values by their flattened paths, such as `args[0]` and `port_map[0][db]`. */
function freeDiff(name: string, before: unknown, after: unknown): ObjectDiff {
  const [old, now] = [new Map<string, string>(), new Map<string, string>()];
  flatten(before, old);
  flatten(after, now);
  return { Type: sideType(before, after), Name: name, Fields: orNull(mapFields(old, now)), Objects: null };
}

function flatten(value: unknown, into: Map<string, string>): void {
  const stack = [{ path: "", value }];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    const { path, value } = next;
    if (value === null || value === undefined) continue;
    if (typeof value !== "object") {
      into.set(path, plainText(value as Plain));
      continue;
    }
    for (const [key, inner] of Object.entries(value))
      stack.push({ path: path === "" && !Array.isArray(value) ? key : `${path}[${key}]`, value: inner });
  }
}

/** Compares two lists of strings as sets. */
function textsDiff(name: string, before: readonly string[], after: readonly string[]): ObjectDiff | undefined {
  const [old, now] = [new Set(before), new Set(after)];
  const fields = [...new Set([...before, ...after])].sort().map((value) => {
    return fieldDiff(name, old.has(value) ? value : "", now.has(value) ? value : "");
  });
  if (!fields.some((field) => field.Type !== "None")) return undefined;
  const Type = before.length === 0 ? "Added" : after.length === 0 ? "Deleted" : "Edited";
  return { Type, Name: name, Fields: fields, Objects: null };
}

/** Compares all scalar fields and the maps that are shown as fields (`Meta[owner]`), sorted by name. */
function plainFields(
  shape: DiffShape,
  before: Values | null | undefined,
  after: Values | null | undefined,
): FieldDiff[] {
  const fields = shape.fields
    .filter(([name, node]) => node.extension !== true || (before?.[name] ?? after?.[name]) !== undefined)
    .map(([name, node]) => fieldDiff(name, fieldText(node, before, name), fieldText(node, after, name)));
  for (const name of shape.maps) {
    const [old, now] = [new Map<string, string>(), new Map<string, string>()];
    for (const [side, into] of [
      [before, old],
      [after, now],
    ] as const)
      for (const [key, value] of Object.entries(side?.[name] ?? {})) into.set(`${name}[${key}]`, String(value));
    for (const each of mapFields(old, now)) fields.push(each);
  }
  return fields.sort((a, b) => compareTexts(a.Name, b.Name));
}

function mapFields(before: ReadonlyMap<string, string>, after: ReadonlyMap<string, string>): FieldDiff[] {
  const names = [...new Set([...before.keys(), ...after.keys()])].sort(compareTexts);
  return names.map((name) => fieldDiff(name, before.get(name) ?? "", after.get(name) ?? ""));
}

function fieldDiff(Name: string, Old: string, New: string): FieldDiff {
  return { Type: changeType(Old, New), Name, Old, New, Annotations: null };
}

function changeType(before: string, after: string): FieldDiff["Type"] {
  if (before === after) return "None";
  if (before === "") return "Added";
  return after === "" ? "Deleted" : "Edited";
}

/** Formats a field. An omitted empty field shows its zero value if its block exists. */
function fieldText(node: SchemaNode, values: Values | null | undefined, name: string): string {
  if (!values) return "";
  const value = values[name];
  if (value !== null && value !== undefined) return plainText(value as Plain);
  if (node.nullable || node.type === "string") return "";
  return node.type === "boolean" ? "false" : "0";
}

/** Pairs old and new blocks by their identity field. Blocks without one are paired only if they are equal. */
function listPairs(
  identity: string | undefined,
  before: readonly Values[],
  after: readonly Values[],
): [Values | undefined, Values | undefined][] {
  const left = [...before];
  const pairs: [Values | undefined, Values | undefined][] = [];
  for (const now of after) {
    const at = left.findIndex((old) => (identity ? old[identity] === now[identity] : deepEqual(old, now)));
    pairs.push([at < 0 ? undefined : left.splice(at, 1)[0], now]);
  }
  return [...left.map((old): [Values, undefined] => [old, undefined]), ...pairs];
}

function mapPairs(before: unknown, after: unknown): [Values | undefined, Values | undefined][] {
  const [old, now] = [(before ?? {}) as Record<string, Values>, (after ?? {}) as Record<string, Values>];
  return [...new Set([...Object.keys(old), ...Object.keys(now)])].sort(compareTexts).map((key) => [old[key], now[key]]);
}

function byName<T extends { Name: string }>(
  before: readonly T[] | undefined,
  after: readonly T[] | undefined,
): [T | undefined, T | undefined][] {
  const old = new Map((before ?? []).map((row) => [row.Name, row]));
  const now = new Map((after ?? []).map((row) => [row.Name, row]));
  return [...new Set([...old.keys(), ...now.keys()])].sort(compareTexts).map((name) => [old.get(name), now.get(name)]);
}

function typeOf(
  before: unknown,
  after: unknown,
  fields: unknown,
  objects: unknown,
  parts: readonly { Type: DiffType }[],
): DiffType {
  const side = sideType(before, after);
  if (side !== "Edited") return side;
  return fields || objects || parts.some((part) => part.Type !== "None") ? "Edited" : "None";
}

function sideType(before: unknown, after: unknown): DiffType {
  if (before === null || before === undefined) return "Added";
  return after === null || after === undefined ? "Deleted" : "Edited";
}

const changedFields = (fields: readonly FieldDiff[]): FieldDiff[] => fields.filter(({ Type }) => Type !== "None");
const orNull = <T>(rows: T[]): T[] | null => (rows.length > 0 ? rows : null);
const asList = (diff: ObjectDiff | undefined): ObjectDiff[] => (diff ? [diff] : []);
const texts = (value: unknown): readonly string[] => (value ?? []) as readonly string[];
const valuesList = (value: unknown): readonly Values[] => (value ?? []) as readonly Values[];
type Plain = string | number | boolean;
const plainText = (value: Plain): string => String(value);
