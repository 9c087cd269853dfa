import type { BodyOf } from "@steppe/api";
import { nameFields } from "@steppe/structs/fields";
import { StatusError } from "@steppe/shared";

import { errors } from "../../errors.js";
import { nameOf } from "../../file.js";
import { argumentPair } from "../../flags.js";
import type { Invocation } from "../../invocation.js";
import { confirmOverwrite } from "../../objects/confirmation.js";
import { otherNamespaceHint } from "../../objects/other-namespaces.js";
import { listPage } from "../../objects/paging.js";
import { undefinedIfDenied } from "../../objects/resolve.js";
import { listResource } from "../../objects/resources.js";
import { readSpecification } from "../../objects/specification.js";
import { isEnvFile, parseEnvFile } from "./env-file.js";
import { outputFormat, printedAs, printVariable } from "./variable-formats.js";

/** The keys of a variable's specification file. */
export const VARIABLE_FILE = nameFields({
  namespace: "Namespace",
  path: "Path",
  items: "Items",
  // A file written by `var get` also has these.
  modify_index: "ModifyIndex",
  create_index: "CreateIndex",
  create_time: "CreateTime",
  modify_time: "ModifyTime",
});

const isSource = (word: string | undefined): boolean => word === "-" || word?.startsWith("@") === true;

/**
 * `var put PATH key=value ...`, `var put [PATH] @file.hcl` or `var put [PATH] -`. `key=@file` reads a value from a
 * file.
 */
export async function putVariable(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const format = outputFormat(invocation, ["none", "hcl", "json", "table", "go-template"]);
  const pairs = [...invocation.args];
  const named = isSource(pairs[0]) ? undefined : pairs.shift();
  const source = isSource(pairs[0]) ? pairs.shift()?.replace(/^@/, "") : undefined;
  const specification: BodyOf<"putVariable"> = source === undefined ? {} : await readVariable(invocation, source);
  const path = named ?? specification.Path;
  if (typeof path !== "string" || path === "")
    throw errors.file({ path: source ?? "", reason: "it has no path: give PATH before it" });
  const namespace = api.namespace ?? specification.Namespace ?? undefined;
  const force = flags.switch("force");
  const before = force
    ? undefined
    : await api.find("getVariable", { path, query: { namespace } }).catch(undefinedIfDenied);
  const Items = {
    ...stringItems(specification.Items),
    ...Object.fromEntries(pairs.map((pair) => readPair(invocation, pair))),
  };
  if (Object.keys(Items).length === 0)
    throw errors.usage({ expected: "PATH KEY=VALUE..., or @FILE", command: `steppe ${invocation.command.name}` });
  // A file written by `var get` carries the index at which it was read. -check-index=0 means that the variable is new.
  const index = flags.number("check-index") ?? (specification.ModifyIndex || undefined);
  const cas = force ? undefined : (index ?? before?.ModifyIndex ?? 0);
  // A user who gives the index has seen the items.
  const lost = index === undefined ? Object.keys(before?.Items ?? {}).filter((key) => !Object.hasOwn(Items, key)) : [];
  if (lost.length > 0)
    await confirmOverwrite(invocation, path, `replaces all items of "${path}", and so removes ${lost.join(", ")}`);

  if (invocation.verbose) invocation.note(`Writing to path "${path}"`);
  const response = await withoutSecretsInConflict(() =>
    api.request("putVariable", { path, query: { namespace, cas }, body: { Path: path, Items } }),
  );
  if (await printedAs(invocation, format, response)) return 0;
  if (format === "table") printVariable(invocation, response);
  else out.line(`Created variable "${path}" with modify index ${response.ModifyIndex}`);
  return 0;
}

async function readVariable(invocation: Invocation, source: string): Promise<BodyOf<"putVariable">> {
  const format = invocation.flags.text("in") ?? (isEnvFile(source) ? "env" : undefined);
  if (format === "env") return { Items: parseEnvFile(nameOf(source), invocation.readFile(source)) };
  if (format !== undefined && format !== "hcl" && format !== "json")
    throw errors.flagValue({ flag: "in", expected: "hcl, json or env", value: format });
  return readSpecification(invocation, source, VARIABLE_FILE, format);
}

/** Items are strings. A file may give numbers and booleans without quotes. */
function stringItems(items: object | null | undefined): Record<string, string> {
  const entries = Object.entries(items ?? {});
  return Object.fromEntries(entries.map(([key, value]) => [key, itemText(key, value)]));
}

function itemText(key: string, value: unknown): string {
  if (typeof value === "string") return value;
  if (typeof value === "number" || typeof value === "boolean") return String(value);
  throw errors.invalid({ reason: `the item "${key}" must be text` });
}

/** The response to a check-and-set conflict contains the variable's secrets. Report only its index. */
async function withoutSecretsInConflict<T>(write: () => Promise<T>): Promise<T> {
  try {
    return await write();
  } catch (error) {
    if (!(error instanceof StatusError) || error.statusCode !== 409) throw error;
    const index = /"ModifyIndex":(\d+)/.exec(error.message)?.[1] ?? "another one";
    throw errors.invalid({
      reason: `Check-and-Set conflict: the check index given is not the variable's, which is ${index}. -force overwrites it`,
    });
  }
}

function readPair(invocation: Invocation, pair: string): [string, string] {
  const [key, value] = argumentPair(pair, invocation.args.indexOf(pair) + 1);
  if (!value.startsWith("@") && value !== "-") return [key, value.replace(/^\\(?=[@-])/, "")];
  return [key, invocation.readFile(value === "-" ? "-" : value.slice(1))];
}

export async function getVariable(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  const format = outputFormat(invocation, ["table", "hcl", "json", "none", "go-template"]);
  const variable = await api.request("getVariable", { path: invocation.arg(0) });
  const item = flags.text("item");
  if (item !== undefined) {
    const value = variable.Items?.[item];
    if (value === undefined) throw errors.notFound({ kind: "item", id: item });
    // A pipe gets the exact value. A terminal gets a newline too, so that the prompt starts on its own line.
    if (out.live) out.data(value);
    else out.stream.write(value);
    return 0;
  }
  if (format !== "none" && !(await printedAs(invocation, format, variable))) printVariable(invocation, variable);
  return 0;
}

/** Lists variables as a table, or with -out=terse one path per line. */
export async function listVariables(invocation: Invocation): Promise<number> {
  const { flags, out } = invocation;
  const format = outputFormat(invocation, ["table", "terse", "json", "go-template"]);
  if (format === "table") return listResource(invocation, "variable");
  const prefix = flags.text("prefix") ?? invocation.args[0];
  const rows = await listPage(invocation, "listVariables", { query: { prefix, filter: flags.text("filter") } });
  if (!(await printedAs(invocation, format, rows))) for (const { Path } of rows) out.line(Path);
  return 0;
}

export async function purgeVariable(invocation: Invocation): Promise<number> {
  const { api, flags, out } = invocation;
  if (api.namespace === "*") throw errors.invalid({ reason: 'name the variable\'s namespace: "*" is not one' });
  // As in Nomad, purging a variable that does not exist succeeds.
  const hint = await otherNamespaceHint(api, "variable", invocation.arg(0));
  if (hint !== undefined) invocation.noteAtEnd(`Warning: there was nothing to purge here; ${hint}`);
  await withoutSecretsInConflict(() =>
    api.request("deleteVariable", { path: invocation.arg(0), query: { cas: flags.number("check-index") } }),
  );
  out.line(`Successfully purged variable "${invocation.arg(0)}"!`);
  return 0;
}
