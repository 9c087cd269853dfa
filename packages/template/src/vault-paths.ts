// How the Vault paths in a job map to variables, in a cluster without Vault. Servers check jobs by these rules, and
// node agents render by them.
import type { Template } from "./ast.js";
import { findCalls } from "./calls.js";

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
export function vaultCalls(template: Template): VaultCall[] {
  return findCalls(template, VAULT_FUNCTIONS).map(({ name, texts }) => ({
    name,
    path: texts[0],
    hasArguments: texts.length > 1,
  }));
}
