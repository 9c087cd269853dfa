// Tags: guard
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";

import { expect, test } from "@jest/globals";
import { isSecretField } from "@steppe/structs";
import type { Type } from "typescript";

const ts = createRequire(import.meta.url)("typescript");

/** That such a name is public in one object says nothing about another, so it is listed as `PARENT.NAME`. */
const AMBIGUOUS = /secret|token|passw|(key|value|data|payload|source|config)s?$/i;
const TEXT = ts.TypeFlags.String | ts.TypeFlags.Unknown | ts.TypeFlags.Any;

/** The unmarked fields that can hold text. They come from the types, because commands and some rows have no schema. */
function unmarkedFields(): Set<string> {
  const declarationsOf = (name: string) =>
    fileURLToPath(new URL(`../../../packages/state/dist/${name}.d.ts`, import.meta.url));
  const files = { tables: declarationsOf("schema/tables"), commands: declarationsOf("commands/index") };
  const options = { strict: true, module: ts.ModuleKind.NodeNext, types: [], lib: ["lib.es2022.d.ts"] };
  const program = ts.createProgram(Object.values(files), options);
  const checker = program.getTypeChecker();
  const found = new Set<string>();
  const seen = new Set<Type>();

  function visit(type: Type, name: string, parent: string): void {
    if (type.isUnion()) return type.types.forEach((member) => visit(member, name, parent));
    if (type.flags & TEXT) return void found.add(AMBIGUOUS.test(name) ? `${parent}.${name}` : name);
    if (!(type.flags & ts.TypeFlags.StructuredType)) return;
    const element = type.getNumberIndexType() ?? type.getStringIndexType();
    if (element) return visit(element, name, parent);
    if (seen.has(type)) return;
    seen.add(type);
    const fields = Object.fromEntries(type.getProperties().map((field) => [field.name, field]));
    for (const key of Object.keys(fields).sort())
      if (!isSecretField(fields, key, name)) visit(checker.getTypeOfSymbol(fields[key]), key, name);
  }

  for (const [name, file] of Object.entries(files)) {
    const list = checker.tryGetMemberInModuleExports(name, checker.getSymbolAtLocation(program.getSourceFile(file)));
    for (const entry of checker.getTypeOfSymbol(list).getProperties())
      visit(checker.getTypeArguments(checker.getTypeOfSymbol(entry))[0], entry.name, "");
  }
  return found;
}

test("every text in a row or a command is marked with secret(...), or listed in public-fields.txt", () => {
  const listed =
    readFileSync(new URL("../../support/access/public-fields.txt", import.meta.url), "utf8").match(/\S+/g) ?? [];
  const unmarked = unmarkedFields();
  expect({
    undecided: [...unmarked].filter((name) => !listed.includes(name)),
    obsolete: listed.filter((name) => !unmarked.has(name)),
  }).toEqual({ undecided: [], obsolete: [] });
});
