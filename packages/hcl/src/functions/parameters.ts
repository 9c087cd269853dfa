import type { FunctionContext, HclFunction, Parameter, ParameterType } from "../function.js";
import type { Value } from "../values.js";

/** Maps each parameter type to its TypeScript type. */
interface ArgumentTypes {
  readonly any: Value;
  readonly string: string;
  readonly number: number;
  readonly bool: boolean;
  readonly list: readonly Value[];
  readonly collection: readonly Value[] | Readonly<Record<string, Value>>;
  readonly object: Readonly<Record<string, Value>>;
}

type Arguments<T extends Readonly<Record<string, ParameterType>>> = { [K in keyof T]: ArgumentTypes[T[K]] };

/** Defines a function with named parameters: `define({ text: "string" }, ({ text }) => text.trim())`. */
export function define<const T extends Readonly<Record<string, ParameterType>>>(
  parameters: T,
  call: (values: Arguments<T>, context: FunctionContext) => Value,
  optional = 0,
): HclFunction {
  const names = Object.keys(parameters);
  const list = names.map((name): Parameter => ({ name, type: parameters[name] as ParameterType }));
  return {
    parameters: list,
    optional,
    call: (values, context) =>
      call(Object.fromEntries(names.map((name, index) => [name, values[index]])) as unknown as Arguments<T>, context),
  };
}

/** Defines a variadic function whose arguments all have one type. */
export function defineRest<const T extends ParameterType>(
  name: string,
  type: T,
  call: (values: readonly ArgumentTypes[T][]) => Value,
): HclFunction {
  return {
    parameters: [],
    rest: { name, type, nullable: type === "any" },
    call: (values) => call(values as readonly ArgumentTypes[T][]),
  };
}
