import { defineErrors, errorMessage, must } from "@steppe/shared";
import { readIfExists, writeDurably } from "@steppe/shared/small-file";

import { decrypt, encrypt } from "./sealed-box.js";

const KEY_BYTES: ReadonlySet<number> = new Set([16, 24, 32]);
/** There is more than one key only during a key rotation. */
const KEYS_MAX = 16;

export const gossipErrors = defineErrors({
  leadsHere: { message: "{address} leads to this server itself", status: 400 },
  noGossipKeys: {
    message: "There are no gossip keys: set server.encrypt to the same key on every server and start them again",
    status: 400,
  },
  gossipKeyForm: {
    message: "A gossip key is 16, 24 or 32 bytes in base64: `steppe operator gossip keyring generate` makes one",
    status: 400,
  },
  gossipKeyUnknown: { message: "This gossip key is not installed", status: 400 },
  gossipKeyInUse: { message: "This gossip key is the one in use: use another one first", status: 400 },
  tooManyGossipKeys: { message: "There are {max} gossip keys: remove one first", status: 400 },
  gossipFailed: { message: "{failed}/{count} servers reported failure: {reasons}", status: 502 },
  gossipKeyFile: {
    message:
      "The gossip keys in {path} cannot be read: {reason}. Copy the file from another server, or delete it to use server.encrypt",
  },
});

/** An operation on one server's gossip keyring. */
export type GossipOperation = (typeof OPERATIONS)[number];
const OPERATIONS = ["list", "install", "use", "remove"] as const;

export const isGossipOperation = (word: unknown): word is GossipOperation =>
  (OPERATIONS as readonly unknown[]).includes(word);

interface GossipKey {
  /** In base64. */
  readonly text: string;
  readonly bytes: Buffer;
}

/** Decodes a key. @throws `gossipKeyForm` */
function bytesOf(key: string): Buffer {
  const bytes = Buffer.from(key, "base64");
  if (!KEY_BYTES.has(bytes.length) || bytes.toString("base64") !== key) throw gossipErrors.gossipKeyForm();
  return bytes;
}

/**
 * The gossip keyring. Messages are encrypted with the first key and decrypted with any, so that servers can switch to a
 * new key one by one. Each change is written to disk before it takes effect.
 */
export class GossipKeys {
  #keys: readonly GossipKey[];
  readonly #save: (keys: readonly string[]) => Promise<void>;

  /** @throws `gossipKeyForm` */
  constructor(keys: readonly string[], save: (keys: readonly string[]) => Promise<void>) {
    this.#keys = keys.map((text) => ({ text, bytes: bytesOf(text) }));
    must(this.#keys[0], "a keyring has a key");
    this.#save = save;
  }

  /** The keys in base64, the primary key first. */
  list(): string[] {
    return this.#keys.map(({ text }) => text);
  }

  seal(line: string, context: string): string {
    return encrypt(must(this.#keys[0], "a keyring has a key").bytes, Buffer.from(line), context);
  }

  /** Decrypts a message. Undefined if no key fits, or if it was encrypted in another context. */
  open(box: string, context: string): string | undefined {
    for (const { bytes } of this.#keys) {
      try {
        return decrypt(bytes, box, context).toString();
      } catch {
        // Another of the keys may fit.
      }
    }
    return undefined;
  }

  /**
   * Changes this server's keyring. Idempotent. @throws if the key is malformed, or the operation is not allowed for it
   */
  async change(operation: GossipOperation, key: string): Promise<void> {
    if (operation === "list") return;
    const entry = { text: key, bytes: bytesOf(key) };
    const others = this.#keys.filter(({ text }) => text !== key);
    const known = others.length < this.#keys.length;
    if (operation === "install") {
      if (known) return;
      if (others.length >= KEYS_MAX) throw gossipErrors.tooManyGossipKeys({ max: KEYS_MAX });
      return this.#store([...others, entry]);
    }
    if (operation === "use") {
      if (!known) throw gossipErrors.gossipKeyUnknown();
      return this.#store([entry, ...others]);
    }
    if (this.#keys[0]?.text === key) throw gossipErrors.gossipKeyInUse();
    if (known) return this.#store(others);
  }

  async #store(keys: readonly GossipKey[]): Promise<void> {
    await this.#save(keys.map(({ text }) => text));
    this.#keys = keys;
  }
}

/**
 * Loads a server's keyring from its file, or else from the configured key. Without either, gossip is plaintext, so
 * turning encryption off requires deleting the file. Calls `warn` if the file overrides the configured key.
 */
export async function openGossipKeys(
  path: string,
  configured: string | undefined,
  warn: (text: string) => void,
): Promise<GossipKeys | undefined> {
  const save = (keys: readonly string[]): Promise<void> => writeDurably(path, `${JSON.stringify(keys)}\n`);
  const stored = await readKeys(path);
  const isConfigured = configured !== undefined && configured !== "";
  if (stored === undefined) {
    if (!isConfigured) return undefined;
    const keys = new GossipKeys([configured], save);
    await save([configured]);
    return keys;
  }
  if (isConfigured && !stored.includes(configured))
    warn(`server.encrypt is not among the gossip keys in ${path}, which are used in its place`);
  try {
    return new GossipKeys(stored, save);
  } catch (error) {
    throw gossipErrors.gossipKeyFile({ path, reason: errorMessage(error) }, error);
  }
}

async function readKeys(path: string): Promise<readonly string[] | undefined> {
  const text = await readIfExists(path).catch((error: unknown) => {
    throw gossipErrors.gossipKeyFile({ path, reason: errorMessage(error) }, error);
  });
  if (text === undefined) return undefined;
  try {
    const keys = JSON.parse(text) as unknown;
    if (Array.isArray(keys) && keys.length > 0 && keys.every((key) => typeof key === "string")) return keys;
  } catch {
    // Invalid JSON is reported below.
  }
  throw gossipErrors.gossipKeyFile({ path, reason: "it is not a list of keys" });
}
