/** An operand in an action. `path` is the chain of fields read from it, such as `.A.B`. */
export type Operand =
  | { readonly kind: "literal"; readonly value: unknown }
  | { readonly kind: "dot"; readonly path: readonly string[] }
  | { readonly kind: "variable"; readonly name: string; readonly path: readonly string[] }
  | { readonly kind: "function"; readonly name: string; readonly path: readonly string[] }
  | { readonly kind: "pipe"; readonly pipe: Pipe; readonly path: readonly string[] };

/** One stage of a pipeline. With several operands, the first is a function or method and the rest are its arguments. */
export type Command = readonly Operand[];

export interface Pipe {
  readonly line: number;
  /** The variables that receive the result. A range can have two: the index and the element. */
  readonly variables: readonly string[];
  /** True for a declaration (`:=`), false for an assignment (`=`). */
  readonly declares: boolean;
  readonly commands: readonly Command[];
}

export type Node =
  | { readonly kind: "text"; readonly text: string }
  | { readonly kind: "action"; readonly pipe: Pipe }
  | {
      readonly kind: "if" | "with" | "range";
      readonly pipe: Pipe;
      readonly body: readonly Node[];
      readonly otherwise: readonly Node[];
    }
  | { readonly kind: "template"; readonly name: string; readonly pipe: Pipe | undefined; readonly line: number }
  | { readonly kind: "break" | "continue" };

export interface Template {
  readonly nodes: readonly Node[];
  /** The named templates from `define` and `block`. */
  readonly definitions: ReadonlyMap<string, readonly Node[]>;
  /** The functions that the template uses, each with the line of its first use. `scratch.Set` counts as one name. */
  readonly functions: ReadonlyMap<string, number>;
}
