import { errorMessage, SteppeError } from "@steppe/shared";

import type { Command, Node, Operand, Pipe, Template } from "./ast.js";
import { templateErrors } from "./errors.js";
import { OwnSyntax } from "./own-syntax.js";
import { entriesOf, fieldOf, isTrue, Mapping, MISSING, textOf } from "./values.js";

/** A function that templates can call. Its arguments are evaluated before the call. */
export type TemplateFunction = (...args: unknown[]) => unknown;

export interface EvaluationOptions {
  readonly functions: Readonly<Record<string, TemplateFunction>>;
  /** If true, a missing map key is an error instead of `<no value>`. */
  readonly missingKeyFails: boolean;
  /** The initial value of dot. Omit it if the template gets all its data from functions. */
  readonly data?: unknown;
  /** Gets the output piece by piece. `isData`: an action has written it, and the template has not quoted it. */
  readonly onOutput?: ((text: string, isData: boolean) => void) | undefined;
}

const STEPS_MAX = 1_000_000;
const BYTES_MAX = 16 * 1024 * 1024;
const CALL_DEPTH_MAX = 100;

type Flow = "next" | "break" | "continue";

/** Renders a template. @throws `evaluation`, `unknownFunction`, `missingKey`, `tooMuch` */
export function evaluate(template: Template, options: EvaluationOptions): string {
  return new Evaluation(template, options).run();
}

/** The variables of a block, linked to those of the enclosing blocks. */
class Scope {
  readonly #values = new Map<string, unknown>();
  readonly #outer: Scope | undefined;

  constructor(outer?: Scope) {
    this.#outer = outer;
  }

  find(name: string): Scope | undefined {
    return this.#values.has(name) ? this : this.#outer?.find(name);
  }

  get(name: string): unknown {
    return this.#values.get(name);
  }

  set(name: string, value: unknown): void {
    this.#values.set(name, value);
  }
}

class Evaluation {
  readonly #template: Template;
  readonly #options: EvaluationOptions;
  readonly #functions: Readonly<Record<string, TemplateFunction>>;
  readonly #ownSyntax: OwnSyntax | undefined;
  readonly #result: string[] = [];
  #output = this.#result;
  #bytes = 0;
  #steps = 0;
  #callDepth = 0;

