import type { BinaryOperator, Expression, ObjectItem } from "./ast.js";
import { fail } from "./errors.js";
import type { Token } from "./scanner.js";
import { type Range, rangeBetween, Source } from "./source.js";
import { parseTemplate } from "./template-parser.js";
import type { TemplateForm } from "./template-pieces.js";
import type { TokenStream } from "./token-stream.js";
import { numberOf } from "./values.js";

/** Binary operators, from lowest to highest precedence. */
const PRECEDENCE: readonly (readonly BinaryOperator[])[] = [
  ["||"],
  ["&&"],
  ["==", "!="],
  ["<", "<=", ">", ">="],
  ["+", "-"],
  ["*", "/", "%"],
];

const KEYWORDS = new Map<string, boolean | null>([
  ["true", true],
  ["false", false],
  ["null", null],
]);

/** Recursive descent over HCL's expression grammar. */
export class ExpressionParser {
  constructor(
    readonly stream: TokenStream,
    /** Whether an object may be written like the body of a block, as in HCL 1. */
    readonly isHcl1 = false,
  ) {}

  /** Parses one expression that must span the whole input. Newlines are ignored. */
  whole(): Expression {
    return this.stream.nested(false, () => {
      const expression = this.expression();
      this.end();
      return expression;
    });
  }

  end(): void {
    this.stream.nested(false, () => {
      if (this.stream.peek().kind !== "end") this.stream.unexpected("Expected the closing brace");
    });
  }

  expression(): Expression {
    const condition = this.#binary(0);
    if (this.stream.accept("?") === undefined) return condition;
    return this.stream.nested(false, () => {
      const yes = this.expression();
      this.stream.expect(":", 'Expected ":" between the two results of a conditional');
      const no = this.expression();
      return { kind: "conditional", condition, yes, no, range: rangeBetween(condition.range, no.range) };
    });
  }

