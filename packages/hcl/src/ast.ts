import type { Range } from "./source.js";

/** The contents of a file or a block: attributes by name, and blocks in source order. */
export interface Body {
  readonly range: Range;
  readonly attributes: ReadonlyMap<string, Attribute>;
  readonly blocks: readonly Block[];
}

export interface Attribute {
  readonly name: string;
  readonly nameRange: Range;
  readonly value: Expression;
  readonly range: Range;
}

export interface Block {
  readonly type: string;
  readonly typeRange: Range;
  readonly labels: readonly string[];
  readonly labelRanges: readonly Range[];
  readonly body: Body;
  /** The type and labels, without the body. Errors about the block point at this range. */
  readonly headRange: Range;
}

export type Expression =
  | { readonly kind: "literal"; readonly value: string | number | bigint | boolean | null; readonly range: Range }
  | { readonly kind: "template"; readonly parts: readonly TemplatePart[]; readonly range: Range }
  | { readonly kind: "tuple"; readonly items: readonly Expression[]; readonly range: Range }
  | { readonly kind: "object"; readonly items: readonly ObjectItem[]; readonly range: Range }
  | { readonly kind: "reference"; readonly name: string; readonly range: Range }
  | { readonly kind: "attribute"; readonly object: Expression; readonly name: string; readonly range: Range }
  | { readonly kind: "index"; readonly object: Expression; readonly key: Expression; readonly range: Range }
  | SplatExpression
  | { readonly kind: "unary"; readonly operator: "-" | "!"; readonly operand: Expression; readonly range: Range }
  | BinaryExpression
  | ConditionalExpression
  | CallExpression
  | ForExpression
  /** Kept in the tree because the object key `(name)` is a reference, while the bare key `name` is a literal. */
  | { readonly kind: "parentheses"; readonly inner: Expression; readonly range: Range };

export interface ObjectItem {
  readonly key: Expression;
  readonly value: Expression;
}

/** `list[*].name` or `list.*.name`. `each` is evaluated once per element, with `item` bound to that element. */
export interface SplatExpression {
  readonly kind: "splat";
  readonly object: Expression;
  readonly item: { readonly kind: "reference"; readonly name: string; readonly range: Range };
  readonly each: Expression;
  readonly range: Range;
}

export type BinaryOperator = "||" | "&&" | "==" | "!=" | "<" | "<=" | ">" | ">=" | "+" | "-" | "*" | "/" | "%";

export interface BinaryExpression {
  readonly kind: "binary";
  readonly operator: BinaryOperator;
  readonly left: Expression;
  readonly right: Expression;
  readonly range: Range;
}

export interface ConditionalExpression {
  readonly kind: "conditional";
  readonly condition: Expression;
  readonly yes: Expression;
  readonly no: Expression;
  readonly range: Range;
}

export interface CallExpression {
  readonly kind: "call";
  readonly name: string;
  readonly nameRange: Range;
  readonly arguments: readonly Expression[];
  /** `f(list...)`: the last argument is a list of arguments. */
  readonly expandLast: boolean;
  readonly range: Range;
}

export interface ForExpression {
  readonly kind: "for";
  readonly keyName: string | undefined;
  readonly valueName: string;
  readonly collection: Expression;
  /** Set only if the expression builds an object. */
  readonly resultKey: Expression | undefined;
  readonly resultValue: Expression;
  readonly condition: Expression | undefined;
  /** `=> value...`: values with the same key are grouped into a list. */
  readonly grouping: boolean;
  readonly range: Range;
}

export type TemplatePart =
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "interpolation"; readonly value: Expression; readonly range: Range }
  | {
      readonly kind: "if";
      readonly condition: Expression;
      readonly yes: readonly TemplatePart[];
      readonly no: readonly TemplatePart[];
    }
  | {
      readonly kind: "for";
      readonly keyName: string | undefined;
      readonly valueName: string;
      readonly collection: Expression;
      readonly body: readonly TemplatePart[];
      readonly range: Range;
    };
