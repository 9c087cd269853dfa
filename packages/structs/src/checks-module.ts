import type { TSchema } from "@sinclair/typebox";
import standalone from "ajv/dist/standalone/index.js";
import { checkedSchemas } from "./decode/request-checks.js";
import { nodeOf } from "./schema/schema-node.js";
import { StructCompiler } from "./schema/struct-compiler.js";

/** Generates an ES module that exports `compiledChecks`. The bundler substitutes it for compiled-checks.ts. */
export function checksModule(schemas: readonly TSchema[] = checkedSchemas): string {
  const compiler = new StructCompiler({ source: true, esm: true });
  const names = schemas.map((schema) => compiler.structName(nodeOf(schema)));
  const exported = Object.fromEntries(names.map((name, i) => [`check${i}`, name]));
  return `${standalone.default(compiler.ajv, exported)}\nexport const compiledChecks = [${Object.keys(exported).join()}];\n`;
}
