import {
  createCipheriv,
  createDecipheriv,
  createHash,
  createPublicKey,
  diffieHellman,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  randomBytes,
} from "node:crypto";

const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const SEALING = "steppe sealed box v1";

/** AES of the key's length (32 bytes: AES-256) in GCM mode. */
const cipherOf = (key: Uint8Array) => `aes-${key.length * 8}-gcm` as "aes-256-gcm";

/** Returns nonce, ciphertext and tag in base64. `context` is authenticated data: decryption needs the same one. */
export function encrypt(key: Uint8Array, plaintext: Uint8Array, context: string): string {
  const nonce = randomBytes(NONCE_BYTES);
  const cipher = createCipheriv(cipherOf(key), key, nonce);
  cipher.setAAD(Buffer.from(context));
  return Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]).toString("base64");
}

/** The length of what `encrypt` was given, which is known without the key. */
export const plaintextBytes = (box: string): number => Buffer.byteLength(box, "base64") - NONCE_BYTES - TAG_BYTES;

/** Throws if the key or the context is wrong, or the data was modified. */
export function decrypt(key: Uint8Array, box: string, context: string): Buffer {
  const bytes = Buffer.from(box, "base64");
  const decipher = createDecipheriv(cipherOf(key), key, bytes.subarray(0, NONCE_BYTES));
  decipher.setAAD(Buffer.from(context));
  decipher.setAuthTag(bytes.subarray(-TAG_BYTES));
  return Buffer.concat([decipher.update(bytes.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]);
}

/** Encrypts for the owner of an X25519 key, with a one-time key derived from an ephemeral key pair. */
export function seal(recipient: KeyObject, plaintext: Uint8Array, context: string): string {
  const { publicKey, privateKey } = generateKeyPairSync("x25519");
  const key = sharedKey(privateKey, recipient, context);
  return `${exportKey(publicKey)}.${encrypt(key, plaintext, context)}`;
}

/** Throws where the box is for another key. */
export function unseal(own: KeyObject, box: string, context: string): Buffer {
  const [sender = "", sealed = ""] = box.split(".");
  return decrypt(sharedKey(own, importKey(sender), context), sealed, context);
}

function sharedKey(privateKey: KeyObject, publicKey: KeyObject, context: string): Buffer {
  const secret = diffieHellman({ privateKey, publicKey });
  return Buffer.from(hkdfSync("sha256", secret, "", `${SEALING} ${context}`, 32));
}

/** A public key as base64 text. */
export const exportKey = (key: KeyObject): string => key.export({ type: "spki", format: "der" }).toString("base64");

/** Throws if the text is not a public key. */
export const importKey = (text: string): KeyObject =>
  createPublicKey({ key: Buffer.from(text, "base64"), type: "spki", format: "der" });

/** A short identifier for a public key. */
export const fingerprintOf = (publicKey: string): string =>
  createHash("sha256").update(publicKey).digest("hex").slice(0, 32);
