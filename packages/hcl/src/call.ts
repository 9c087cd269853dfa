import { errorMessage } from "@steppe/shared";

import type { CallExpression } from "./ast.js";
import { fail, isTooDeep } from "./errors.js";
import type { FunctionContext, FunctionTable, HclFunction, Parameter, ParameterType } from "./function.js";
import { closestName } from "./closest-name.js";
import type { Range } from "./source.js";
import { elementsOf, isObject, toBool, toNumber, toText, typeName, type Value } from "./values.js";

interface Argument {
  readonly value: Value;
  readonly range: Range;
}

/** Converts an argument to a parameter's type. Each conversion returns undefined if the value does not fit. */
const CONVERSIONS: Record<ParameterType, (value: Value) => Value | undefined> = {
  any: (value) => value,
  string: toText,
  number: toNumber,
  bool: toBool,
  list: elementsOf,
  collection: (value) => elementsOf(value) ?? (isObject(value) ? value : undefined),
  object: (value) => (isObject(value) ? value : undefined),
};

const TYPE_NAMES: Record<ParameterType, string> = {
  any: "value",
  string: "string",
  number: "number",
  bool: "bool",
  list: "list or set",
  collection: "list, set or object",
  object: "object",
};

/** Checks the number and types of the arguments, then calls the function. */
export function callFunction(
  call: CallExpression,
  values: readonly Argument[],
  functions: FunctionTable,
  context: FunctionContext,
): Value {
  const entry = Object.hasOwn(functions, call.name) ? functions[call.name] : undefined;
  if (entry === undefined) {
    const near = closestName(call.name, Object.keys(functions));
    const hint = near === undefined ? "" : ` Did you mean "${near}"?`;
    return fail(call.nameRange, "Call to unknown function", `There is no function named "${call.name}".${hint}`);
  }
  checkCount(call, values, entry);
  const converted = values.map((argument, index) =>
    convert(argument, entry.parameters[index] ?? (entry.rest as Parameter), call.name),
  );
  try {
    return entry.call(converted, context);
  } catch (error) {
    const reason = isTooDeep(error) ? "a value is nested too deeply" : errorMessage(error).replace(/\.$/, "");
    const detail = `Call to function "${call.name}" failed: ${reason}.`;
    // The arguments may be long, so the error points only at the name and the opening parenthesis.
    const head = { ...call.nameRange, end: call.nameRange.end + 1 };
    return fail(head, "Error in function call", detail, error);
  }
}

function checkCount(call: CallExpression, values: readonly Argument[], entry: HclFunction): void {
  const maxCount = entry.parameters.length;
  const minCount = maxCount - (entry.optional ?? 0);
  const names = [...entry.parameters.map((one) => one.name), ...(entry.rest ? [`${entry.rest.name}...`] : [])];
  if (values.length < minCount)
    fail(call.range, "Not enough function arguments", `Expected ${call.name}(${names.join(", ")}).`);
  if (values.length > maxCount && entry.rest === undefined)
    fail(call.range, "Too many function arguments", `Expected ${call.name}(${names.join(", ")}).`);
}

function convert({ value, range }: Argument, parameter: Parameter, name: string): Value {
  if (value === null && parameter.nullable === true) return null;
  const nullRefused = value === null && parameter.type !== "any";
  const converted = nullRefused ? undefined : CONVERSIONS[parameter.type](value);
  if (converted !== undefined) return converted;
  return fail(
    range,
    "Invalid function argument",
    `Invalid value for "${parameter.name}" parameter of ${name}: ${TYPE_NAMES[parameter.type]} required, not ${typeName(value)}.`,
  );
}
