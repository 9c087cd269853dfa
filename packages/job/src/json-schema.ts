import { JobSchema } from "@steppe/structs";

interface Schema {
  readonly type?: string;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly items?: Schema;
  readonly additionalProperties?: Schema | boolean;
  readonly nullable?: boolean;
  readonly minimum?: number;
  readonly goType?: string;
  readonly default?: unknown;
}

/** The JSON Schema (draft 2020-12) of JSON job files, for editors. It is derived from the server's own schema. */
export function jobJsonSchema(): Record<string, unknown> {
  return {
    $schema: "https://json-schema.org/draft/2020-12/schema",
    title: "Steppe job",
    type: "object",
    properties: { Job: { ...editorSchema(JobSchema as unknown as Schema), required: ["ID", "TaskGroups"] } },
    required: ["Job"],
  };
}

/** Every field may be missing or null, as in a request. Unknown keys are flagged. */
function editorSchema(schema: Schema): Record<string, unknown> {
  const { type, properties, items, additionalProperties, minimum, goType } = schema;
  return {
    ...(type !== undefined && { type: [type, "null"] }),
    ...(goType === "time.Duration" && { description: "nanoseconds" }),
    ...(minimum !== undefined && { minimum }),
    ...(properties !== undefined && {
      properties: Object.fromEntries(Object.entries(properties).map(([name, child]) => [name, editorSchema(child)])),
      additionalProperties: false,
    }),
    ...(items !== undefined && { items: editorSchema(items) }),
    ...(typeof additionalProperties === "object" && { additionalProperties: editorSchema(additionalProperties) }),
  };
}
