import type { Value } from "./values.js";

export type ParameterType = "any" | "string" | "number" | "bool" | "list" | "collection" | "object";

export interface Parameter {
  readonly name: string;
  readonly type: ParameterType;
  readonly nullable?: boolean;
}

/** A function's access to the file system and the clock. */
export interface FunctionContext {
  /** The job file's directory. If it is absent, file system functions are disabled. */
  readonly directory?: string;
  readonly nowMs: () => number;
  /** Renders a template file with the given variables (`templatefile`). */
  readonly renderTemplate: (text: string, filename: string, variables: Readonly<Record<string, Value>>) => Value;
}

/** A built-in function. For bad arguments, `call` throws an Error that says what is wrong. */
export interface HclFunction {
  readonly parameters: readonly Parameter[];
  /** The variadic parameter, which takes any number of further arguments. */
  readonly rest?: Parameter;
  /** The number of trailing parameters that are optional. */
  readonly optional?: number;
  readonly call: (values: readonly Value[], context: FunctionContext) => Value;
}

export type FunctionTable = Readonly<Record<string, HclFunction>>;
