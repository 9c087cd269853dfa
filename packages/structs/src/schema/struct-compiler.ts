import type { TSchema } from "@sinclair/typebox";
import { Ajv, type CodeOptions, type ValidateFunction } from "ajv";
import { nodeOf, type SchemaNode } from "./schema-node.js";

/** Compiles schemas with ajv. Every struct is a schema of its own under a name, so that it is compiled once, whoever refers to it. */
export class StructCompiler {
  readonly ajv: Ajv;
  readonly #names = new Map<object, string>();

  constructor(code: CodeOptions = {}) {
    this.ajv = new Ajv({
      strict: false,
      validateFormats: false,
      inlineRefs: false,
      // Optimizing the code takes half of the time that compiling does, and gains nothing that could be measured.
      code: { ...code, optimize: false },
      meta: false,
      validateSchema: false,
    });
  }

  compile(schema: TSchema): ValidateFunction {
    return this.ajv.compile(this.#converted(nodeOf(schema)));
  }

  /** The name under which ajv knows a struct. */
  structName({ properties, goType = "" }: SchemaNode): string {
    const fields = properties ?? {};
    const known = this.#names.get(fields);
    if (known !== undefined) return known;
    const name = `${goType}-${this.#names.size}`;
    this.#names.set(fields, name);
    const converted = Object.fromEntries(
      Object.entries(fields).map(([key, property]) => [key, this.#converted(property)]),
    );
    this.ajv.addSchema({ $id: name, type: "object", properties: converted, nullable: true });
    return name;
  }

  /** The schema without its required keys. */
  #converted(node: SchemaNode): object {
    const { type, items, properties, additionalProperties, minimum, nullable, enum: words } = node;
    if (properties) return { $ref: this.structName(node) };
    return {
      ...(nullable ? { nullable } : {}),
      ...(type ? { type } : {}),
      ...(minimum === undefined ? {} : { minimum }),
      ...(words === undefined ? {} : { enum: words }),
      ...(items ? { items: this.#converted(items) } : {}),
      ...(additionalProperties ? { additionalProperties: this.#converted(additionalProperties) } : {}),
    };
  }
}
