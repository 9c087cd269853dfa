import { parseUntrustedJson } from "@steppe/structs/json-limits";
import { CsvError, parse } from "csv-parse/sync";
import { isMap, parseAllDocuments, visit } from "yaml";

import type { FunctionTable } from "../function.js";
import { elementsOf, fromPlain, isObject, jsonOf, makeObject, type Value } from "../values.js";
import { define } from "./parameters.js";

/** Parses CSV (RFC 4180), and omits empty rows. */
function parseCsv(text: string): string[][] {
  try {
    const rows = parse(text, {
      record_delimiter: ["\r\n", "\n"],
      relax_column_count: true,
      skip_empty_lines: true,
      cast: (field, { quoting, records }) => {
        // A file whose lines end with a carriage return alone would otherwise be a header without rows.
        if (!quoting && field.includes("\r")) throw new Error(`line ${records + 1} is not valid CSV`);
        return field;
      },
    });
    return rows.filter((row) => row.length > 1 || row[0] !== "");
  } catch (error) {
    throw error instanceof CsvError ? new Error(`line ${Number(error["records"]) + 1} is not valid CSV`) : error;
  }
}

function csvDecode(text: string): Value {
  const [header = [], ...rows] = parseCsv(text);
  return rows.map((row, index) => {
    if (row.length !== header.length)
      throw new Error(`line ${index + 2} does not have the same number of fields as the header`);
    return makeObject(header.map((name, column) => [name, row[column] ?? ""]));
  });
}

/** Encodes a value as block-style YAML. Strings are quoted, so that they cannot be read as another type. */
function yamlLines(value: Value): string[] {
  const elements = elementsOf(value);
  if (elements !== undefined && elements.length > 0)
    return elements.flatMap((element) => nested("-", yamlLines(element)));
  if (isObject(value) && Object.keys(value).length > 0)
    return Object.entries(value).flatMap(([key, child]) => {
      const lines = yamlLines(child);
      const simple =
        lines.length === 1 && (typeof child !== "object" || child === null || /^[[{]/.test(lines[0] ?? ""));
      return simple
        ? [`${JSON.stringify(key)}: ${lines[0]}`]
        : [`${JSON.stringify(key)}:`, ...lines.map((line) => `  ${line}`)];
    });
  return [jsonOf(value)];
}

function nested(marker: string, lines: readonly string[]): string[] {
  return lines.map((line, index) => (index === 0 ? `${marker} ${line}` : `  ${line}`));
}

/** Decodes one YAML 1.2 document. Keys become strings. Infinity and NaN are rejected, because HCL has neither. */
function yamlDecode(text: string): Value {
  const documents = parseAllDocuments(text, { prettyErrors: false, logLevel: "error" });
  const [document, ...others] = "empty" in documents ? [] : documents;
  if (document === undefined) return null;
  const [problem] = [...document.errors, ...document.warnings];
  if (problem !== undefined) throw new Error(problem.message);
  if (others.length > 0) throw new Error("there is more than one document");
  visit(document, {
    Map: (_key, node) => {
      for (const { key } of node.items) if (isMap(key)) throw new Error("a map cannot be used as a key");
    },
    Scalar: (_key, { value }) => {
      if (typeof value === "number" && !Number.isFinite(value))
        throw new Error(`${value} cannot be represented as an HCL number`);
    },
  });
  // The `yaml` library limits alias expansion.
  return fromPlain(document.toJS());
}

function decodeBase64(text: string): string {
  if (!/^[A-Za-z0-9+/]*={0,2}$/.test(text) || text.length % 4 !== 0) throw new Error("the string is not valid base64");
  return Buffer.from(text, "base64").toString("utf8");
}

/** Escapes HTML characters as Go's JSON encoder does. */
function jsonText(value: Value): string {
  return jsonOf(value).replace(
    /[<>&\u2028\u2029]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

export const encodingFunctions: FunctionTable = {
  base64decode: define({ text: "string" }, ({ text }) => decodeBase64(text)),
  base64encode: define({ text: "string" }, ({ text }) => Buffer.from(text).toString("base64")),
  csvdecode: define({ text: "string" }, ({ text }) => csvDecode(text)),
  jsondecode: define({ text: "string" }, ({ text }) => fromPlain(parseUntrustedJson(text))),
  jsonencode: {
    parameters: [{ name: "value", type: "any", nullable: true }],
    call: ([value]) => jsonText(value ?? null),
  },
  urlencode: define({ text: "string" }, ({ text }) =>
    encodeURIComponent(text)
      .replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`)
      .replaceAll("%20", "+"),
  ),
  yamldecode: define({ text: "string" }, ({ text }) => yamlDecode(text)),
  yamlencode: {
    parameters: [{ name: "value", type: "any", nullable: true }],
    call: ([value]) => `${yamlLines(value ?? null).join("\n")}\n`,
  },
};
