import type { Command, Node, Operand, Pipe, Template } from "./ast.js";

export interface Call {
  readonly name: string;
  readonly line: number;
  /** The text of each argument. Undefined if only rendering can tell. For a text from `printf`, this is the format. */
  readonly texts: readonly (string | undefined)[];
}

/** Finds the calls of these functions without rendering the template. */
export function findCalls({ nodes, definitions, functions }: Template, names: ReadonlySet<string>): Call[] {
  if (![...names].some((name) => functions.has(name))) return [];
  return [nodes, ...definitions.values()].flatMap(callsInNodes).filter(({ name }) => names.has(name));
}

function callsInNodes(nodes: readonly Node[]): Call[] {
  return nodes.flatMap((node) => [
    ...("pipe" in node && node.pipe ? callsInPipe(node.pipe) : []),
    ...("body" in node ? [node.body, node.otherwise].flatMap(callsInNodes) : []),
  ]);
}

function callsInPipe({ commands, line }: Pipe): Call[] {
  return commands.flatMap((command, position) => {
    const nested = command.flatMap((operand) => (operand.kind === "pipe" ? callsInPipe(operand.pipe) : []));
    const [callee, ...operands] = command;
    if (callee?.kind !== "function") return nested;
    // The result of the previous command is the last argument.
    const piped = position > 0 ? [textOfCommand(commands[position - 1])] : [];
    const texts = [...operands.map(textOfOperand), ...piped];
    return [...nested, { name: callee.name, line, texts }];
  });
}

function textOfOperand(operand: Operand | undefined): string | undefined {
  if (operand?.kind === "pipe") return textOfCommand(operand.pipe.commands.at(-1));
  return operand?.kind === "literal" && typeof operand.value === "string" ? operand.value : undefined;
}

function textOfCommand([first, second]: Command = []): string | undefined {
  return textOfOperand(first?.kind === "function" && first.name === "printf" ? second : first);
}
