import { createPrivateKey, createPublicKey, generateKeyPair, type KeyObject, randomBytes } from "node:crypto";
import { promisify } from "node:util";

import { type Clock, errorMessage, nowNs } from "@steppe/shared";
import type { ReadView } from "@steppe/state";
import type { RootKey } from "@steppe/structs";

import { keyringErrors } from "./errors.js";
import { decrypt, encrypt, exportKey, fingerprintOf, importKey, seal, unseal } from "@steppe/peers";
import type { ServerKeys } from "./server-keys.js";

export const KeyState = {
  active: "active",
  inactive: "inactive",
  prepublished: "prepublished",
  rekeying: "rekeying",
} as const;

/** The secret material of a root key. */
interface Material {
  /** The 32-byte key that encrypts variables. */
  readonly encryption: Buffer;
  readonly signing: KeyObject;
  /** Both keys, serialized as they are encrypted for each server. */
  readonly sealed: Buffer;
}

const generateKeys = promisify(generateKeyPair);

/**
 * The cluster's root keys, as far as this server can use them. The state holds them only in sealed form, for each
 * server's key and for the recovery key, so the log, snapshots and the network never carry them in the clear.
 */
export class Keyring {
  readonly #view: Pick<ReadView, "get" | "scan">;
  readonly #keys: ServerKeys;
  readonly #materials = new Map<string, Material>();

  constructor(view: Pick<ReadView, "get" | "scan">, keys: ServerKeys) {
    this.#view = view;
    this.#keys = keys;
  }

  get publicKey(): string {
    return this.#keys.publicKey;
  }

  get fingerprint(): string {
    return this.#keys.fingerprint;
  }

  /** The active key. @throws `noActiveKey` */
  active(): RootKey {
    const key = this.#findActive();
    if (key === undefined) throw keyringErrors.noActiveKey();
    return key;
  }

  /** A new cluster has no active key for a moment. */
  hasActive(): boolean {
    return this.#findActive() !== undefined;
  }

  #findActive(): RootKey | undefined {
    for (const key of this.#view.scan("rootKeys")) if (key.State === KeyState.active) return key;
    return undefined;
  }

  /** Generates a key and seals it for these public keys. It signs with RSA, which external verifiers support best. */
  async generate(id: string, clock: Clock, recipients: readonly string[]): Promise<RootKey> {
    const { publicKey, privateKey } = await this.generateSigningKeys();
    const signing = privateKey.export({ type: "pkcs8", format: "pem" }).toString();
    const encryption = randomBytes(32).toString("base64");
    const sealed = Buffer.from(JSON.stringify({ encryption, signing }));
    return {
      KeyID: id,
      Algorithm: "aes256-gcm",
      CreateTime: nowNs(clock),
      CreateIndex: 0,
      ModifyIndex: 0,
      State: KeyState.active,
      PublishTime: 0,
      PublicKey: { use: "sig", kty: "RSA", kid: id, alg: "RS256", ...rsaParts(publicKey) },
      Wrapped: sealForAll(id, sealed, recipients),
    };
  }

  /** Runs in the thread pool. */
  protected generateSigningKeys(): Promise<{ publicKey: KeyObject; privateKey: KeyObject }> {
    return generateKeys("rsa", { modulusLength: 2048 });
  }

  /** Seals a key for the recipients that do not have it yet. Undefined if all have it. */
  missing(key: RootKey, recipients: readonly string[]): Record<string, string> | undefined {
    const missing = recipients.filter((publicKey) => !Object.hasOwn(key.Wrapped, fingerprintOf(publicKey)));
    if (missing.length === 0) return undefined;
    return sealForAll(key.KeyID, this.#material(key.KeyID).sealed, missing);
  }

  /**
   * Seals a key from a snapshot for `recipients` too. Returns undefined if neither this server's private keys nor
   * `privateKeys` open it.
   */
  reseal(key: RootKey, privateKeys: readonly KeyObject[], recipients: readonly string[]): RootKey | undefined {
    const secret = openRootKey(key, [...this.#keys.privateKeys.values(), ...privateKeys]);
    return secret && { ...key, Wrapped: { ...key.Wrapped, ...sealForAll(key.KeyID, secret, recipients) } };
  }

  /** A keyring with this server's own keys, for root keys that are not in the state, such as a snapshot's. */
  withRootKeys(keys: readonly RootKey[]): Keyring {
    const view = { get: (_table: string, id: string) => keys.find(({ KeyID }) => KeyID === id), scan: () => keys };
    return new Keyring(view as unknown as ReadView, this.#keys);
  }

  /** Whether this server can unseal the key. */
  canOpen(key: RootKey): boolean {
    return this.#materials.has(key.KeyID) || Object.keys(key.Wrapped).some((name) => this.#keys.privateKeys.has(name));
  }

  encrypt(keyID: string, text: string, context: string): string {
    return encrypt(this.#material(keyID).encryption, Buffer.from(text), context);
  }

  /** @throws `keyUnavailable` */
  decrypt(keyID: string, box: string, context: string): string {
    return decrypt(this.#material(keyID).encryption, box, context).toString();
  }

  /** The private half of the key's signing pair. @throws `keyUnavailable` */
  signingKey(keyID: string): KeyObject {
    return this.#material(keyID).signing;
  }

  #material(keyID: string): Material {
    const known = this.#materials.get(keyID);
    if (known !== undefined) return known;
    const key = this.#view.get("rootKeys", keyID);
    for (const [name, box] of Object.entries(key?.Wrapped ?? {})) {
      const privateKey = this.#keys.privateKeys.get(name);
      if (privateKey === undefined) continue;
      const sealed = this.#open(privateKey, box, keyID);
      const { encryption, signing } = JSON.parse(sealed.toString()) as { encryption: string; signing: string };
      const material = { encryption: Buffer.from(encryption, "base64"), signing: createPrivateKey(signing), sealed };
      this.#materials.set(keyID, material);
      return material;
    }
    throw keyringErrors.keyUnavailable({ id: keyID });
  }

  #open(privateKey: KeyObject, box: string, keyID: string): Buffer {
    try {
      return unseal(privateKey, box, keyID);
    } catch (error) {
      throw keyringErrors.keyUnavailable({ id: keyID }, errorMessage(error));
    }
  }
}

/** The secret of a root key, or undefined if none of these private keys opens it. */
export function openRootKey(key: RootKey, privateKeys: readonly KeyObject[]): Buffer | undefined {
  for (const privateKey of privateKeys) {
    const box = key.Wrapped[fingerprintOf(exportKey(createPublicKey(privateKey)))];
    try {
      if (box !== undefined) return unseal(privateKey, box, key.KeyID);
    } catch {
      // This seal is damaged. Another one may be intact.
    }
  }
  return undefined;
}

function sealForAll(keyID: string, sealed: Uint8Array, recipients: readonly string[]): Record<string, string> {
  return Object.fromEntries(
    recipients.map((publicKey) => [fingerprintOf(publicKey), seal(importKey(publicKey), sealed, keyID)]),
  );
}

function rsaParts(publicKey: KeyObject): { n: string; e: string } {
  const { n = "", e = "" } = publicKey.export({ format: "jwk" });
  return { n, e };
}
