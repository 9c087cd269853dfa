// How the Vault paths in a job map to variables, in a cluster without Vault. Servers check jobs by these rules, and
// node agents render by them.
import type { Command, Node, Operand, Pipe, Template } from "./ast.js";

/** A call of a template function that reads from Vault. */
export interface VaultCall {
  readonly name: string;
  /** Undefined if only rendering can tell. For a path from `printf`, this is the format. */
  readonly path: string | undefined;
  /** The call has arguments after the path, which makes it a write. */
  readonly hasArguments: boolean;
}

const VAULT_FUNCTIONS: ReadonlySet<string> = new Set(["secret", "secrets", "pkiCert", "pkiSign"]);
/** The usual names of key/value mounts. Any path below them is a stored secret, even `secret/creds/db`. */
const KEY_VALUE_PATH = /^(secrets?|kv[^/]*|[^/]+\/data)\//;
const ENGINE_PATHS: readonly (readonly [pattern: RegExp, what: string])[] = [
  [/\/(creds|static-creds?|sts)\/[^/]+$/, "dynamic credentials"],
  [/\/(issue|sign)\/[^/]+$|^pki[^/]*\/(cert|issuer)\//, "a certificate"],
  [/^(auth|sys|identity)\//, "data about Vault itself"],
];

/** Splits off the query, and removes leading and trailing slashes. */
export function splitVaultPath(text: string): { path: string; query: string } {
  const [path = "", ...query] = text.trim().split("?");
  return { path: path.split("/").filter(Boolean).join("/"), query: query.join("?") };
}

/**
 * The variable that stands in for a Vault path: `kv/data/app` and `kv/app` are both `kv/app`. A character that a
 * variable's path cannot contain, such as a dot, becomes `~`.
 */
export function variableForVaultPath(text: string): string {
  return splitVaultPath(text)
    .path.replace(/^([^/]+)\/(?:data|metadata)(?=\/|$)/, "$1")
    .replace(/[^\w~/-]/g, "~");
}

/** Explains why no variable can stand in for the call. Undefined if one can. */
export function whyVaultIsNeeded({ name, path: text, hasArguments }: VaultCall): string | undefined {
  const { path, query } = splitVaultPath(text ?? "");
  let what: string | undefined;
  if (name === "pkiCert" || name === "pkiSign") what = "a certificate";
  else if (!KEY_VALUE_PATH.test(path)) what = ENGINE_PATHS.find(([pattern]) => pattern.test(path))?.[1];
  if (hasArguments) what ??= "the result of a write";
  if (/(^|&)version=(?!0(&|$))/.test(query)) what ??= "an earlier version of a secret";
  if (what === undefined) return undefined;
  return `${name}${text === undefined ? "" : ` "${text}"`} asks for ${what}, which only a Vault can give`;
}

/** Finds the calls of Vault's functions without rendering the template. */
export function vaultCalls({ nodes, definitions, functions }: Template): VaultCall[] {
  if (![...VAULT_FUNCTIONS].some((name) => functions.has(name))) return [];
  return [nodes, ...definitions.values()].flatMap(callsInNodes);
}

function callsInNodes(nodes: readonly Node[]): VaultCall[] {
  return nodes.flatMap((node) => [
    ...("pipe" in node && node.pipe ? callsInPipe(node.pipe) : []),
    ...("body" in node ? [node.body, node.otherwise].flatMap(callsInNodes) : []),
  ]);
}

function callsInPipe({ commands }: Pipe): VaultCall[] {
  return commands.flatMap((command, position) => {
    const nested = command.flatMap((operand) => (operand.kind === "pipe" ? callsInPipe(operand.pipe) : []));
    const [callee, ...operands] = command;
    if (callee?.kind !== "function" || !VAULT_FUNCTIONS.has(callee.name)) return nested;
    // The result of the previous command is the last argument.
    const piped = position > 0 ? [textOfCommand(commands[position - 1])] : [];
    const [path, ...rest] = [...operands.map(textOfOperand), ...piped];
    return [...nested, { name: callee.name, path, hasArguments: rest.length > 0 }];
  });
}

function textOfOperand(operand: Operand | undefined): string | undefined {
  if (operand?.kind === "pipe") return textOfCommand(operand.pipe.commands.at(-1));
  return operand?.kind === "literal" && typeof operand.value === "string" ? operand.value : undefined;
}

function textOfCommand([first, second]: Command = []): string | undefined {
  return textOfOperand(first?.kind === "function" && first.name === "printf" ? second : first);
}
