import { createPrivateKey, createPublicKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { mkdir, readdir, readFile } from "node:fs/promises";
import { join } from "node:path";

import { errorMessage } from "@steppe/shared";
import { writeDurably } from "@steppe/shared/small-file";

import { keyringErrors } from "./errors.js";
import { exportKey, fingerprintOf } from "@steppe/peers";

const OWN_KEY = "server.key";

/** The keys with which a server can unseal root keys. */
export interface ServerKeys {
  /** The server's own public key, for which others seal root keys. */
  readonly publicKey: string;
  readonly fingerprint: string;
  /** By fingerprint: the server's own key, and any that an operator has added to restore another cluster's snapshot. */
  readonly privateKeys: ReadonlyMap<string, KeyObject>;
}

/**
 * Reads a directory's key-encryption keys, and creates this server's own if it is missing. The files are PKCS#8 in PEM,
 * readable only by their owner, and never leave the machine. @throws `unreadable` for an invalid key file
 */
export async function openServerKeys(directory: string): Promise<ServerKeys> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  const names = (await readdir(directory)).filter((name) => name.endsWith(".key"));
  if (!names.includes(OWN_KEY)) {
    const { privateKey } = generateKeyPairSync("x25519");
    // Write durably: losing this key would lose everything that is sealed for it.
    await writeDurably(join(directory, OWN_KEY), privateKey.export({ type: "pkcs8", format: "pem" }).toString());
    names.push(OWN_KEY);
  }
  const privateKeys = new Map<string, KeyObject>();
  let publicKey = "";
  for (const name of names) {
    const privateKey = await readKey(join(directory, name));
    const half = exportKey(createPublicKey(privateKey));
    privateKeys.set(fingerprintOf(half), privateKey);
    if (name === OWN_KEY) publicKey = half;
  }
  return { publicKey, fingerprint: fingerprintOf(publicKey), privateKeys };
}

async function readKey(path: string): Promise<KeyObject> {
  try {
    const key = createPrivateKey(await readFile(path));
    if (key.asymmetricKeyType !== "x25519") throw new Error(`it is of type ${key.asymmetricKeyType}, not x25519`);
    return key;
  } catch (error) {
    throw keyringErrors.unreadable({ path, reason: errorMessage(error) }, error);
  }
}
