import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { errorMessage, isUUID, type Random } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { errors } from "../errors/index.js";

/** The node's ID and secret. The secret authenticates its requests and must never be logged. */
export interface NodeIdentity {
  nodeId: string;
  secretId: string;
}

/**
 * Reads the identity from `directory`, or creates it on a node's first start. Both files are private to the agent's
 * user and are synced before use, because a node that lost its ID would register as a different node.
 */
export async function loadIdentity(directory: string, random: Random): Promise<NodeIdentity> {
  await mkdir(directory, { recursive: true, mode: 0o711 });
  const [idFile, secretFile] = [path.join(directory, "client-id"), path.join(directory, "secret-id")];
  // The servers would refuse a new secret for a known ID. The secret is written first, so no crash leaves this state.
  if (existsSync(idFile) && !existsSync(secretFile))
    throw errors.identityUnreadable({ file: secretFile, reason: "it is missing", remedy: remedy(directory) });
  const secretId = await loadId(secretFile, random);
  return { nodeId: await loadId(idFile, random), secretId };
}

const remedy = (directory: string): string =>
  `Restore it from a backup, or delete client-id, secret-id and state/node-identity.jwt in ${directory}: ` +
  "the machine then joins as a new node, and stops the old node's tasks";

/** Whether a node has run with this directory before. */
export const hasIdentity = (directory: string): boolean => existsSync(path.join(directory, "client-id"));

async function loadId(file: string, random: Random): Promise<string> {
  const text = (await readIdentityFile(file))?.trim();
  if (text === undefined) {
    const id = random.uuid();
    await writeDurably(file, id);
    return id;
  }
  // A damaged file must not silently turn this machine into a new node while its tasks still run.
  if (!isUUID(text))
    throw errors.identityUnreadable({ file, reason: "not a UUID", remedy: remedy(path.dirname(file)) });
  return text;
}

/** Reads a file of the node's identity. Undefined if it does not exist. @throws `identityUnreadable` */
export async function readIdentityFile(file: string): Promise<string | undefined> {
  try {
    return await readIfExists(file);
  } catch (error) {
    throw errors.identityUnreadable(
      { file, reason: errorMessage(error), remedy: "Check its owner and its disk" },
      error,
    );
  }
}
