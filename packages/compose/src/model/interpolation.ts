import { type Budget, DEPTH_MAX } from "./limits.js";
import { FatalProblem, type Location, printable, type Report } from "./problems.js";
import { type Node, textOf } from "./tree.js";

export type LookUp = (name: string) => string | undefined;

export interface InterpolationContext {
  readonly lookUp: LookUp;
  readonly report: Report;
  readonly budget: Budget;
  /** For env files, where what looks like a name may be the rest of a password with a dollar sign. */
  readonly hidesNames?: boolean;
}

/** Replaces the variables in all texts of a tree. Keys stay as they are. */
export function interpolateTree(node: Node, context: InterpolationContext): Node {
  const { value } = node;
  if (Array.isArray(value)) return { ...node, value: value.map((item) => interpolateTree(item, context)) };
  if (value instanceof Map)
    return { ...node, value: new Map([...value].map(([key, child]) => [key, interpolateTree(child, context)])) };
  return textOf(node).includes("$") ? { ...node, ...interpolate(textOf(node), node, context) } : node;
}

export interface Interpolated {
  readonly value: string;
  readonly isInterpolated: boolean;
  readonly isInvalid: boolean;
}

/** Replaces `$A`, `${A}`, `$$`, and `${A:-text}` with its relatives `-`, `:+`, `+`, `:?` and `?`. */
export function interpolate(template: string, at: Location, context: InterpolationContext): Interpolated {
  const { lookUp, report, budget } = context;
  let isInterpolated = false;
  let isInvalid = false;

  function use(name: string, value: string | undefined): string {
    if (value === undefined) {
      const advice = "Set it in the environment or in `.env`, or write `$$` for a dollar sign.";
      const subject = context.hidesNames === true ? "A variable in this value" : `The variable ${printable(name)}`;
      report.warn(
        at,
        `${subject} is not set, and is read as empty. ${advice}`,
        context.hidesNames === true ? undefined : `unset ${name}`,
      );
    }
    if (value === undefined || value === "") return "";
    budget.spend(at, 0, value.length);
    isInterpolated = true;
    return value;
  }

  function evaluate({ name, operator, argument }: Expression, depth: number): string {
    budget.spend(at, 1, argument.length);
    const value = lookUp(name);
    const isPresent = value !== undefined && (value !== "" || !operator.startsWith(":"));
    if (operator.endsWith("+")) return isPresent ? expand(argument, depth + 1) : "";
    if (operator === "" || isPresent) return use(name, value);
    if (operator.endsWith("-")) return expand(argument, depth + 1);
    isInvalid = true;
    const state = value === undefined ? "is not set" : "is empty";
    const reason = argument === "" ? "" : ` (${printable(argument)})`;
    const message = `The required variable ${printable(name)} ${state}${reason}. Set it in the environment or in \`.env\`.`;
    report.refuse(at, message, `required ${name}`);
    return "";
  }

  function expand(text: string, depth: number): string {
    if (depth > DEPTH_MAX) throw new FatalProblem(at, `Variables are nested too deeply: the limit is ${DEPTH_MAX}.`);
    let result = "";
    let position = 0;
    for (let dollar = text.indexOf("$"); dollar !== -1; dollar = text.indexOf("$", position)) {
      result += text.slice(position, dollar);
      const expression = parseExpression(text, dollar + 1);
      if (expression !== undefined) {
        result += evaluate(expression, depth);
        position = expression.end;
      } else if (text[dollar + 1] === "{") {
        isInvalid = true;
        report.refuse(at, "`${` must begin `${NAME}` or `${NAME:-default}`. Write `$$` for a dollar sign.");
        return result;
      } else {
        result += "$";
        position = dollar + (text[dollar + 1] === "$" ? 2 : 1);
      }
    }
    return result + text.slice(position);
  }

  const value = expand(template, 0);
  return { value, isInterpolated, isInvalid };
}

/** For the message about a wrong value, whose cause is often an unset variable. */
export function variablesHint(node: Node | undefined): string {
  const names = new Set(node?.written?.replaceAll("$$", "").match(/(?<=\$\{?)[A-Za-z_]\w*/g));
  return names.size === 0 ? "" : ` Check the variable${names.size > 1 ? "s" : ""} ${printable([...names].join(", "))}.`;
}

interface Expression {
  readonly name: string;
  readonly operator: string;
  readonly argument: string;
  readonly end: number;
}

const EXPRESSION_START = /([A-Za-z_]\w*)|\{([A-Za-z_]\w*)(?:\}|(:?[-+?]))/y;

/** Parses what follows a dollar sign. */
function parseExpression(text: string, start: number): Expression | undefined {
  EXPRESSION_START.lastIndex = start;
  const match = EXPRESSION_START.exec(text);
  if (match === null) return undefined;
  const [head, bareName, name = bareName ?? "", operator] = match;
  const headEnd = start + head.length;
  if (operator === undefined) return { name, operator: "", argument: "", end: headEnd };
  const close = closingBrace(text, headEnd);
  return close === undefined ? undefined : { name, operator, argument: text.slice(headEnd, close), end: close + 1 };
}

/** The brace that balances an open one, or else the last one of the line. */
function closingBrace(text: string, start: number): number | undefined {
  let open = 1;
  let last: number | undefined;
  for (let at = start; at < text.length && text[at] !== "\n" && open > 0; at++) {
    if (text[at] === "{") {
      open++;
      // Compose counts `{{` as one brace.
      if (text[at + 1] === "{") at++;
    }
    if (text[at] !== "}") continue;
    open--;
    last = at;
  }
  return last;
}
