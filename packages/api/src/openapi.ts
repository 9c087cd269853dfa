import type { TSchema } from "@sinclair/typebox";

import { CHANGES_TYPE, type Endpoint, type HttpMethod, methodsOf } from "./endpoint.js";

/** A JSON object, such as an OpenAPI document or a JSON Schema. */
export type JsonObject = Record<string, unknown>;

/**
 * Whether a schema describes a request or a response. In a request any key may be missing or null, and a duration may
 * be a string.
 */
type Side = "input" | "output";

/** Steppe's own keywords in a schema, which are not part of JSON Schema. */
interface SchemaExtensions {
  readonly goType?: string;
  readonly secret?: object;
  readonly nullable?: boolean;
  readonly needed?: boolean;
}

/**
 * The values of an enum. In a request both null and `""` mean unset. A response has `""` only if that is the default.
 */
const enumValues = (words: readonly string[], schema: JsonObject, side: Side): unknown[] =>
  side === "input" ? [...words, null] : words.filter((word) => word !== "" || schema["default"] === "");

/** The document's named schemas. A schema that several endpoints share appears once. */
class Components {
  readonly schemas: Record<string, JsonObject> = {};
  readonly #names = { input: new Map<unknown, string>(), output: new Map<unknown, string>() };

  /**
   * Converts to plain JSON Schema: drops Steppe's keywords, turns `nullable` into a type and structs into references.
   */
  convert(schema: TSchema, side: Side): JsonObject {
    const { goType, nullable, needed, secret: _, ...rest } = schema as TSchema & SchemaExtensions;
    const mayBeNull = nullable === true || (side === "input" && needed !== true);
    if (rest["properties"] !== undefined) {
      const converted = { $ref: this.#reference(schema, goType, side) };
      return mayBeNull ? { anyOf: [converted, { type: "null" }] } : converted;
    }
    const converted = this.#plain(rest, side);
    const types: unknown[] = typeof converted["type"] === "string" ? [converted["type"]] : [];
    if (types.length === 0) return converted;
    if (side === "input" && goType === "time.Duration") types.push("string");
    if (mayBeNull) types.push("null");
    return types.length === 1 ? converted : { ...converted, type: types };
  }

  #plain(schema: JsonObject, side: Side): JsonObject {
    const converted: JsonObject = {};
    for (const [key, value] of Object.entries(schema)) {
      if (key === "items" || key === "additionalProperties")
        converted[key] = typeof value === "object" ? this.convert(value as TSchema, side) : value;
      else if (key === "anyOf") converted[key] = (value as TSchema[]).map((one) => this.convert(one, side));
      else if (key === "enum") converted[key] = enumValues(value as readonly string[], schema, side);
      else converted[key] = value;
    }
    return converted;
  }

  #reference(schema: TSchema, goType: string | undefined, side: Side): string {
    const properties: unknown = schema["properties"];
    const names = this.#names[side];
    let name = names.get(properties);
    if (name === undefined) {
      const plain = (goType ?? "Object").replaceAll(/[^A-Za-z0-9]/g, "");
      name = this.#freeName(side === "input" ? `${plain}Input` : plain);
      names.set(properties, name);
      const fields: JsonObject = {};
      const struct: JsonObject = { type: "object", properties: fields };
      if (side === "input") struct["description"] = "Keys in any case. Unknown ones are ignored.";
      // Register the schema before converting its fields, because a struct may contain itself.
      this.schemas[name] = struct;
      for (const [key, field] of Object.entries(properties as Record<string, TSchema>))
        fields[key] = this.convert(field, side);
      const isNeeded = ([, field]: [string, TSchema]): boolean => (field as SchemaExtensions).needed === true;
      const required =
        side === "output"
          ? (schema["required"] as string[] | undefined)
          : Object.entries(properties as Record<string, TSchema>)
              .filter(isNeeded)
              .map(([key]) => key);
      if (required !== undefined && (side === "output" || required.length > 0)) struct["required"] = required;
    }
    return `#/components/schemas/${name}`;
  }

  #freeName(wanted: string): string {
    let name = wanted;
    for (let number = 2; name in this.schemas; number++) name = `${wanted}${number}`;
    return name;
  }
}

const text = (description: string) => ({
  description,
  content: { "text/plain": { schema: { type: "string" } } },
});

const query = (name: string, description: string, schema: JsonObject = { type: "string" }) => ({
  name,
  in: "query",
  required: false,
  description,
  schema,
});

const FLAG = { type: "string", enum: ["", "true", "false"] };

/** The names in which Nomad's and Consul's APIs differ. */
export interface ApiSpelling {
  readonly tokenHeader: string;
  /** The query parameter that selects the region. */
  readonly regionParameter: string;
  readonly namespaces: boolean;
  /** The description of `?cached` for an endpoint; undefined if the parameter has no effect there. */
  readonly cached?: (name: string, endpoint: Endpoint) => string | undefined;
}

const NOMAD_SPELLING: ApiSpelling = { tokenHeader: "X-Nomad-Token", regionParameter: "region", namespaces: true };

/** The OpenAPI 3.1 document of a table of endpoints. */
export function openApiDocument(
  entries: readonly (readonly [string, Endpoint])[],
  info: { readonly title: string; readonly version: string; readonly description: string },
  spelling = NOMAD_SPELLING,
): JsonObject {
  const components = new Components();
  const paths: Record<string, JsonObject> = {};
  for (const [name, endpoint] of entries) {
    const path = (paths[openApiPath(endpoint.path)] ??= {});
    for (const [position, method] of methodsOf(endpoint).entries()) {
      const operationId = position === 0 ? name : `${name}By${method}`;
      path[method.toLowerCase()] = { operationId, ...operation(name, endpoint, method, components, spelling) };
    }
  }
  return {
    openapi: "3.1.0",
    info,
    servers: [{ url: "/" }],
    security: [{}, { token: [] }, { bearer: [] }],
    paths,
    components: {
      securitySchemes: {
        token: { type: "apiKey", in: "header", name: spelling.tokenHeader },
        bearer: { type: "http", scheme: "bearer" },
      },
      schemas: components.schemas,
    },
  };
}