  #binary(level: number): Expression {
    const operators = PRECEDENCE[level];
    if (operators === undefined) return this.#unary();
    let left = this.#binary(level + 1);
    for (;;) {
      const token = this.stream.peek();
      const operator = operators.find((one) => token.kind === "punctuation" && one === token.text);
      if (operator === undefined) return left;
      this.stream.take();
      const right = this.#binary(level + 1);
      left = { kind: "binary", operator, left, right, range: rangeBetween(left.range, right.range) };
    }
  }

  #unary(): Expression {
    const token = this.stream.accept("-") ?? this.stream.accept("!");
    if (token === undefined) return this.#traversals(this.#term());
    const operand = this.stream.nested(true, () => this.#unary());
    const range = rangeBetween(this.stream.range(token), operand.range);
    return { kind: "unary", operator: token.text as "-" | "!", operand, range };
  }

  #term(): Expression {
    const token = this.stream.peek();
    const range = this.stream.range(token);
    switch (token.kind) {
      case "number":
        this.stream.take();
        return { kind: "literal", value: numberOf(token.text), range };
      case "quoted":
        this.stream.take();
        return this.#template({ ...range, start: range.start + 1, end: range.end - 1 }, range, "quoted");
      case "heredoc":
        this.stream.take();
        return this.#heredoc(token, range);
      case "identifier":
        return this.#word();
      case "punctuation":
        if (token.text === "(") return this.#parentheses();
        if (token.text === "[") return this.#tuple();
        if (token.text === "{") return this.#object();
        break;
      case "newline":
      case "comment":
      case "end":
    }
    return this.stream.unexpected("Expected a value");
  }

  #heredoc(token: Token, range: Range): Expression {
    const start = token.start + token.text.indexOf("\n") + 1;
    const end = token.start + token.text.lastIndexOf("\n") + 1;
    const form = token.text.startsWith("<<-") ? "indentedHeredoc" : "heredoc";
    return this.#template({ ...range, start, end: Math.max(start, end) }, range, form);
  }

  #template(range: Range, whole: Range, form: TemplateForm): Expression {
    return parseTemplate({ range, whole, form, depth: this.stream.depth }, (stream) => new ExpressionParser(stream));
  }

  #word(): Expression {
    const token = this.stream.take();
    const range = this.stream.range(token);
    const keyword = KEYWORDS.get(token.text);
    if (keyword !== undefined && !this.stream.is("(")) return { kind: "literal", value: keyword, range };
    if (!this.stream.is("(")) return { kind: "reference", name: token.text, range };
    this.stream.take();
    return this.stream.nested(false, () => {
      const list: Expression[] = [];
      let expandLast = false;
      while (!this.stream.is(")")) {
        list.push(this.expression());
        expandLast = this.stream.accept("...") !== undefined;
        if (expandLast || this.stream.accept(",") === undefined) break;
      }
      const close = this.stream.expect(")", `Expected "," or ")" after an argument of ${token.text}`);
      return {
        kind: "call",
        name: token.text,
        nameRange: range,
        arguments: list,
        expandLast,
        range: rangeBetween(range, this.stream.range(close)),
      };
    });
  }

  #parentheses(): Expression {
    const open = this.stream.take();
    return this.stream.nested(false, () => {
      const inner = this.expression();
      const close = this.stream.expect(")", 'Expected ")"');
      return { kind: "parentheses", inner, range: rangeBetween(this.stream.range(open), this.stream.range(close)) };
    });
  }

  #tuple(): Expression {
    const open = this.stream.range(this.stream.take());
    return this.stream.nested(false, () => {
      if (this.#startsFor()) return this.#for(open, "]");
      const items: Expression[] = [];
      while (!this.stream.is("]")) {
        items.push(this.expression());
        if (this.stream.accept(",") === undefined) break;
      }
      const close = this.stream.expect("]", 'Expected "," or "]" after an element of a list');
      return { kind: "tuple", items, range: rangeBetween(open, this.stream.range(close)) };
    });
  }

  #object(): Expression {
    const open = this.stream.range(this.stream.take());
    if (this.stream.nested(false, () => this.#startsFor()))
      return this.stream.nested(false, () => this.#for(open, "}"));
    return this.stream.nested(true, () => {
      const items: ObjectItem[] = [];
      this.stream.skipNewlines();
      while (!this.stream.is("}")) {
        items.push(this.#objectItem());
        const separated = this.stream.peek().kind === "newline" || this.stream.accept(",") !== undefined;
        this.stream.skipNewlines();
        if (!separated && !(this.isHcl1 && this.#startsHcl1Key())) break;
      }
      const close = this.stream.expect("}", 'Expected a newline, "," or "}" after an entry of an object');
      return { kind: "object", items, range: rangeBetween(open, this.stream.range(close)) };
    });
  }

  /** Takes a bare name. In HCL 1 it may contain dots, as in `docker.volumes.enabled`. */
  name(): { text: string; range: Range } {
    const first = this.stream.take();
    let last = first;
    const continues = ({ start, kind, text }: Token): boolean =>
      start === last.end && (kind === "identifier" || kind === "number" || text === "." || text === "-");
    while (this.isHcl1 && continues(this.stream.peek())) last = this.stream.take();
    const range = rangeBetween(this.stream.range(first), this.stream.range(last));
    return { text: this.stream.source.text.slice(first.start, last.end), range };
  }

  #startsHcl1Key(): boolean {
    return ["identifier", "quoted"].includes(this.stream.peek().kind);
  }

  /** `KEY = VALUE`, or `KEY LABEL... { ... }`, which is an object for each label. */
  #hcl1Item(): ObjectItem {
    const name = this.stream.peek().kind === "identifier" ? this.name() : undefined;
    const key: Expression = name ? { kind: "literal", value: name.text, range: name.range } : this.expression();
    if (this.stream.accept("=") ?? this.stream.accept(":")) {
      this.stream.skipNewlines();
      return { key, value: this.expression() };
    }
    if (this.stream.is("{")) return { key, value: this.expression() };
    if (!this.#startsHcl1Key()) this.stream.unexpected('Expected "=" after the key of an object');
    const item = this.stream.nested(true, () => this.#hcl1Item());
    return { key, value: { kind: "object", items: [item], range: rangeBetween(item.key.range, item.value.range) } };
  }

  #objectItem(): ObjectItem {
    if (this.isHcl1 && this.#startsHcl1Key()) return this.#hcl1Item();
    const word = this.stream.peek();
    const key = this.expression();
    if (key.kind === "attribute" || key.kind === "index")
      fail(
        key.range,
        "Ambiguous attribute key",
        "Put it in quotes to use it literally, or in parentheses to evaluate it.",
      );
    if (this.stream.accept("=") === undefined && this.stream.accept(":") === undefined)
      this.stream.unexpected('Expected "=" after the key of an object');
    const value = this.expression();
    // A bare word as a key is a literal name, even `null`.
    const isWord = word.kind === "identifier" && (key.kind === "reference" || key.kind === "literal");
    return { key: isWord ? { kind: "literal", value: word.text, range: key.range } : key, value };
  }

  #startsFor(): boolean {
    return this.stream.is("for") && this.stream.peek(1).kind === "identifier";
  }

  /** Parses `KEY, VALUE in COLLECTION`. The caller has already consumed `for`. */
  forIntroduction(): { keyName: string | undefined; valueName: string; collection: Expression } {
    const first = this.stream.expectKind("identifier", 'Expected a name after "for"').text;
    const second = this.stream.accept(",") && this.stream.expectKind("identifier", "Expected a name after the comma");
    this.stream.expect("in", 'Expected "in" after the variables of a for expression');
    const collection = this.expression();
    return { keyName: second && first, valueName: second?.text ?? first, collection };
  }

  #for(open: Range, closing: "]" | "}"): Expression {
    this.stream.take();
    const introduction = this.forIntroduction();
    this.stream.expect(":", 'Expected ":" after the collection of a for expression');
    const first = this.expression();
    let resultValue = first;
    if (closing === "}") {
      this.stream.expect("=>", 'Expected "=>" between key and value: a for expression in braces produces an object');
      resultValue = this.expression();
    }
    const grouping = closing === "}" && this.stream.accept("...") !== undefined;
    const condition = this.stream.accept("if") && this.expression();
    const close = this.stream.expect(closing, `Expected "${closing}" at the end of a for expression`);
    const range = rangeBetween(open, this.stream.range(close));
    const resultKey = closing === "}" ? first : undefined;
    return { kind: "for", ...introduction, resultKey, resultValue, condition, grouping, range };
  }

  /** Parses the accessors after a term: `.name`, `.0`, `[key]`, `[*]` and `.*`. */
  #traversals(start: Expression): Expression {
    let value = start;
    for (;;) {
      const next = this.#traversal(value, true);
      if (next === undefined) return value;
      value = next;
    }
  }

  #traversal(object: Expression, indexes: boolean): Expression | undefined {
    if (this.stream.accept(".") !== undefined) return this.#dot(object);
    if (!indexes || !this.stream.is("[")) return undefined;
    this.stream.take();
    return this.stream.nested(false, () => {
      const star = this.stream.accept("*");
      const key = star ? undefined : this.expression();
      const close = this.stream.expect("]", 'Expected "]" after an index');
      const range = rangeBetween(object.range, this.stream.range(close));
      return key === undefined ? this.#splat(object, range, true) : { kind: "index", object, key, range };
    });
  }

  #dot(object: Expression): Expression {
    const token = this.stream.peek();
    const range = rangeBetween(object.range, this.stream.range(token));
    if (token.kind === "identifier") {
      this.stream.take();
      return { kind: "attribute", object, name: token.text, range };
    }
    if (token.kind === "number") {
      this.stream.take();
      // In `list.0.1` the scanner reads `0.1` as one number. Split it into two indexes.
      return token.text.split(".").reduce<Expression>((value, digits) => {
        return { kind: "index", object: value, key: { kind: "literal", value: Number(digits), range }, range };
      }, object);
    }
    if (this.stream.accept("*")) return this.#splat(object, range, false);
    return this.stream.unexpected("Expected the name of an attribute after the dot");
  }

  /** `[*]` applies all following accessors to each element. `.*` applies only the attribute accesses. */
  #splat(object: Expression, range: Range, full: boolean): Expression {
    const item = { kind: "reference", name: "[*]", range } as const;
    let each: Expression = item;
    for (;;) {
      const next = this.stream.nested(true, () => this.#traversal(each, full));
      if (next === undefined) break;
      each = next;
    }
    return { kind: "splat", object, item, each, range: rangeBetween(range, each.range) };
  }
}

/** Parses a whole string as a template, as `templatefile` needs. */
export function parseTemplateText(text: string, filename: string): Expression {
  const range = { source: new Source(text, filename), start: 0, end: text.length };
  return parseTemplateIn(range, range);
}

/** Parses part of a source as a template. Errors point at `whole`. */
export function parseTemplateIn(range: Range, whole: Range): Expression {
  return parseTemplate({ range, whole, form: "heredoc", depth: 0 }, (stream) => new ExpressionParser(stream));
}
