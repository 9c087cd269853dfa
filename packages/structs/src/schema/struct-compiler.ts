import type { TSchema } from "@sinclair/typebox";
import { Ajv, type CodeOptions, type ValidateFunction } from "ajv";
import { nodeOf, type SchemaNode } from "./schema-node.js";

/** Compiles schemas with ajv. Each struct is registered as a named schema, so that it is compiled only once. */
export class StructCompiler {
  readonly ajv: Ajv;
  readonly #names = new Map<object, string>();

  constructor(code: CodeOptions = {}) {
    this.ajv = new Ajv({
      strict: false,
      validateFormats: false,
      inlineRefs: false,
      // Optimization takes half of the compile time and gives no measurable gain.
      code: { ...code, optimize: false },
      meta: false,
      validateSchema: false,
    });
  }

  compile(schema: TSchema): ValidateFunction {
    return this.ajv.compile(this.#toAjvSchema(nodeOf(schema)));
  }

  /** Registers a struct with ajv if necessary, and returns its name there. */
  structName({ properties, goType = "" }: SchemaNode): string {
    const fields = properties ?? {};
    const known = this.#names.get(fields);
    if (known !== undefined) return known;
    const name = `${goType}-${this.#names.size}`;
    this.#names.set(fields, name);
    const converted = Object.fromEntries(
      Object.entries(fields).map(([key, property]) => [key, this.#toAjvSchema(property)]),
    );
    this.ajv.addSchema({ $id: name, type: "object", properties: converted, nullable: true });
    return name;
  }

  /** Converts a schema for ajv. `required` is dropped, because clients may omit any key. */
  #toAjvSchema(node: SchemaNode): object {
    const { type, items, properties, additionalProperties, minimum, nullable, enum: words } = node;
    if (properties) return { $ref: this.structName(node) };
    return {
      ...(nullable ? { nullable } : {}),
      ...(type ? { type } : {}),
      ...(minimum === undefined ? {} : { minimum }),
      ...(words === undefined ? {} : { enum: words }),
      ...(items ? { items: this.#toAjvSchema(items) } : {}),
      ...(additionalProperties ? { additionalProperties: this.#toAjvSchema(additionalProperties) } : {}),
    };
  }
}
