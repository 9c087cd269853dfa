import {
  AllocationSchema,
  CSIVolumeStubSchema,
  DeploymentSchema,
  DynamicHostVolumeSchema,
  VolumeClaimSchema,
  EvaluationSchema,
  JobSchema,
  NodePoolSchema,
  NodeSchema,
  ServiceRegistrationSchema,
  VariableFilterSchema,
} from "@steppe/structs";

import type { NumberKind } from "./literals.js";

/**
 * The type information that a filter needs and JSON lacks: which objects are maps and which are structs (a missing map
 * key is "not equal", a missing struct field is an error), which fields are omitted when empty, and the Go type of each
 * number. The schemas of @steppe/structs satisfy this interface.
 */
export interface RowSchema {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, RowSchema>>;
  readonly additionalProperties?: RowSchema | boolean;
  readonly items?: RowSchema;
  readonly nullable?: boolean;
  readonly default?: unknown;
  readonly goType?: string;
  /**
   * Marks a partial schema. An object's fields are those that it has, and `properties` gives the types of some, at any
   * depth. A field with a default may be absent. A path may pass through a list, and then any element may match.
   */
  readonly loose?: boolean;
}

/** Free-form data: maps at every depth, whose numbers have no declared type. */
const OPEN: RowSchema = { goType: "interface {}" };

/** The schemas of the rows that lists filter, by table. */
export const filterRowSchemas: Readonly<Record<string, RowSchema>> = {
  jobs: JobSchema as RowSchema,
  // `Drain` is added only while encoding. `SecretID` is hidden, or a client could guess it with repeated filters.
  nodes: without(NodeSchema as RowSchema, "Drain", "SecretID"),
  allocations: AllocationSchema as RowSchema,
  evaluations: EvaluationSchema as RowSchema,
  deployments: DeploymentSchema as RowSchema,
  variables: VariableFilterSchema as RowSchema,
  nodePools: NodePoolSchema as RowSchema,
  csiVolumes: CSIVolumeStubSchema as RowSchema,
  hostVolumes: DynamicHostVolumeSchema as RowSchema,
  volumeClaims: VolumeClaimSchema as RowSchema,
  // The fields that belong to Consul's catalog are not part of Nomad's API.
  serviceRegistrations: without(ServiceRegistrationSchema as RowSchema, "Provider", "Meta", "Checks"),
};

function without(schema: RowSchema, ...names: string[]): RowSchema {
  const kept = Object.entries(schema.properties ?? {}).filter(([name]) => !names.includes(name));
  return { ...schema, properties: Object.fromEntries(kept) };
}

/** Fields that are hidden from filters on rows without a schema, too. */
const SECRET_FIELDS = new Set(["SecretID"]);
let fieldsByName: Map<string, RowSchema> | undefined;

/**
 * The schema of a struct's field; undefined if there is no such field. For a struct without a schema, the type is taken
 * from a field of the same name in the known schemas, and is "unknown" if only the row has it.
 */
export function fieldSchema(
  struct: RowSchema | undefined,
  name: string,
  row: object,
): RowSchema | "unknown" | undefined {
  if (struct?.loose === true) {
    const known = struct.properties?.[name];
    return Object.hasOwn(row, name) ? (known ?? struct) : known?.default === undefined ? undefined : known;
  }
  if (struct?.properties !== undefined)
    return Object.hasOwn(struct.properties, name) ? struct.properties[name] : undefined;
  if (SECRET_FIELDS.has(name)) return undefined;
  fieldsByName ??= collectFields(Object.values(filterRowSchemas));
  return fieldsByName.get(name) ?? (Object.hasOwn(row, name) ? "unknown" : undefined);
}

function collectFields(schemas: readonly RowSchema[]): Map<string, RowSchema> {
  const fields = new Map<string, RowSchema>();
  const visit = (schema: RowSchema): void => {
    for (const [name, field] of Object.entries(schema.properties ?? {})) {
      if (!fields.has(name)) fields.set(name, field);
      visit(field);
    }
    for (const inner of [schema.items, schema.additionalProperties]) if (typeof inner === "object") visit(inner);
  };
  schemas.forEach(visit);
  return fields;
}

/** Whether an object value with this schema is a map. Array schemas count: a schema found by field name may not fit. */
export function isMapSchema(schema: RowSchema | undefined): boolean {
  if (schema === undefined || schema.properties !== undefined) return false;
  return isOpenSchema(schema) || schema.type === "object" || schema.type === "array";
}

export function isOpenSchema(schema: RowSchema | undefined): boolean {
  return schema !== undefined && schema.type === undefined && schema.properties === undefined;
}

/** The schema of a map's values. */
export function valueSchema(map: RowSchema | undefined): RowSchema | undefined {
  if (isOpenSchema(map)) return OPEN;
  return typeof map?.additionalProperties === "object" ? map.additionalProperties : undefined;
}

/** The schema of a list's elements. */
export function itemSchema(list: RowSchema | undefined): RowSchema | undefined {
  if (list?.loose === true) return list;
  return isOpenSchema(list) ? OPEN : list?.items;
}

/** The value of a field that was omitted because it is empty. */
export function zeroValue(schema: RowSchema): unknown {
  return schema.properties !== undefined && schema.nullable !== true ? {} : (schema.default ?? null);
}

export function numberKind(schema: RowSchema | undefined): NumberKind {
  if (isOpenSchema(schema)) return "dynamic";
  return schema?.goType === "uint64" ? "uint" : schema?.goType === "float64" ? "float" : "int";
}