/** `/v1/job/:id+/plan` as `/v1/job/{id}/plan`. */
export function openApiPath(path: string): string {
  return path.replaceAll(/:(\w+)\+?/g, "{$1}");
}

function operation(
  name: string,
  endpoint: Endpoint,
  method: HttpMethod,
  components: Components,
  spelling: ApiSpelling,
): JsonObject {
  const { summary, capability, kind, body, bodySchema } = endpoint;
  const cached = spelling.cached?.(name, endpoint);
  const hasBody = (body !== undefined || bodySchema !== undefined) && method !== "GET";
  return {
    tags: [endpoint.path.split("/")[2] ?? "other"],
    summary: (summary.split(/(?<=[.;:]) /)[0] ?? summary).replace(/[;:]$/, "."),
    description: `${summary}\n\nCapability: \`${capability}\`.`,
    parameters: [...parametersOf(endpoint, spelling), ...(cached === undefined ? [] : [query("cached", cached, FLAG)])],
    ...(hasBody ? { requestBody: requestBody(endpoint, bodySchema, components) } : {}),
    ...(kind === "unsupported" ? { "x-unsupported": true } : {}),
    responses: kind === "unsupported" ? { "501": text(endpoint.reason ?? "") } : responses(endpoint, components),
  };
}

function requestBody({ body }: Endpoint, schema: TSchema | undefined, components: Components): JsonObject {
  if (body === "raw") return { content: { "application/octet-stream": { schema: { type: "string" } } } };
  return {
    required: body === "required",
    content: {
      "application/json": { schema: schema === undefined ? { type: "object" } : components.convert(schema, "input") },
    },
  };
}

function responses(endpoint: Endpoint, components: Components): JsonObject {
  const { responseSchema: schema, responseTypes = [], successStatus = 200, unhealthyStatus } = endpoint;
  const content: JsonObject = {};
  if (schema !== undefined) content["application/json"] = { schema: components.convert(schema, "output") };
  else if (endpoint.responseTypes === undefined) content["application/json"] = { schema: {} };
  if (endpoint.rowKey !== undefined) content[CHANGES_TYPE] = { schema: changesSchema(content, endpoint.rowKey) };
  for (const type of responseTypes) content[type] = {};
  return {
    [successStatus]: { description: "Done.", ...(Object.keys(content).length > 0 ? { content } : {}) },
    ...(unhealthyStatus === undefined ? {} : { [unhealthyStatus]: { description: "Not all is well.", content } }),
    "4XX": text("The request cannot be served as it is; the text says why."),
    "5XX": text("The server cannot serve it now; the text says why."),
  };
}

/** The schema of a `?changes` response: whole rows that were written, and the keys of rows that were removed. */
function changesSchema(content: JsonObject, rowKey: readonly string[]): JsonObject {
  const { schema } = content["application/json"] as { schema: JsonObject };
  const properties = Object.fromEntries(rowKey.map((name) => [name, { type: "string" }]));
  return {
    type: "object",
    properties: {
      Written: schema,
      Removed: { type: "array", items: { type: "object", properties, required: rowKey } },
    },
    required: ["Written", "Removed"],
  };
}

/** An endpoint's path and query parameters, derived from its row. */
function parametersOf(endpoint: Endpoint, { regionParameter, namespaces }: ApiSpelling): JsonObject[] {
  const parameters: JsonObject[] = [];
  for (const [, name = "", greedy] of endpoint.path.matchAll(/:(\w+)(\+?)/g)) {
    const description = greedy === "+" ? "May hold slashes." : "";
    parameters.push({ name, in: "path", required: true, description, schema: { type: "string", minLength: 1 } });
  }
  if (endpoint.kind === "unsupported") return parameters;
  const { list, blocking, kind, regional } = endpoint;
  if (regional !== false) parameters.push(query(regionParameter, "The region that answers; this one unless given."));
  if (kind === "read" || endpoint.readsState === "current") {
    parameters.push(query("stale", "Any server may answer, from what it has.", FLAG));
    parameters.push(query("consistent", "The leader confirms that it leads before it answers.", FLAG));
  }
  if (blocking === true) {
    parameters.push(query("index", "Waits for a change after this index.", { type: "integer", minimum: 0 }));
    parameters.push(query("wait", "How long to wait at most, such as `30s`; at most 10 minutes."));
  }
  if (endpoint.rowKey !== undefined)
    parameters.push(
      query("changes", `With \`index\`: only the rows written or removed since, as ${CHANGES_TYPE}.`, FLAG),
    );
  if (namespaces) parameters.push(query("namespace", "The namespace; `default` unless given."));
  if (list?.prefix === true) parameters.push(query("prefix", "Rows whose id begins with this."));
  if (list?.filter === true) parameters.push(query("filter", "An expression that rows must match."));
  if (list?.reverse === true) parameters.push(query("reverse", "The other order.", FLAG));
  if (list?.paging === true) {
    parameters.push(query("per_page", "Rows of a page.", { type: "integer" }));
    parameters.push(query("next_token", "Where the page begins: X-Nomad-NextToken of the one before."));
  }
  parameters.push(query("pretty", "Indents the answer.", FLAG));
  return parameters;
}
