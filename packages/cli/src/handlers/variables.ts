import { nameFields } from "@steppe/structs/fields";

import { StatusError } from "../connection.js";
import { errors } from "../errors.js";
import { keyAndValue } from "../flags.js";
import type { Invocation } from "../invocation.js";
import { listPage } from "./paging.js";
import { listResource } from "./resources.js";
import { readSpecification, type Row } from "./specification.js";
import { outputFormat, printedAs, printVariable, type Variable } from "./variable-formats.js";

export const variablePath = (path: string): string => `/v1/var/${path.split("/").map(encodeURIComponent).join("/")}`;

/** What a file of a variable holds. */
export const VARIABLE = nameFields({
  namespace: "Namespace",
  path: "Path",
  items: "Items",
  // What a file that was made of a variable has besides.
  modify_index: "ModifyIndex",
  create_index: "CreateIndex",
  create_time: "CreateTime",
  modify_time: "ModifyTime",
});

const isSource = (word: string | undefined): boolean => word === "-" || word?.startsWith("@") === true;

/** `var put PATH key=value ...`, `var put [PATH] @file.hcl`, `var put [PATH] -` and values out of files with `key=@file`. */
export async function putVariable(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const format = outputFormat(invocation, ["none", "hcl", "json", "table", "go-template"]);
  const pairs = [...invocation.args];
  const named = isSource(pairs[0]) ? undefined : pairs.shift();
  const source = isSource(pairs[0]) ? pairs.shift()?.replace(/^@/, "") : undefined;
  const specification = source === undefined ? {} : await readVariable(invocation, source);
  const path = named ?? specification["Path"];
  if (typeof path !== "string" || path === "") throw errors.file({ path: source ?? "", reason: "it has no path" });
  const namespace = api.namespace ?? (specification["Namespace"] as string | undefined);
  const force = flags.switch("force");
  const before = force ? undefined : await api.find<Variable>(variablePath(path), { namespace });
  const Items = {
    ...texts(specification["Items"]),
    ...Object.fromEntries(pairs.map((pair) => readPair(invocation, pair))),
  };
  if (Object.keys(Items).length === 0)
    throw errors.usage({ expected: "PATH KEY=VALUE..., or @FILE", command: `steppe ${invocation.command.name}` });
  // A file that was made of a variable says of which state of it.
  const index = flags.number("check-index") ?? (specification["ModifyIndex"] as number | undefined);
  const cas = force ? undefined : index || before?.ModifyIndex || 0;
  const body = { Path: path, Items };
  const answer = await written(() => api.put<Variable>(variablePath(path), body, { namespace, cas }));
  if (await printedAs(invocation, format, answer)) return 0;
  if (format === "table") printVariable(invocation, answer);
  else out.line(`Successfully wrote the variable "${path}"`);
  return 0;
}

async function readVariable(invocation: Invocation, source: string): Promise<Row> {
  const format = invocation.flags.text("in");
  if (format !== undefined && format !== "hcl" && format !== "json")
    throw errors.flagValue({ flag: "in", expected: "hcl or json", value: format });
  return readSpecification(invocation, source, VARIABLE, format);
}

/** Items are texts; numbers and the like may be written without quotes. */
function texts(items: unknown): Record<string, string> {
  const entries = Object.entries((items ?? {}) as Record<string, unknown>);
  return Object.fromEntries(entries.map(([key, value]) => [key, cellValue(key, value)]));
}

function cellValue(key: string, value: unknown): string {
  if (typeof value === "string") return value;
  if (typeof value === "number" || typeof value === "boolean") return String(value);
  throw errors.invalid({ reason: `the item "${key}" must be text` });
}

/** The answer to a refused check-and-set holds the variable with its secrets: only its index is told. */
async function written<T>(write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (error) {
    if (!(error instanceof StatusError) || error.statusCode !== 409) throw error;
    const index = /"ModifyIndex":(\d+)/.exec(error.message)?.[1] ?? "another one";
    throw errors.invalid({
      reason: `Check-and-Set conflict: the check index given is not the variable's, which is ${index}`,
    });
  }
}

function readPair(invocation: Invocation, pair: string): [string, string] {
  const [key, value] = keyAndValue("KEY", pair);
  if (!value.startsWith("@") && value !== "-") return [key, value.replace(/^\\(?=[@-])/, "")];
  return [key, invocation.readFile(value === "-" ? "-" : value.slice(1))];
}

export async function getVariable(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const format = outputFormat(invocation, ["table", "hcl", "json", "none", "go-template"]);
  const variable = await api.get<Variable>(variablePath(invocation.arg(0)));
  const item = flags.text("item");
  if (item !== undefined) {
    const value = variable.Items[item];
    if (value === undefined) throw errors.notFound({ kind: "item", id: item });
    // Programs get the value and nothing else; a prompt begins in a line of its own.
    out.stream.write(out.live ? `${value}\n` : value);
    return 0;
  }
  if (format !== "none" && !(await printedAs(invocation, format, variable))) printVariable(invocation, variable);
  return 0;
}

/** Lists them as a table, or with -out=terse their paths alone, one a line. */
export async function listVariables(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const format = outputFormat(invocation, ["table", "terse", "json", "go-template"]);
  if (format === "table") return listResource(invocation, "variable");
  const prefix = flags.text("prefix") ?? invocation.args[0];
  const rows = await listPage<Variable>(invocation, "/v1/vars", { prefix, filter: flags.text("filter") });
  if (!(await printedAs(invocation, format, rows))) for (const { Path } of rows) out.line(Path);
  return 0;
}

export async function purgeVariable(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  await written(() => api.delete(variablePath(invocation.arg(0)), { cas: flags.number("check-index") }));
  out.line(`Successfully purged variable "${invocation.arg(0)}"!`);
  return 0;
}
