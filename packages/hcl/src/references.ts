import type { Expression, TemplatePart } from "./ast.js";

/** A reference such as `var.name` in an expression. */
export interface Reference {
  readonly root: string;
  /** The attribute directly below the root; undefined for the bare root. */
  readonly attribute: string | undefined;
}

/** All references in an expression, those inside of loops and templates included. */
export function* referencesOf(expression: Expression): Generator<Reference> {
  if (expression.kind === "reference") yield { root: expression.name, attribute: undefined };
  else if (expression.kind === "attribute" && expression.object.kind === "reference")
    yield { root: expression.object.name, attribute: expression.name };
  else for (const child of childrenOf(expression)) yield* referencesOf(child);
}

/** Yields every subexpression with its depth. It does not recurse, so it is safe before the depth has been checked. */
export function* descendantsOf(expression: Expression): Generator<{ expression: Expression; depth: number }> {
  const stack = [{ expression, depth: 0 }];
  for (let next = stack.pop(); next !== undefined; next = stack.pop()) {
    yield next;
    for (const child of childrenOf(next.expression)) stack.push({ expression: child, depth: next.depth + 1 });
  }
}

function childrenOf(expression: Expression): readonly Expression[] {
  switch (expression.kind) {
    case "literal":
    case "reference":
      return [];
    case "template":
      return expression.parts.flatMap(partChildren);
    case "tuple":
      return expression.items;
    case "object":
      return expression.items.flatMap(({ key, value }) => [key, value]);
    case "attribute":
      return [expression.object];
    case "index":
      return [expression.object, expression.key];
    case "splat":
      return [expression.object, expression.each];
    case "unary":
      return [expression.operand];
    case "binary":
      return [expression.left, expression.right];
    case "conditional":
      return [expression.condition, expression.yes, expression.no];
    case "call":
      return expression.arguments;
    case "for":
      return [expression.collection, expression.resultKey, expression.resultValue, expression.condition].filter(
        (child) => child !== undefined,
      );
    case "parentheses":
      return [expression.inner];
  }
}

function partChildren(part: TemplatePart): Expression[] {
  switch (part.kind) {
    case "text":
      return [];
    case "interpolation":
      return [part.value];
    case "if":
      return [part.condition, ...part.yes.flatMap(partChildren), ...part.no.flatMap(partChildren)];
    case "for":
      return [part.collection, ...part.body.flatMap(partChildren)];
  }
}
