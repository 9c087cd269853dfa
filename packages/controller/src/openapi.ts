import { openApiDocument, openApiPath } from "@steppe/api";

import { type ControllerEndpoint, EDGE_PREFIX, type QueryKind } from "./endpoints/endpoint.js";
import { type ControllerEndpoints, controllerEndpoints } from "./endpoints/index.js";

type Json = Record<string, unknown>;
interface Operation {
  readonly operationId: string;
  readonly parameters: Json[];
  responses: Record<string, Json>;
}

/** The operations whose success response is not 200 with JSON. */
const SUCCESSES: Partial<Record<keyof ControllerEndpoints, { readonly status: string; readonly content?: Json }>> = {
  registerHost: { status: "201" },
  createEngine: { status: "201" },
  createBuild: { status: "201" },
  submitWork: { status: "201" },
  updateInstanceStatus: { status: "201", content: {} },
  terminateInstance: { status: "204", content: {} },
  getInstanceLogs: { status: "200", content: { "application/zip": { schema: { type: "string", format: "binary" } } } },
};

const ERROR_FIELDS = ["ErrorId", "ErrorDescription", "ErrorDetail"] as const;

const text = (name: string, description: string): Json => ({
  name,
  in: "query",
  required: false,
  description,
  schema: { type: "string" },
});
const number = (name: string, description: string): Json => ({
  name,
  in: "query",
  required: false,
  description,
  schema: { type: "integer", minimum: 0 },
});

/** The query parameters of lists. */
const QUERIES: Readonly<Record<QueryKind, readonly Json[]>> = {
  status: [text("status", "Selects rows with this status. The error for an unknown status lists the valid ones.")],
  filter: [text("filter", 'An expression over the fields of the rows, such as `serverTypeID == "gold"`.')],
  page: [
    number("limit", "Rows per page. The default and maximum is 1,000."),
    text("next_token", "The `nextToken` of the previous page."),
    number("offset", "The number of rows to skip. For long lists, `next_token` is cheaper."),
  ],
};

/**
 * The OpenAPI document. Each operation appears once, with POST instead of PUT, and lists its aliases in its summary.
 */
export function controllerOpenApi(version: string): Json {
  const table: readonly (readonly [string, ControllerEndpoint])[] = Object.entries(controllerEndpoints);
  const entries = table.map(([name, endpoint]) => {
    const { method, aliases = [], summary } = endpoint;
    const also =
      aliases.length === 0 ? "" : ` Also at ${aliases.map((path) => `\`${openApiPath(path)}\``).join(", ")}.`;
    const methods = [method === "PUT" ? "POST" : method] as const;
    return [name, { ...endpoint, methods, summary: summary + also }] as const;
  });
  const about = {
    title: "Steppe: the Controller API",
    version,
    description:
      "Hosts, engines and their work. PUT is the same as POST. Under `/edge/v1` the fields of errors begin with a small letter; all else is the same.",
  };
  const spelling = { tokenHeader: "api_key", regionParameter: "region", namespaces: true };
  const document = openApiDocument(entries, about, spelling) as {
    paths: Record<string, Record<string, Operation>>;
    components: { schemas: Json };
  };
  for (const [name, { path, methods, query = [] }] of entries) {
    const operation = document.paths[openApiPath(path)]?.[methods[0].toLowerCase()];
    if (operation === undefined) continue;
    operation.responses = responsesOf(name as keyof ControllerEndpoints, operation);
    for (const kind of query) for (const parameter of QUERIES[kind]) operation.parameters.push(parameter);
  }
  document.components.schemas["Error"] = {
    type: "object",
    required: ERROR_FIELDS,
    properties: Object.fromEntries(ERROR_FIELDS.map((field) => [field, { type: "string" }])),
  };
  return { ...document, servers: [{ url: "/" }, { url: EDGE_PREFIX }] };
}

function responsesOf(name: keyof ControllerEndpoints, operation: Operation): Operation["responses"] {
  const { status = "200", content } = SUCCESSES[name] ?? {};
  const done = operation.responses["200"] ?? {};
  const failed = (description: string): Json => ({
    description,
    content: { "application/json": { schema: { $ref: "#/components/schemas/Error" } } },
  });
  return {
    [status]: content === undefined ? done : { ...done, content },
    "4XX": failed("The request cannot be served as it is."),
    "5XX": failed("The server cannot serve it now: a 503, with the seconds to wait in Retry-After."),
  };
}