  constructor(template: Template, options: EvaluationOptions) {
    this.#template = template;
    this.#options = options;
    this.#ownSyntax = options.onOutput && new OwnSyntax();
    this.#functions = {
      ...options.functions,
      executeTemplate: (name, data = null, ...more) => {
        if (more.length > 0) throw new Error(`expected 1 or 2 arguments, got ${more.length + 2}`);
        return this.#execute(textOf(name), data);
      },
    };
  }

  run(): string {
    const { data = null } = this.#options;
    // An unknown function is an error even in a branch that is never executed.
    const isKnown = (name: string): boolean =>
      SHORT_CIRCUIT_FUNCTIONS.has(name) || Object.hasOwn(this.#functions, name);
    for (const [name, line] of this.#template.functions)
      if (!isKnown(name)) throw templateErrors.unknownFunction({ line, name: name.split(".")[0] ?? name });
    this.#list(this.#template.nodes, data, rootScope(data));
    return this.#output.join("");
  }

  #list(nodes: readonly Node[], dot: unknown, scope: Scope): Flow {
    for (const node of nodes) {
      const flow = this.#node(node, dot, scope);
      if (flow !== "next") return flow;
    }
    return "next";
  }

  #node(node: Node, dot: unknown, scope: Scope): Flow {
    this.#countStep();
    switch (node.kind) {
      case "text":
        this.#write(node.text);
        return "next";
      case "action": {
        const value = this.#pipe(node.pipe, dot, scope);
        // An assignment produces no output.
        if (node.pipe.variables.length === 0) this.#write(textOf(value), !this.#ownSyntax?.has(value));
        return "next";
      }
      case "if": {
        const inner = new Scope(scope);
        const nodes = isTrue(this.#pipe(node.pipe, dot, inner)) ? node.body : node.otherwise;
        return this.#list(nodes, dot, inner);
      }
      case "with": {
        const inner = new Scope(scope);
        const value = this.#pipe(node.pipe, dot, inner);
        return isTrue(value) ? this.#list(node.body, value, inner) : this.#list(node.otherwise, dot, inner);
      }
      case "range":
        return this.#range(node, dot, scope);
      case "template":
        this.#call(node, dot, scope);
        return "next";
      case "break":
      case "continue":
        return node.kind;
    }
  }

  #range(node: Extract<Node, { kind: "if" | "with" | "range" }>, dot: unknown, scope: Scope): Flow {
    const { pipe, body, otherwise } = node;
    const value = this.#value(pipe, dot, scope);
    const entries = value === null || value === MISSING ? [] : entriesOf(value);
    if (entries === undefined)
      throw templateErrors.evaluation({ line: pipe.line, reason: `range can't iterate over ${textOf(value)}` });
    if (entries.length === 0) return this.#list(otherwise, dot, new Scope(scope));
    for (const [key, item] of entries) {
      const inner = new Scope(scope);
      const [first, second] = pipe.variables;
      // A single variable receives the element. With two, the first receives the index.
      const assign = (name: string, what: unknown): void =>
        pipe.declares ? inner.set(name, what) : this.#assign(name, what, scope, pipe.line);
      if (first !== undefined) assign(first, second === undefined ? item : key);
      if (second !== undefined) assign(second, item);
      if (this.#list(body, item, inner) === "break") break;
    }
    return "next";
  }

  #call(node: Extract<Node, { kind: "template" }>, dot: unknown, scope: Scope): void {
    const argument = node.pipe ? this.#pipe(node.pipe, dot, scope) : null;
    this.#runDefined(node.name, argument, node.line);
  }

  #runDefined(name: string, argument: unknown, line: number): void {
    const nodes = this.#template.definitions.get(name);
    if (!nodes) throw templateErrors.evaluation({ line, reason: `template ${JSON.stringify(name)} not defined` });
    if (++this.#callDepth > CALL_DEPTH_MAX)
      throw templateErrors.evaluation({ line, reason: "templates call each other too deeply" });
    this.#list(nodes, argument, rootScope(argument));
    this.#callDepth--;
  }

  /** Implements `executeTemplate`: renders a named template to a string, so that the result can be piped. */
  #execute(name: string, argument: unknown): string {
    const before = this.#output;
    this.#output = [];
    try {
      this.#runDefined(name, argument, 1);
      return this.#output.join("");
    } finally {
      this.#output = before;
    }
  }

  #pipe(pipe: Pipe, dot: unknown, scope: Scope): unknown {
    const value = this.#value(pipe, dot, scope);
    for (const name of pipe.variables) {
      if (pipe.declares) scope.set(name, value);
      else this.#assign(name, value, scope, pipe.line);
    }
    return value;
  }

  #assign(name: string, value: unknown, scope: Scope, line: number): void {
    const found = scope.find(name);
    if (!found) throw templateErrors.evaluation({ line, reason: `undefined variable $${name}` });
    found.set(name, value);
  }

  #value(pipe: Pipe, dot: unknown, scope: Scope): unknown {
    let value: unknown = NO_PIPED_VALUE;
    for (const command of pipe.commands) value = this.#command(command, value, dot, scope, pipe.line);
    return value;
  }

  /** `last` is the result of the previous pipeline stage. It becomes the last argument. */
  #command(command: Command, last: unknown, dot: unknown, scope: Scope, line: number): unknown {
    this.#countStep();
    const [first, ...rest] = command as [Operand, ...Operand[]];
    const piped = last === NO_PIPED_VALUE ? [] : [last];
    if (first.kind === "function") {
      const functions = this.#functions;
      // A dotted function such as `scratch.Set` is listed in the table under its full name.
      const method = `${first.name}.${first.path[0]}`;
      const [name, path] = Object.hasOwn(functions, method) ? [method, first.path.slice(1)] : [first.name, first.path];
      const found = Object.hasOwn(functions, name) ? functions[name] : undefined;
      const lazy = SHORT_CIRCUIT_FUNCTIONS.has(first.name);
      if (!found && !lazy) throw templateErrors.unknownFunction({ line, name: first.name });
      if (lazy) return this.#fields(this.#shortCircuit(name === "and", rest, piped, dot, scope, line), path, line);
      const args = [...rest.map((operand) => this.#operand(operand, dot, scope, line)), ...piped];
      const value = this.#apply(found as TemplateFunction, args, line);
      this.#ownSyntax?.noteCall(name, args, value);
      return this.#fields(value, path, line);
    }
    if (first.kind !== "literal") {
      const found = this.#resolve(first, dot, scope, line);
      // The operand is a method of a value, such as a time's `Format`.
      if (typeof found === "function") {
        const args = [...rest.map((operand) => this.#operand(operand, dot, scope, line)), ...piped];
        return this.#apply(found as TemplateFunction, args, line);
      }
      if (rest.length + piped.length === 0) return found;
    }
    if (rest.length + piped.length > 0) {
      const reason = first.kind === "literal" ? "can't give argument to non-function" : "only functions take arguments";
      throw templateErrors.evaluation({ line, reason });
    }
    if (first.kind === "literal" && first.value === null)
      throw templateErrors.evaluation({ line, reason: "nil is not a command" });
    return first.kind === "literal" ? this.#resolve(first, dot, scope, line) : null;
  }

  #apply(call: TemplateFunction, args: readonly unknown[], line: number): unknown {
    if (args.length < call.length) {
      const reason = `wrong number of arguments: expected ${call.length}, got ${args.length}`;
      throw templateErrors.evaluation({ line, reason });
    }
    try {
      return call(...args);
    } catch (error) {
      if (error instanceof SteppeError && error.code !== "evaluation") throw error;
      throw templateErrors.evaluation({ line, reason: errorMessage(error) }, error);
    }
  }

  #shortCircuit(
    and: boolean,
    operands: readonly Operand[],
    piped: readonly unknown[],
    dot: unknown,
    scope: Scope,
    line: number,
  ): unknown {
    let value: unknown = null;
    for (const operand of operands) {
      value = this.#operand(operand, dot, scope, line);
      if (isTrue(value) !== and) return value;
    }
    return piped.length > 0 ? piped[0] : value;
  }

  #operand(operand: Operand, dot: unknown, scope: Scope, line: number): unknown {
    const found = this.#resolve(operand, dot, scope, line);
    return typeof found === "function" ? this.#apply(found as TemplateFunction, [], line) : found;
  }

  /** Resolves an operand to a value, or to a method that has not been called yet. */
  #resolve(operand: Operand, dot: unknown, scope: Scope, line: number): unknown {
    switch (operand.kind) {
      case "literal":
        this.#ownSyntax?.add(operand.value);
        return operand.value;
      case "dot":
        return this.#fields(dot, operand.path, line);
      case "variable": {
        const found = scope.find(operand.name);
        if (!found) throw templateErrors.evaluation({ line, reason: `undefined variable $${operand.name}` });
        return this.#fields(found.get(operand.name), operand.path, line);
      }
      case "function":
        return this.#command([operand], NO_PIPED_VALUE, dot, scope, line);
      case "pipe":
        return this.#fields(this.#pipe(operand.pipe, dot, scope), operand.path, line);
    }
  }

  #fields(start: unknown, path: readonly string[], line: number): unknown {
    let value = start;
    let container: unknown;
    for (const name of path) {
      if (typeof value === "function") value = this.#apply(value as TemplateFunction, [], line);
      if (value === MISSING || value === null) {
        if (this.#options.missingKeyFails) throw templateErrors.missingKey({ line, key: name });
        // As in Go, any field of nil template data is `<no value>`, but a field of a nil map entry is an error.
        if (container instanceof Mapping)
          throw templateErrors.evaluation({ line, reason: `nil pointer evaluating interface {}.${name}` });
        value = MISSING;
        continue;
      }
      const found = fieldOf(value, name);
      if (found === undefined)
        throw templateErrors.evaluation({ line, reason: `can't evaluate field ${name} of ${textOf(value)}` });
      if (found === MISSING && this.#options.missingKeyFails) throw templateErrors.missingKey({ line, key: name });
      [container, value] = [value, found];
    }
    return value;
  }

  #write(text: string, isData = false): void {
    this.#bytes += text.length;
    if (this.#bytes > BYTES_MAX) throw templateErrors.tooMuch({ limit: STEPS_MAX, bytes: BYTES_MAX });
    this.#output.push(text);
    if (this.#output === this.#result) this.#options.onOutput?.(text, isData);
  }

  #countStep(): void {
    if (++this.#steps > STEPS_MAX) throw templateErrors.tooMuch({ limit: STEPS_MAX, bytes: BYTES_MAX });
  }
}

/** These functions evaluate their arguments lazily. */
const SHORT_CIRCUIT_FUNCTIONS = new Set(["and", "or"]);
const NO_PIPED_VALUE = Symbol("nothing is piped");

/** Creates a template's outermost scope, in which `$` is the template's argument. */
function rootScope(value: unknown): Scope {
  const scope = new Scope();
  scope.set("", value);
  return scope;
}
