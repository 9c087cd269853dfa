import { generateKeyPairSync, type KeyObject } from "node:crypto";

import { Keyring, type ServerKeys } from "@steppe/access";
import { exportKey, fingerprintOf } from "@steppe/peers";

type KeyPair = Record<"publicKey" | "privateKey", KeyObject>;

let signingKeys: KeyPair | undefined;

/** The thread pool finishes in real time, which a seed cannot repeat. So all root keys sign with one small key. */
export class SimulatedKeyring extends Keyring {
  protected override generateSigningKeys(): Promise<KeyPair> {
    return Promise.resolve((signingKeys ??= generateKeyPairSync("rsa", { modulusLength: 1024 })));
  }
}

export function newServerKeys(): ServerKeys {
  const pair = generateKeyPairSync("x25519");
  const publicKey = exportKey(pair.publicKey);
  const fingerprint = fingerprintOf(publicKey);
  return { publicKey, fingerprint, privateKeys: new Map([[fingerprint, pair.privateKey]]) };
}
