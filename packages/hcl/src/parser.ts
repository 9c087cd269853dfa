import type { Attribute, Block, Body } from "./ast.js";
import { fail } from "./errors.js";
import { ExpressionParser } from "./expression-parser.js";
import { descendantsOf } from "./references.js";
import { type Range, rangeBetween, Source } from "./source.js";
import { describeToken, TokenStream } from "./token-stream.js";

/** Limits the depth of an expression tree. A chain such as `1 + 1 + 1` nests, and is evaluated recursively. */
const OPERATIONS_MAX = 1000;

export interface ParseOptions {
  /** Accepts HCL 1 syntax, for agent configurations and policies: quoted and dotted names, and free line breaks. */
  readonly hcl1?: boolean;
}

/** Parses a file. Throws an HclError at the first syntax error. */
export function parseHcl(text: string, filename: string, options: ParseOptions = {}): Body {
  const source = new Source(text, filename);
  const stream = new TokenStream(source, 0, text.length, 0);
  return new BodyParser(stream, options).body(undefined);
}

class BodyParser {
  readonly #expressions: ExpressionParser;

  constructor(
    readonly stream: TokenStream,
    readonly options: ParseOptions,
  ) {
    this.#expressions = new ExpressionParser(stream, options.hcl1);
  }

  /** Parses a block's body without consuming its closing brace, or a whole file if `opening` is undefined. */
  body(opening: Range | undefined): Body {
    const attributes = new Map<string, Attribute>();
    const blocks: Block[] = [];
    const start = this.stream.peek().start;
    for (;;) {
      this.stream.skipNewlines();
      const token = this.stream.peek();
      if (token.kind === "end" || this.stream.is("}")) break;
      const item = this.#item();
      if ("body" in item) {
        blocks.push(item);
        continue;
      }
      const before = attributes.get(item.name);
      if (before !== undefined) {
        const line = before.range.source.position(before.range.start).line;
        fail(item.nameRange, "Attribute redefined", `"${item.name}" is already set on line ${line}; set it once.`);
      }
      attributes.set(item.name, item);
    }
    const last = this.stream.peek();
    if (opening === undefined && last.kind !== "end")
      fail(
        this.stream.range(last),
        "Unexpected closing brace",
        "No block is open here; there may be an extra closing brace above.",
      );
    if (opening !== undefined && last.kind === "end")
      fail(
        opening,
        "Unclosed configuration block",
        "There is no closing brace for this block before the end of the file. This may be caused by incorrect brace nesting elsewhere in this file.",
      );
    return { range: { source: this.stream.source, start, end: last.start }, attributes, blocks };
  }

  #item(): Attribute | Block {
    const token = this.stream.peek();
    const quoted = token.kind === "quoted" && this.options.hcl1 === true;
    if (token.kind !== "identifier" && !quoted)
      fail(
        this.stream.range(token),
        "Argument or block definition required",
        token.kind === "quoted"
          ? 'Argument names must not be quoted. Put a name that needs quotes in a map, as in meta = { "a.b" = "c" }.'
          : `Expected a name (of an argument or of a block), not ${describeToken(token)}.`,
      );
    const { text: name, range: nameRange } = this.#label();
    return this.stream.is("=") ? this.#attribute(name, nameRange) : this.#block(name, nameRange);
  }

  #attribute(name: string, nameRange: Range): Attribute {
    this.stream.take();
    if (this.options.hcl1 === true) this.stream.skipNewlines();
    const value = this.#expressions.expression();
    for (const { expression, depth } of descendantsOf(value))
      if (depth > OPERATIONS_MAX)
        fail(expression.range, "Too long", `An expression may chain at most ${OPERATIONS_MAX} operators and indexes.`);
    this.#lineEnd(`the value of "${name}"`);
    return { name, nameRange, value, range: rangeBetween(nameRange, value.range) };
  }

  #block(type: string, typeRange: Range): Block {
    const labels: { text: string; range: Range }[] = [];
    while (!this.stream.is("{")) {
      const { kind } = this.stream.peek();
      if (this.options.hcl1 === true && kind === "newline" && this.stream.nested(false, () => this.stream.is("{"))) {
        this.stream.skipNewlines();
        break;
      }
      if (kind !== "identifier" && kind !== "quoted") this.#noBlock(type);
      labels.push(this.#label());
    }
    const open = this.stream.range(this.stream.take());
    const body = this.stream.nested(true, () => this.body(open));
    this.stream.take();
    this.#lineEnd(`the block "${type}"`);
    return {
      type,
      typeRange,
      labels: labels.map((label) => label.text),
      labelRanges: labels.map((label) => label.range),
      body,
      headRange: rangeBetween(typeRange, labels.at(-1)?.range ?? typeRange),
    };
  }

  #noBlock(type: string): never {
    const token = this.stream.peek();
    return fail(
      this.stream.range(token),
      "Invalid block definition",
      `Expected "=" and a value, or "{" (after labels in quotes) after "${type}", not ${describeToken(token)}.`,
    );
  }

  /** Parses a bare or quoted label. Labels cannot contain interpolations. */
  #label(): { text: string; range: Range } {
    const token = this.stream.peek();
    const range = this.stream.range(token);
    if (token.kind === "identifier") return this.#expressions.name();
    this.stream.take();
    const inner = new TokenStream(this.stream.source, token.start, token.end, 0);
    const value = new ExpressionParser(inner).whole();
    if (value.kind !== "literal" || typeof value.value !== "string")
      fail(range, "Invalid label", "A label is plain text: templates like ${...} are not evaluated here.");
    return { text: value.value, range };
  }

  #lineEnd(what: string): void {
    const token = this.stream.peek();
    if (token.kind === "newline" || token.kind === "end" || token.text === "}") return;
    // HCL 1 allows a comma, or no separator at all, between the entries of a block.
    if (this.options.hcl1 === true) {
      if (this.stream.accept(",") !== undefined || token.kind === "identifier" || token.kind === "quoted") return;
    }
    fail(
      this.stream.range(token),
      "Missing newline",
      `Expected a new line after ${what}, not ${describeToken(token)}.`,
    );
  }
}
