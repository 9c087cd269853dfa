import type { ResponseOf } from "@steppe/api";

import { errors } from "../../errors.js";
import type { Flags } from "../../flags.js";
import type { Invocation } from "../../invocation.js";

type Variable = ResponseOf<"getVariable">;

/**
 * The output format, from -out, -json or -t. The default is the first of `formats` on a terminal, and otherwise JSON,
 * which `var put -` reads. @throws if the format is not one of `formats`
 */
export function outputFormat({ flags, out }: Invocation, formats: readonly string[]): string {
  const defaultFormat = out.live ? (formats[0] ?? "") : "json";
  const given = flags.text("out") ?? shorthand(flags) ?? defaultFormat;
  if (!formats.includes(given))
    throw errors.flagValue({ flag: "out", expected: formats.join(", ").replace(/, (?=\S+$)/, " or "), value: given });
  if (given === "go-template" && templateOf(flags) === undefined) throw errors.flagMissing({ flag: "template" });
  return given;
}

function shorthand(flags: Flags): string | undefined {
  if (flags.switch("json")) return "json";
  return templateOf(flags) === undefined ? undefined : "go-template";
}

const templateOf = (flags: Flags): string | undefined => flags.text("template") ?? flags.text("t");

/** Prints the value in a machine-readable format. Returns false for other formats, which the caller prints. */
export async function printedAs(
  { flags, out }: Invocation,
  format: string,
  value: Variable | Variable[],
): Promise<boolean> {
  if (format === "json") out.json(value);
  else if (format === "hcl" && !Array.isArray(value)) out.data(variableHcl(value));
  else if (format === "go-template") {
    const { renderGoTemplate } = await import("../../go-template.js");
    out.data(renderGoTemplate(templateOf(flags) ?? "", value));
  } else return false;
  return true;
}

export function printVariable({ out }: Invocation, variable: Variable): void {
  out.pairs([
    ["Namespace", variable.Namespace],
    ["Path", variable.Path],
    ["Create Index", variable.CreateIndex],
    ["Check Index", variable.ModifyIndex],
  ]);
  out.line();
  out.heading("Items");
  out.pairs(Object.entries(variable.Items ?? {}));
}

/**
 * A specification that `var put` accepts. It includes `modify_index`, so that a concurrent change is not overwritten.
 */
function variableHcl({ Namespace, Path, ModifyIndex, Items }: Variable): string {
  const head = [
    ["namespace", hclText(Namespace)],
    ["path", hclText(Path)],
    ["modify_index", String(ModifyIndex)],
  ];
  const items = Object.entries(Items ?? {}).map(([key, value]) => [itemName(key), hclText(value)]);
  return `${aligned(head, "")}\n\nitems {\n${aligned(items, "  ")}\n}`;
}

const itemName = (key: string): string => (/^[A-Za-z_][\w-]*$/.test(key) ? key : hclText(key));

function aligned(pairs: readonly (readonly string[])[], indent: string): string {
  const longest = Math.max(0, ...pairs.map(([name = ""]) => name.length));
  return pairs.map(([name = "", value = ""]) => `${indent}${name.padEnd(longest)} = ${value}`).join("\n");
}

/** Quotes a string for HCL, which has JSON's escapes except `\b` and `\f`, and needs `${` and `%{` escaped. */
const hclText = (text: string): string =>
  JSON.stringify(text)
    .replace(/\\(.)/g, (whole, letter) => (letter === "b" ? "\\u0008" : letter === "f" ? "\\u000c" : whole))
    .replaceAll("${", () => "$${")
    .replaceAll("%{", "%%{");
