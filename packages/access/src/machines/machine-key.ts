// A machine authenticates with its key, and not with its certificate, so it can also renew one that has expired.
import { createPublicKey, generateKeyPairSync, type KeyObject, sign, verify } from "node:crypto";

import { exportKey, importKey } from "@steppe/peers";
import type { CertificateRequest } from "@steppe/structs";

export const generateMachineKey = (): KeyObject => generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;

export const publicKeyText = (key: KeyObject): string => exportKey(key.type === "public" ? key : createPublicKey(key));

/** It needs no nonce: a replayed request gets a certificate that only the holder of the key can use. */
const signedBytes = (machineID: string, names: readonly string[]): Buffer =>
  Buffer.from(JSON.stringify(["steppe certificate request", machineID, names]));

export function signCertificateRequest(key: KeyObject, MachineID: string, Names: string[]): CertificateRequest {
  return { MachineID, Names, Signature: sign("sha256", signedBytes(MachineID, Names), key).toString("base64") };
}

/** What a machine signs to give its node to another identity. Its requests for certificates can be replayed. */
export const successorName = (successorID: string): string => `${successorID}.successor`;

export function isSignedBy(publicKey: string, { MachineID, Names, Signature }: CertificateRequest): boolean {
  try {
    const key = importKey(publicKey);
    if (key.asymmetricKeyDetails?.namedCurve !== "prime256v1") return false;
    return verify("sha256", signedBytes(MachineID, Names), key, Buffer.from(Signature, "base64"));
  } catch {
    // The text is not a public key.
    return false;
  }
}
