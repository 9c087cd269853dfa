// The secrets of tokens and nodes in a snapshot. Each is stored as its hash and its ciphertext. With the root key, a
// restore decrypts it. Without, the restore keeps the hash, by which the servers still recognize the secret's holder.
import { createHash, createHmac } from "node:crypto";

import type { ReadView } from "@steppe/state";
import { type AclToken, HASHED_SECRET_PREFIX, isHashedSecret } from "@steppe/structs";

import type { Keyring } from "./keyring.js";

const CONTEXT = "snapshot-secret";

const hashOf = (secret: string): string => createHash("sha256").update(`${CONTEXT}\0${secret}`).digest("hex");

/** The start of what a restore without the key stores in place of this secret. */
const hashedPrefixOf = (secret: string): string => `${HASHED_SECRET_PREFIX}${hashOf(secret)}-`;

/** `HASH KEY_ID CIPHERTEXT`, or only the hash if this server has no root key. */
export function sealSecret(keyring: Keyring, keyID: string | undefined, secret: string): string {
  // The holder of a secret that has been restored as a hash still sends the original.
  const hash = isHashedSecret(secret) ? (secret.split("-")[1] ?? "") : hashOf(secret);
  return keyID === undefined ? hash : `${hash} ${keyID} ${keyring.encrypt(keyID, secret, CONTEXT)}`;
}

/**
 * The secret, or a replacement that contains its hash. The replacement works as a secret too, so it ends with a part
 * that the snapshot does not reveal. That part follows from `salt`, so that rows which share a secret still do.
 */
export function unsealSecret(keyring: Keyring, sealed: string, salt: string): string {
  const [hash = "", keyID = "", ciphertext = ""] = sealed.split(" ");
  try {
    return keyring.decrypt(keyID, ciphertext, CONTEXT);
  } catch {
    // The key is missing, since the archive's checksums rule out damage. The hash still admits the secret's holder.
    return `${HASHED_SECRET_PREFIX}${hash}-${createHmac("sha256", salt).update(hash).digest("hex")}`;
  }
}

/** Whether `stored` is what a restore without the key has left of the secret `given`. */
export const isHashOf = (stored: string, given: string | undefined): boolean =>
  isHashedSecret(stored) && given !== undefined && stored.startsWith(hashedPrefixOf(given));

export function tokenWithSecret(view: Pick<ReadView, "byIndex" | "scanIndex">, secret: string): AclToken | undefined {
  const [token] = view.byIndex("aclTokens", "bySecret", secret);
  if (token !== undefined) return token;
  const [restored] = view.scanIndex("aclTokens", "bySecret", { prefix: hashedPrefixOf(secret) });
  return restored;
}
