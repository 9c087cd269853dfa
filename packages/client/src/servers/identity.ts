import { mkdir } from "node:fs/promises";
import * as path from "node:path";

import { errorMessage, isUUID, type Random } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { errors } from "../errors/index.js";

/** Who this node is to the servers. The secret authorizes its requests and never appears in a log. */
export interface NodeIdentity {
  nodeId: string;
  secretId: string;
}

/**
 * Reads the identity out of `directory`, or makes one on a node's first start. Both files are private to the
 * agent's user and synced before use: a node that forgot its id would come back as another node.
 */
export async function loadIdentity(directory: string, random: Random): Promise<NodeIdentity> {
  await mkdir(directory, { recursive: true, mode: 0o711 });
  return {
    nodeId: await loadId(path.join(directory, "client-id"), random),
    secretId: await loadId(path.join(directory, "secret-id"), random),
  };
}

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

/** A file that says who this node is; undefined where there is none. @throws `identityUnreadable` */
export async function readIdentityFile(file: string): Promise<string | undefined> {
  try {
    return await readIfExists(file);
  } catch (error) {
    throw errors.identityUnreadable({ file, reason: errorMessage(error) }, error);
  }
}
