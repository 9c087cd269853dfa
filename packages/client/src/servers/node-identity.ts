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
  return {
    nodeId: await loadId(path.join(directory, "client-id"), random),
    secretId: await loadId(path.join(directory, "secret-id"), random),
  };
}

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
  if (!isUUID(text)) throw errors.identityUnreadable({ file, reason: "not a UUID" });
  return text;
}

/** Reads a file of the node's identity. Undefined if it does not exist. @throws `identityUnreadable` */
export async function readIdentityFile(file: string): Promise<string | undefined> {
  try {
    return await readIfExists(file);
  } catch (error) {
    throw errors.identityUnreadable({ file, reason: errorMessage(error) }, error);
  }
}
