// A context is a cluster's address, authority and token, stored under a name for one user.
import { existsSync, readdirSync } from "node:fs";
import { mkdir, rm } from "node:fs/promises";
import { homedir } from "node:os";
import { join } from "node:path";

import { defineErrors, isRecord } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import { readText } from "./file.js";

const errors = defineErrors({
  contextName: { message: "a context's name has at most 64 letters, digits, dots, hyphens and underscores" },
  noContext: { message: 'there is no context "{name}": `steppe context list` shows the stored ones' },
  tokenFileMissing: {
    message:
      "the agent has not written {path} yet: check with `systemctl status steppe` that it runs. If this machine is no longer a server, run `steppe context delete {name}`",
  },
  contextDamaged: { message: "{path} is damaged: run `steppe context delete {name}`, and add the context again" },
});

export interface Context {
  readonly name: string;
  /** The URLs of agents of one cluster. A command uses the first that accepts a connection. */
  readonly addresses: readonly string[];
  /** Values of general flags, by the flag's name. */
  readonly flags: Readonly<Record<string, string | undefined>>;
  /** A file in which a server's agent keeps the token. */
  readonly tokenFile?: string;
  /** Set if commands update the stored authority from the cluster, and with `addresses` the addresses too. */
  readonly refresh?: { readonly addresses: boolean; readonly lastMs: number };
}

const directory = (): string => join(process.env["XDG_CONFIG_HOME"] || join(homedir(), ".config"), "steppe/contexts");
const currentFile = (): string => join(directory(), "current");

/** @throws `contextName` */
export function contextFile(name: string, extension: "json" | "pem" = "json"): string {
  if (!/^\w[\w.-]{0,63}$/.test(name)) throw errors.contextName();
  return join(directory(), `${name}.${extension}`);
}

export const contextNames = (): string[] =>
  (existsSync(directory()) ? readdirSync(directory()) : [])
    .flatMap((file) => /^(\w.*)\.json$/.exec(file)?.[1] ?? [])
    .sort();

/** The context that STEPPE_CONTEXT or `steppe context use` has selected. */
export const currentContextName = (): string | undefined => process.env["STEPPE_CONTEXT"]?.trim() || storedSelection();

function storedSelection(): string | undefined {
  try {
    return readText(currentFile()).trim() || undefined;
  } catch {
    // No context is selected, or the user has no home directory.
    return undefined;
  }
}

/** @throws `noContext`, `contextDamaged` */
export function readContext(name: string): Context {
  const path = contextFile(name);
  if (!existsSync(path)) throw errors.noContext({ name });
  const text = readText(path);
  try {
    const stored = JSON.parse(text) as Context;
    const texts = [stored.addresses[0], ...stored.addresses, ...Object.values(stored.flags)];
    if (isRecord(stored.flags) && texts.every((value) => typeof value === "string")) return { ...stored, name };
  } catch {
    // The parser's message could quote the token.
  }
  throw errors.contextDamaged({ path, name });
}

/** @throws `tokenFileMissing` */
export function readTokenFile({ name, tokenFile }: Context): string | undefined {
  if (tokenFile === undefined) return undefined;
  if (!existsSync(tokenFile)) throw errors.tokenFileMissing({ name, path: tokenFile });
  return readText(tokenFile).trim();
}

/** Stores a context, and a copy of its authority's certificates if they are given. */
export async function writeContext({ name, ...context }: Context, authority?: string): Promise<void> {
  const caFile = contextFile(name, "pem");
  await mkdir(directory(), { recursive: true, mode: 0o700 });
  if (authority !== undefined) await writeDurably(caFile, authority, { isShared: true });
  const flags = { ...context.flags, ...(authority !== undefined && { "ca-cert": caFile }) };
  await writeDurably(contextFile(name), `${JSON.stringify({ ...context, flags }, null, 2)}\n`, { isShared: true });
}

export const selectContext = (name: string | undefined): Promise<void> =>
  name === undefined
    ? rm(currentFile(), { force: true })
    : writeDurably(currentFile(), `${name}\n`, { isShared: true });

/** @throws `noContext` */
export async function deleteContext(name: string): Promise<void> {
  if (!existsSync(contextFile(name))) throw errors.noContext({ name });
  if (storedSelection() === name) await selectContext(undefined);
  for (const extension of ["pem", "json"] as const) await rm(contextFile(name, extension), { force: true });
}
