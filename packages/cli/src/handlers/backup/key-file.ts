// The one file that a team keeps off its machines: where the backups are, the credentials, and a private key.
import { createHmac, createPrivateKey, createPublicKey, type KeyObject } from "node:crypto";

import { writeDurably } from "@steppe/shared/small-file";
import type { BackupSecrets } from "@steppe/structs";

import { errors, fileReason } from "../../errors.js";
import { readText, refuseDash } from "../../file.js";
import type { Flags } from "../../flags.js";

const HEADING = "This file opens the backups of a Steppe cluster. Keep it secret, and off the cluster's machines.";

export type Place = Pick<BackupSecrets, "Repository" | "Environment">;

export interface KeyFile extends Place {
  readonly key: KeyObject;
}

export function keyPathOf(flags: Flags): string {
  refuseDash(flags.text("key"), "-key");
  return flags.text("key") ?? "backup.key";
}

/** A value is literal, apart from quotes around it: a password can contain `#` and `$`. */
function readVariables(path: string): Record<string, string> {
  const pairs = readText(path)
    .split("\n")
    .flatMap((line, at): [string, string][] => {
      if (/^\s*(#|$)/.test(line)) return [];
      const [, name, , value = ""] = /^(?:export\s+)?(\w+)\s*=\s*(["']?)(.*)\2$/.exec(line.trim()) ?? [];
      if (name === undefined) throw errors.file({ path, reason: `line ${at + 1} is not NAME=VALUE` });
      return [[name, value]];
    });
  return Object.fromEntries(pairs);
}

/** What `-repository` and `-env-file` say. */
export function givenPlace(flags: Flags): Partial<Place> {
  const [repository, file] = [flags.text("repository"), flags.text("env-file")];
  if (repository === "") throw errors.invalid({ reason: "-repository is empty" });
  return {
    ...(repository !== undefined && { Repository: repository.replace(/(?<=.)\/+$/, "") }),
    ...(file !== undefined && { Environment: readVariables(file) }),
  };
}

/** A reader of PEM skips the lines before the key, so the file also serves as a recovery key. */
export function readKeyFile(path: string): KeyFile {
  const text = readText(path);
  try {
    const { Repository, Environment } = JSON.parse(/^\{.*\}/m.exec(text)?.[0] ?? "") as Partial<Place>;
    if (typeof Repository === "string" && Environment) return { Repository, Environment, key: createPrivateKey(text) };
  } catch {
    // The parser's message would quote the credentials.
  }
  throw errors.file({ path, reason: "it is not the key file that `steppe setup backup` has written" });
}

export async function writeKeyFile(path: string, { Repository, Environment, key }: KeyFile): Promise<void> {
  const pem = key.export({ type: "pkcs8", format: "pem" }).toString();
  await writeDurably(path, [HEADING, JSON.stringify({ Repository, Environment }), pem].join("\n")).catch(
    (error: unknown) => {
      throw errors.unwritten({ path, reason: fileReason(error) }, error);
    },
  );
}

export const publicKeyOf = (key: KeyObject): string =>
  createPublicKey(key).export({ type: "spki", format: "der" }).toString("base64");

/** The cluster gets this and not the key, which also opens every later root key. */
export const seedOf = (key: KeyObject): string =>
  createHmac("sha256", key.export({ type: "pkcs8", format: "der" }))
    .update("repositories")
    .digest("hex");
